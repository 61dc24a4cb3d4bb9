package install

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// installStopped lets go of what an install holds: nobody gets the config any more, no disk is wiped that was not yet, and the next boot
// is an ordinary one.
func (o *Operations) installStopped(ctx context.Context, run *workflow.Run) error {
	s, err := o.Store.Server(ctx, run.Operation().ServerID)
	if err != nil {
		return err
	}
	if err := o.Store.Disarm(ctx, s.ID); err != nil {
		return err
	}
	var p plan
	if _, err := run.Get(planKey, &p); err != nil {
		return err
	}
	if err := o.callOff(ctx, run, s, &p); err != nil {
		return err
	}
	if err := o.rescueStopped(ctx, run); err != nil {
		return err
	}

	if run.Operation().Step == stepUpgrade { // it has joined, and stays a node with the Talos that it has
		return nil
	}
	to := fleet.Broken
	if !p.Writing {
		to = fleet.Known // the machine has what it had
	}
	if s.State == fleet.Installing || s.State == fleet.Configured {
		return o.Store.SetState(ctx, s.ID, s.State, to)
	}
	return nil
}

// callOff stops what writes to the disk in the rescue system by itself, if nothing is lost yet. Whatever was lost already is written to
// its end: half an image helps nobody.
func (o *Operations) callOff(ctx context.Context, run *workflow.Run, s fleet.Server, p *plan) error {
	if at := run.Operation().Step; !p.Writing || at != stepWriteImage && at != stepLoadKernel {
		return nil
	}
	return o.owed(ctx, run, "what was begun in the rescue system may go on, and wipe disk "+p.Disk.ID(), func() error {
		session, err := o.session(ctx, run, s)
		if err != nil {
			return err
		}
		defer session.Close()
		untouched, err := session.CallOff(ctx, p.token(run))
		if err != nil || !untouched {
			return err
		}
		run.Log(ctx, "nothing was written to disk %s", p.Disk.ID())
		p.Writing = false
		return run.Set(ctx, planKey, p)
	})
}

// rescueStopped disarms the rescue system that no restart was ordered for: whoever restarts the server within the hour would end there.
func (o *Operations) rescueStopped(ctx context.Context, run *workflow.Run) error {
	var b boot
	at := run.Operation().Step
	if _, err := run.Get(bootKey, &b); err != nil || b.Armed.IsZero() && at != stepAskRescue && at != stepBootRescue { // there it may just be ordered
		return err
	}
	return o.owed(ctx, run, "a restart within an hour may end in the rescue system", func() error {
		s, driver, err := o.ServerAndDriver(ctx, run)
		if err != nil || s.Provider == fleet.Manual {
			return err
		}
		if err := driver.DisarmRescue(ctx, s.ProviderID, o.Key.PublicKey()); err != nil {
			return err
		}
		run.Log(ctx, "the rescue system is not armed any more")
		b.Armed = time.Time{}
		return run.Set(ctx, bootKey, b)
	})
}

// owed does what a stopped operation leaves to do elsewhere. Who does not answer is asked some times more; then the log says what is
// left, because a server that is busy for ever is worse.
func (o *Operations) owed(ctx context.Context, run *workflow.Run, left string, do func() error) error {
	err := do()
	if err == nil {
		return nil
	}
	var passes interface{ RetryAt() time.Time }
	long := errors.As(err, &passes) && passes.RetryAt().After(o.Now().Add(time.Minute))
	if run.Attempt() < 3 && !long {
		return workflow.Retry(err, o.Paced(5*time.Second))
	}
	run.Warn(ctx, "%s: %v", left, err)
	return nil
}
