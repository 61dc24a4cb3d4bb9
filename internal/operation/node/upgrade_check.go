package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// waitUpgraded is waitBooted, and says what helps if the new Talos never answers. Talos goes back by itself if it fails; a kernel that hangs fails
// nothing, and hangs at each boot.
func (o *Operations) waitUpgraded(ctx context.Context, run *workflow.Run) error {
	err := o.waitBooted(ctx, run)
	pause, waits := errors.AsType[*workflow.Pause](err)
	if !waits {
		return err
	}
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	s := in.Server
	return pause.WithHint("look at the server's screen. %s, then %s. If it hangs again, its kernel does not work there, and nothing takes it back. Install it anew: %s, then %s, then %s",
		byForce(s), operation.RetryCommand(run), fleet.Command("server leave", s.Name, "--lost"), fleet.Command("server assign", s.Name, "--cluster", in.Cluster.Name, "--role", string(s.Assignment.Role)), fleet.Command("server install", s.Name))
}

// checkUpgrade looks whether a node that has rebooted runs what was installed. One on which the new Talos failed has gone back by itself, and is
// well otherwise.
func (o *Operations) checkUpgrade(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	u, err := upgradeIn(run)
	if err != nil {
		return err
	}
	b, err := o.BootInfo(ctx, in.Server)
	if err != nil {
		return o.notNow(in, err)
	}

	switch {
	case b.Tag == u.From && u.From != u.To:
		return fleet.Errorf(fleet.Refused, "%s runs Talos %s again: the new one was not installed, or did not start, and the node went back by itself", in.Server.Name, b.Tag).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).
			WithHint("look why: %s. Then try again: %s", operation.ServiceLogsCommand(in.Server, "machined"), operation.RetryCommand(run))
	case b.Tag != u.To:
		return fleet.Errorf(fleet.Refused, "%s runs Talos %s, and not %s", in.Server.Name, b.Tag, u.To).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("somebody else may have upgraded it, too. To have that version: %s", fleet.Command("server upgrade", in.Server.Name, "--to", u.To))
	case u.Schematic != "" && b.Schematic != u.Schematic:
		return fleet.Errorf(fleet.Refused, "%s runs Talos %s, but with another schematic than was installed: its extensions are %s", in.Server.Name, b.Tag, cmp.Or(strings.Join(b.Extensions, ", "), "none")).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("install it again: %s", fleet.Command("server upgrade", in.Server.Name, "--to", u.To))
	}
	run.Log(ctx, "it runs Talos %s", b.Tag)
	if lost := without(u.Extensions, append(slices.Clone(b.Extensions), u.Loses...)); len(lost) > 0 {
		run.Warn(ctx, "extensions that it had before, and has no more: %s", strings.Join(lost, ", "))
	}
	if lost := without(u.Arguments, b.Arguments); len(lost) > 0 {
		run.Warn(ctx, "kernel arguments that it is to have, and has not: %s. They belong into its schematic", strings.Join(lost, " "))
	}

	if u.Cold {
		if err := o.Store.SetSetting(ctx, coldKey(in.Server, u.To), in.Server.Name); err != nil {
			return err
		}
	}
	if u.From != u.To {
		if err := o.installedWell(ctx, in.Server, u.To); err != nil {
			return err
		}
	}
	if u.From != u.To || u.Whole { // else it was noted when the installer ended. If nobody heard that, it may have written nothing
		if err := o.noteBefore(ctx, in.Server, wayBack{From: u.To, To: u.From}); err != nil {
			return err
		}
	}
	return o.Store.SetVersions(ctx, in.Server.ID, b.Tag, in.Server.KubernetesVersion)
}

// keptGiveUp is how long a node that is Ready may take to say so to itself.
const keptGiveUp = 10 * time.Minute

// waitKept waits until Talos has given up its way back. Until then, it goes back at the next thing that fails, if that is months later.
func (o *Operations) waitKept(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	b, err := o.BootInfo(ctx, in.Server)
	if err != nil {
		return o.notNow(in, err)
	}
	if !b.OnTrial {
		return nil
	}
	what := "Talos on " + in.Server.Name + " to find itself ready, and to keep its new version" + o.KubeletFailure(ctx, in.Server)
	return workflow.Wait(what, o.Paced(bootLook)).Within(o.Paced(keptGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeNotReady}).WithHint("look what it waits for: %s", fleet.Command("cluster health", in.Cluster.Name))
}
