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
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// waitForUpgradedBoot is like waitForNewBoot, with a hint for a new Talos that never answers. Talos rolls back by itself on a
// failure, but a kernel that hangs triggers no rollback and hangs at every boot.
func (o *Operations) waitForUpgradedBoot(ctx context.Context, run *workflow.Run) error {
	err := o.waitForNewBoot(ctx, run)
	pause, paused := errors.AsType[*workflow.Pause](err)
	if !paused {
		return err
	}
	req, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	u, err := upgradeKey.Get(run)
	if err != nil {
		return err
	}

	s := req.Server
	if len(u.Own) > 0 { // Talos fails before it could roll back
		return pause.WithHint("check the server's screen. If it is in a reboot loop, it cannot boot the image with your extensions, and the previous Talos is still on its disk. "+
			"Choose the other Talos entry in the boot menu, never the one that resets it. When it is up, make that entry the default: %s. "+
			"Do that before any retry or upgrade, which would overwrite the good entry. "+
			"Without a screen, use the rescue system: see \"A node does not come back\" in docs/guides/extensions.md. Both methods are based on the Talos source, and untested on real servers",
			fleet.ExternalCommand("talosctl -n %s rollback", s.Address()))
	}
	return pause.WithHint("check the server's screen. %s, then %s. If it hangs again, the kernel does not work on it, and no rollback is possible. Reinstall it: %s, then %s, then %s",
		hardRebootHint(s), operation.RetryCommand(run), fleet.Command("server leave", s.Ref(), "--lost"), fleet.Command("server assign", s.Ref(), "--cluster", req.Cluster.Name, "--role", string(s.Assignment.Role)), fleet.Command("server install", s.Ref()))
}

// verifyUpgrade checks that the rebooted node runs what was installed. A node whose new Talos failed has rolled back by itself
// and looks healthy.
func (o *Operations) verifyUpgrade(ctx context.Context, run *workflow.Run, req operation.Request) error {
	u, err := upgradeKey.Get(run)
	if err != nil {
		return err
	}
	b, err := o.BootInfo(ctx, req.Server)
	if err != nil {
		return o.waitIfUnavailable(req, err)
	}
	if err := u.checkBooted(run, req, b); err != nil {
		return err
	}

	run.Log(ctx, "it runs Talos %s", b.Tag)
	if len(b.OwnExtensions) > 0 {
		run.Log(ctx, "it has %s", describeOwnExtensions(b.OwnExtensions))
	}
	if lost := subtract(u.Extensions, append(slices.Clone(b.Extensions), u.RemovedExtensions...)); len(lost) > 0 {
		run.Warn(ctx, "extensions that it no longer has: %s", strings.Join(lost, ", "))
	}
	if lost := subtract(u.KernelArgs, b.KernelArgs); len(lost) > 0 {
		run.Warn(ctx, "missing kernel arguments: %s. Add them to its schematic", strings.Join(lost, " "))
	}

	if u.ColdBoot {
		if err := o.Store.SetSetting(ctx, coldBootKey(req.Server, &u), req.Server.Name); err != nil {
			return err
		}
	}
	provablyNew := u.From != u.To || u.changesOwnExtensions()
	if provablyNew {
		if err := o.markInstallSucceeded(ctx, req.Server, u.To); err != nil {
			return err
		}
	}
	if provablyNew || u.InOneCall { // otherwise recorded when the installer ended; if that was missed, it may have written nothing
		if err := o.recordRollbackVersions(ctx, req.Server, u.rollbackVersions()); err != nil {
			return err
		}
	}
	if err := o.RecordNewImage(ctx, req.Server, b, u.Base); err != nil {
		return err
	}
	return o.Store.SetNodeVersions(ctx, req.Server.ID, b.Tag, req.Server.KubernetesVersion)
}

// checkBooted returns an error unless the node runs the planned version, own extensions and schematic.
func (u *upgradePlan) checkBooted(run *workflow.Run, req operation.Request, b talos.BootInfo) error {
	seeLogsAndRetry := fleet.Advicef("see why: %s. Then try again: %s", operation.ServiceLogsCommand(req.Server, "machined"), operation.RetryCommand(run))
	switch {
	case b.Tag == u.From && u.From != u.To:
		return fleet.Errorf(fleet.Refused, "%s runs Talos %s again: the new version was not installed or did not start, and the node rolled back automatically", req.Server.Name, b.Tag).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("%s", seeLogsAndRetry)
	case b.Tag != u.To:
		return fleet.Errorf(fleet.Refused, "%s runs Talos %s, not %s", req.Server.Name, b.Tag, u.To).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("someone else may also have upgraded it. To install that version: %s", fleet.Command("server upgrade", req.Server.Ref(), "--talos-version", u.To))
	case !slices.Equal(b.OwnExtensions, u.ownIDs()):
		return fleet.Errorf(fleet.Refused, "%s runs Talos %s with %s, but should have %s: the new image was not installed, or did not start", req.Server.Name, b.Tag, describeOwnExtensions(b.OwnExtensions), describeOwnExtensions(u.ownIDs())).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("%s", seeLogsAndRetry)
	case u.Schematic != "" && b.Schematic != u.Schematic:
		return fleet.Errorf(fleet.Refused, "%s runs Talos %s, but not with the installed schematic: its extensions are %s", req.Server.Name, b.Tag, cmp.Or(strings.Join(b.Extensions, ", "), "none")).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("install it again: %s", fleet.Command("server upgrade", req.Server.Ref(), "--talos-version", u.To))
	}
	return nil
}

// rollbackVersions returns the two systems that the upgrade leaves on the disk.
func (u *upgradePlan) rollbackVersions() rollbackVersions {
	return rollbackVersions{From: u.To, FromOwn: u.ownIDs(), To: u.From, ToOwn: u.PreviousOwn}
}

// fallbackRemovalTimeout is how long a Ready node may take to consider itself ready and remove its fallback.
const fallbackRemovalTimeout = 10 * time.Minute

// waitForFallbackRemoval waits until Talos has removed its upgrade fallback. Until then it rolls back at the next failure, even
// months later.
func (o *Operations) waitForFallbackRemoval(ctx context.Context, run *workflow.Run) error {
	req, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	b, err := o.BootInfo(ctx, req.Server)
	if err != nil {
		return o.waitIfUnavailable(req, err)
	}
	if !b.CanRollBack {
		return nil
	}
	what := "Talos on " + req.Server.Name + " to report that it is ready, and to keep its new version" + o.KubeletFailureSuffix(ctx, req.Server)
	return o.WaitAtMost(what, bootPollInterval, fallbackRemovalTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeNotReady}).WithHint("see what it is waiting for: %s", fleet.Command("cluster health", req.Cluster.Name))
}
