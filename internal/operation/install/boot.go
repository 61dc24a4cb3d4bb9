package install

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// BootFromDisk starts an operation that reboots a server from the rescue system into the system on its disks.
func (o *Operations) BootFromDisk(ctx context.Context, actor, ref string) (fleet.Operation, error) {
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
	op, err := o.Enqueue(ctx, workflow.Request{Kind: verb.Boot.Kind, ServerID: s.ID, ClusterID: s.Assignment.ClusterID, Actor: actor})
	if err != nil {
		return op, err
	}
	return op, o.AuditRequested(ctx, op, "boot "+s.Name+" from its disks")
}

func (o *Operations) bootDefinition() operation.Definition {
	return operation.Definition{Verb: verb.Boot, Steps: operation.FixedSteps(
		workflow.Step{Name: "leave the rescue system", Do: o.ServerStep(o.rebootFromRescue)},
		workflow.Step{Name: "see what boots", Do: o.ServerStep(o.waitForDiskBoot)},
	)}
}

func (o *Operations) rebootFromRescue(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if err := o.CheckBootFromDisk(ctx, s); err != nil { // it may have been declared lost since the request
		return err
	}
	session, err := o.openLastRescue(ctx, s)
	if err != nil {
		return nil //nolint:nilerr // it was told to before we died
	}
	defer session.Close()
	run.Log(ctx, "rebooting; the rescue system was active for one boot only")
	return session.Reboot(ctx)
}

const (
	diskBootTimeout      = 10 * time.Minute
	diskBootPollInterval = 5 * time.Second
)

// waitForDiskBoot waits until a system other than the rescue system answers.
func (o *Operations) waitForDiskBoot(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	hostKeys, err := o.lastHostKeys(ctx, s)
	if err != nil {
		return err
	}

	session, err := o.openRescue(ctx, s, hostKeys)
	switch {
	case errors.Is(err, rescue.ErrHostKey), fleet.KindOf(err) == fleet.Unauthorized:
		run.Log(ctx, "an installed system responds to SSH at %s", s.Address())
		return nil
	case err == nil:
		_, err := session.Facts(ctx)
		session.Close()
		if fleet.KindOf(err) == fleet.Refused { // no host key was pinned, and the installed system accepts our key
			run.Log(ctx, "an installed system responds to SSH at %s", s.Address())
			return nil
		}
	}

	if probe := o.Prober.Talos(ctx, s); probe.Err == nil {
		run.Log(ctx, "Talos responds at %s", s.Address())
		return nil
	}
	return o.WaitAtMost("a system on the disks of "+s.Name+" to respond", diskBootPollInterval, diskBootTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
		WithHint("its disks may have no OS, or the OS opens no port: check its screen. To return to the rescue system: %s", fleet.Command("server rescue", s.Ref()))
}
