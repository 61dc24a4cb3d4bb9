package install

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// cleanUpInstall releases what a stopped install holds: the config code is revoked, a disk that is still intact is not wiped,
// and the next boot is a normal one.
func (o *Operations) cleanUpInstall(ctx context.Context, run *workflow.Run) error {
	s, err := o.Store.Server(ctx, run.Operation().ServerID)
	if err != nil {
		return err
	}
	if err := o.Store.RevokeConfigCode(ctx, s.ID); err != nil {
		return err
	}
	state, err := installStateKey.Get(run)
	if err != nil {
		return err
	}
	if err := o.cancelPendingWrite(ctx, run, s, &state); err != nil {
		return err
	}
	if err := o.cleanUpRescue(ctx, run); err != nil {
		return err
	}
	if err := liftLimitIfPushed(ctx, run); err != nil {
		return err
	}

	step := run.Operation().Step
	if step == stepUpgrade {
		if s.IsNode() { // it has joined, and stays a node with its current Talos
			return nil
		}
		run.Warn(ctx, "%s stays out of its cluster, and gets no pods. To continue: %s", s.Name, operation.RetryCommand(run))
	}
	push, err := pushKey.Get(run)
	if err != nil {
		return err
	}
	to := fleet.Broken
	if !state.WriteStarted && push.SendingAt.IsZero() && step != stepUpgrade && step != stepJoin {
		to = fleet.Known // the disk is unchanged
	}
	if s.State == fleet.Installing || s.State == fleet.Configured {
		return o.Store.SetState(ctx, s.ID, s.State, to)
	}
	return nil
}

// cancelPendingWrite stops the rescue system's detached write if no data is lost yet. Otherwise the write runs to its end,
// because half an image is useless.
func (o *Operations) cancelPendingWrite(ctx context.Context, run *workflow.Run, s fleet.Server, state *installState) error {
	if step := run.Operation().Step; !state.WriteStarted || step != stepWriteImage && step != stepLoadKernel {
		return nil
	}
	return o.tryCleanup(ctx, run, "a job in the rescue system may still be running and wipe disk "+state.Disk.ID(), func() error {
		session, err := o.openPinnedRescue(ctx, run, s)
		if err != nil {
			return err
		}
		defer session.Close()
		untouched, err := session.CancelWrite(ctx, state.writeToken(run))
		if err != nil || !untouched {
			return err
		}
		run.Log(ctx, "nothing was written to disk %s", state.Disk.ID())
		state.WriteStarted = false
		return installStateKey.Set(ctx, run, *state)
	})
}

// cleanUpRescue disarms a rescue system whose restart was never requested. Otherwise any restart within the hour would boot into it.
func (o *Operations) cleanUpRescue(ctx context.Context, run *workflow.Run) error {
	step := run.Operation().Step
	boot, err := rescueStateKey.Get(run)
	if err != nil || boot.ArmedAt.IsZero() && step != stepArmRescue && step != stepBootRescue { // in these steps it may just have been armed
		return err
	}
	return o.tryCleanup(ctx, run, "a restart within an hour may boot the rescue system", func() error {
		s, driver, err := o.ServerAndDriver(ctx, run)
		if err != nil || s.Provider == fleet.Manual {
			return err
		}
		if err := driver.DisarmRescue(ctx, s.ProviderID, o.Key.PublicKey()); err != nil {
			return err
		}
		run.Log(ctx, "deactivated the rescue system")
		boot.ArmedAt = time.Time{}
		return rescueStateKey.Set(ctx, run, boot)
	})
}

// tryCleanup runs a remote cleanup for a stopped operation and retries it a few times. Then it only logs the consequence,
// because a server that stays busy forever is worse.
func (o *Operations) tryCleanup(ctx context.Context, run *workflow.Run, consequence string, do func() error) error {
	err := do()
	if err == nil {
		return nil
	}
	var retryable interface{ RetryAt() time.Time }
	longWait := errors.As(err, &retryable) && retryable.RetryAt().After(o.Now().Add(time.Minute))
	if run.Attempt() < 3 && !longWait {
		return workflow.Retry(err, o.Paced(5*time.Second))
	}
	run.Warn(ctx, "%s: %v", consequence, err)
	return nil
}
