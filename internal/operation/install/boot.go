package install

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/rescue"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Boot leads a server out of the rescue system: it boots what is on its disks.
func (o *Operations) Boot(ctx context.Context, actor, ref string) (fleet.Operation, error) {
	s, err := o.Store.Server(ctx, ref)
	if err != nil {
		return fleet.Operation{}, err
	}
	if err := o.CheckBootFromDisk(ctx, s); err != nil {
		return fleet.Operation{}, err
	}
	session, err := o.openLastRescue(ctx, s)
	if err != nil {
		return fleet.Operation{}, err
	}
	if err := session.Close(); err != nil {
		return fleet.Operation{}, err
	}
	op, err := o.Engine.Enqueue(ctx, workflow.New{Kind: verb.Boot.Kind, ServerID: s.ID, ClusterID: s.Assignment.ClusterID, Actor: actor})
	if err != nil {
		return op, err
	}
	return op, o.Audit(ctx, actor, verb.Boot.Kind, "server", s.ID, "boot "+s.Name+" from its disks")
}

func (o *Operations) bootWork() operation.Definition {
	return operation.Definition{Verb: verb.Boot, Steps: operation.FixedSteps(
		workflow.Step{Name: "leave the rescue system", Do: o.leaveForDisks},
		workflow.Step{Name: "see what boots", Do: o.seeBoot},
	)}
}

func (o *Operations) leaveForDisks(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if err := o.CheckBootFromDisk(ctx, s); err != nil { // it may have been given up since this was ordered
		return err
	}
	session, err := o.openLastRescue(ctx, s)
	if err != nil {
		return nil //nolint:nilerr // it was told to before we died
	}
	defer session.Close()
	run.Log(ctx, "rebooting; the rescue system was for one boot")
	return session.Reboot(ctx)
}

const (
	diskBoot     = 10 * time.Minute // that an installed system may take
	diskBootLook = 5 * time.Second
)

// seeBoot waits until something else than the rescue system answers.
func (o *Operations) seeBoot(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	pins, err := o.lastPins(ctx, s)
	if err != nil {
		return err
	}

	session, err := o.open(ctx, s, pins)
	switch {
	case errors.Is(err, rescue.ErrHostKey), fleet.KindOf(err) == fleet.Unauthorized:
		run.Log(ctx, "an installed system answers SSH at %s", s.Address())
		return nil
	case err == nil:
		_, err := session.Facts(ctx)
		session.Close()
		if fleet.KindOf(err) == fleet.Refused { // its host key was never pinned, and it knows ours
			run.Log(ctx, "an installed system answers SSH at %s", s.Address())
			return nil
		}
	}

	if door := o.ProbeTalos(ctx, s); door.Err == nil {
		run.Log(ctx, "Talos answers at %s", s.Address())
		return nil
	}
	return workflow.Wait("a system on the disks of "+s.Name+" to answer", o.Paced(diskBootLook)).Within(o.Paced(diskBoot)).
		Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
		WithHint("perhaps none of its disks holds a system, or it answers nobody: look at its screen. Back into the rescue system: %s", fleet.Command("server rescue", s.Name))
}
