package node

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	installPollInterval = 2 * time.Second
	installTimeout      = 25 * time.Minute // longer than a background call may take
	// installerStartGrace is how long a new installer counts as running although the node does not report it yet.
	installerStartGrace = 10 * time.Second
)

// fetchInstaller has the node pull the installer while everything keeps running. That also proves that the image exists and the
// node can reach it. An installer with own extensions is built and sent instead.
func (o *Operations) fetchInstaller(ctx context.Context, run *workflow.Run, req operation.Request) error {
	u, err := upgradeKey.Get(run)
	if err != nil || u.InstallerPulled {
		return err
	}
	if len(u.Own) > 0 {
		if err = o.sendOwnInstaller(ctx, run, req.Server, &u); err == nil {
			run.Log(ctx, "the node has the installer")
		}
		return err
	}

	name, done, err := o.pollInstallerPull(ctx, run, req, u)
	switch {
	case err != nil:
		return operation.CountTransferFailure(ctx, run, fleet.Errorf(fleet.KindOf(err), "%w", err).WithCause(fleet.Cause{Code: fleet.CodeImageUnreachable}).
			WithHint("the node must be able to reach the registry of %s. Then: %s", u.Image, operation.RetryCommand(run)))
	case !done:
		return o.WaitAtMost(req.Server.Name+" to pull the installer", installPollInterval, installTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeImageUnreachable})
	}
	run.Log(ctx, "the node has the installer")
	if u.InstallerPulled = true; !u.InOneCall { // Talos' own upgrade call pulls it again, and needs the original name
		u.Image = name
	}
	return upgradeKey.Set(ctx, run, u)
}

func (o *Operations) pollInstallerPull(ctx context.Context, run *workflow.Run, req operation.Request, u upgradePlan) (pulledImage string, done bool, err error) {
	return o.Background.StartOrPoll(ctx, "fetch "+operation.AttemptKey(run), o.bindNodeCall(req.Server, func(ctx context.Context, node *talos.Node) (string, error) {
		return node.PullInstaller(ctx, u.Image)
	}))
}

// installTalos installs the new Talos beside the running one, at most once per boot.
func (o *Operations) installTalos(ctx context.Context, run *workflow.Run, req operation.Request) error {
	u, err := upgradeKey.Get(run)
	if err != nil || u.InOneCall {
		return err
	}
	boot, err := o.BootID(ctx, req.Server)
	if err != nil {
		return o.waitIfUnavailable(req, err)
	}
	installer, err := o.lastInstallerRun(ctx, req.Server)
	if err != nil {
		return err
	}

	switch {
	case installer.BootID != boot && installer.OperationID == run.ID() && installer.StartedAt.After(run.StepStarted()):
		run.Log(ctx, "the node has rebooted since the installer started")
		return nil
	case installer.BootID != boot, installer.hasEnded() && installer.WroteNothing && !installer.StartedAt.After(run.StepStarted()):
		return o.startInstaller(ctx, run, req, u, boot)
	case installer.Image != u.Image:
		return fleet.Errorf(fleet.Refused, "Talos %s is already installed on %s and takes effect at the next reboot", installer.Version, req.Server.Name).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("reboot it first: %s", fleet.Command("server reboot", req.Server.Ref()))
	case !installer.hasEnded():
		return o.waitForInstaller(ctx, run, req, installer)
	}

	for _, line := range installer.Output {
		run.Log(ctx, "installer: %s", line)
	}
	if installer.Problem == "" {
		if err := o.recordRollbackVersions(ctx, req.Server, u.rollbackVersions()); err != nil { // the previous fallback is overwritten
			return err
		}
		return o.recordStagedTalos(ctx, req.Server, u.To, boot)
	}
	failed := fleet.Errorf(fleet.Refused, "Talos %s was not installed on %s: %s", u.To, req.Server.Name, installer.Problem).WithCause(fleet.Cause{Code: fleet.CodeImage})
	if installer.WroteNothing {
		return failed.WithHint("nothing has changed on its disk. When that is fixed: %s", operation.RetryCommand(run))
	}
	return failed.WithHint("the state of its disk is unknown. Reboot the node before you try again: %s, then %s", fleet.Command("server reboot", req.Server.Ref()), operation.RetryCommand(run))
}

// startInstaller starts the installer in the background. It records the run first, because the installer keeps running if this
// program ends.
func (o *Operations) startInstaller(ctx context.Context, run *workflow.Run, req operation.Request, u upgradePlan, bootID string) error {
	if err := o.waitUntilMayGoDown(ctx, run, req); err != nil { // another control plane may have failed during the drain
		return err
	}
	if err := o.refetchInstaller(ctx, run, req, &u); err != nil {
		return err
	}
	installer := installerRun{OperationID: run.ID(), BootID: bootID, Version: u.To, Image: u.Image, Base: u.Base, Own: u.ownIDs(), StartedAt: o.Now()}
	if err := o.saveInstallerRun(ctx, req.Server, installer); err != nil {
		return err
	}
	o.Background.Go(ctx, func(ctx context.Context) {
		if err := o.runInstaller(ctx, req.Server, installer); err != nil {
			o.Log.Warn("the result of an installer is unknown", "server", req.Server.ID, "error", err)
		}
	})
	run.Log(ctx, "installing Talos %s", u.To)
	return o.WaitAtMost("the installer of Talos "+u.To, installPollInterval, installTimeout)
}

// refetchInstaller returns a pause until the node has the installer again. Talos deletes images that are unused for an hour, and
// the drain may have taken longer.
func (o *Operations) refetchInstaller(ctx context.Context, run *workflow.Run, req operation.Request, u *upgradePlan) error {
	if len(u.Own) > 0 {
		return o.sendOwnInstaller(ctx, run, req.Server, u)
	}
	if u.InOneCall { // Talos pulls it
		return nil
	}
	_, done, err := o.pollInstallerPull(ctx, run, req, *u)
	switch {
	case err != nil:
		run.Warn(ctx, "the node can no longer reach the installer's registry, and uses its cached image: %s", talos.ErrorText(talos.UnwrapCallError(err)))
	case !done:
		return o.WaitAtMost(req.Server.Name+" to check whether it still has the installer", installPollInterval, installTimeout)
	}
	return nil
}

// waitForInstaller waits for an installer whose end is not recorded. If none is running any more, the next boot shows its
// result. A second installer could overwrite the running Talos.
func (o *Operations) waitForInstaller(ctx context.Context, run *workflow.Run, req operation.Request, installer installerRun) error {
	busy, err := o.isInstallerRunning(ctx, req.Server)
	why := ""
	switch {
	case err != nil:
		why = " (" + talos.ErrorText(err) + ")"
	case !busy && o.Now().After(installer.StartedAt.Add(o.Paced(installerStartGrace))):
		if installer, err = o.lastInstallerRun(ctx, req.Server); err != nil {
			return err
		}
		if installer.hasEnded() {
			break
		}
		run.Warn(ctx, "the installer's result is unknown until the reboot")
		return o.recordStagedTalos(ctx, req.Server, installer.Version, installer.BootID)
	}
	return o.WaitAtMost("the installer of Talos "+installer.Version+why, installPollInterval, installTimeout).
		WithHint("reboot the node before you try again: %s", fleet.Command("server reboot", req.Server.Ref()))
}

func (o *Operations) isInstallerRunning(ctx context.Context, s fleet.Server) (busy bool, err error) {
	_, err = o.bindNodeCall(s, func(ctx context.Context, node *talos.Node) (string, error) {
		return "", o.Prober.Query(ctx, func(ctx context.Context) (err error) {
			busy, err = node.IsInstalling(ctx)
			return err
		})
	})(ctx)
	return busy, err
}

// waitUntilInstallerIdle delays a shutdown while an installer writes to the disk, because a half-written Talos may not boot. An
// installer keeps running when its upgrade is cancelled.
func (o *Operations) waitUntilInstallerIdle(ctx context.Context, s fleet.Server, bootID string) error {
	installer, err := o.lastInstallerRun(ctx, s)
	if err != nil || installer.BootID != bootID || installer.hasEnded() {
		return err
	}
	busy, err := o.isInstallerRunning(ctx, s)
	if err == nil && !busy && o.Now().After(installer.StartedAt.Add(o.Paced(installerStartGrace))) {
		return nil
	}
	return o.WaitAtMost("the installer of Talos "+installer.Version+" on "+s.Name+" to finish",
		installPollInterval, installTimeout).
		WithHint("it has run for too long. %s", hardRebootHint(s))
}

// recordStagedTalos records that the node runs another Talos after its next reboot, however it is rebooted.
func (o *Operations) recordStagedTalos(ctx context.Context, s fleet.Server, version, bootID string) error {
	previous := s.PendingReboot
	pending := fleet.PendingReboot{BootID: bootID, Since: o.Now().UTC(), Staged: previous.Staged}
	if previous.BootID == bootID {
		pending.Settings, pending.Since = previous.Settings, previous.Since
	}
	if name := "Talos " + version; !slices.Contains(pending.Settings, name) {
		pending.Settings = append(slices.Clone(pending.Settings), name)
	}
	return o.Store.SetPendingReboot(ctx, s.ID, previous, pending)
}

// rebootIntoUpgrade reboots the node into the installed Talos. Talos before 1.13 also installs in this step.
func (o *Operations) rebootIntoUpgrade(ctx context.Context, run *workflow.Run, req operation.Request) error {
	u, err := upgradeKey.Get(run)
	if err != nil {
		return err
	}
	if u.InOneCall {
		return o.upgradeInOneCall(ctx, run, req, u)
	}
	if done, err := o.hasRebootedSinceInstall(ctx, run, req); done || err != nil {
		return err
	}
	return o.requestShutdownOnce(ctx, run, req, false, func() error {
		if !u.ColdBoot {
			return o.sendReboot(ctx, run, req.Server, false)
		}
		run.Log(ctx, "requested a reboot through the firmware: this is the first %s with %s", hardwareModel(req.Server), u.coldBootSubject())
		if err := o.RecordRestart(run, req.Server.Provider, operation.TalosReboot, ""); err != nil {
			return err
		}
		_, err := o.bindNodeCall(req.Server, func(ctx context.Context, node *talos.Node) (string, error) {
			return "", o.Prober.Write(ctx, node.RebootCold)
		})(ctx)
		return err
	})
}

// hasRebootedSinceInstall reports whether the node has rebooted by itself since the install, and so already runs the new Talos.
func (o *Operations) hasRebootedSinceInstall(ctx context.Context, run *workflow.Run, req operation.Request) (bool, error) {
	state, err := downtimeKey.Get(run)
	if err != nil || !state.RequestedAt.IsZero() {
		return false, err
	}
	installer, err := o.lastInstallerRun(ctx, req.Server)
	if err != nil || installer.OperationID != run.ID() {
		return false, err
	}
	boot, err := o.BootID(ctx, req.Server)
	if err != nil || boot == installer.BootID {
		return false, nil // requestShutdownOnce reports any problem
	}
	state.BootID, state.RequestedAt = installer.BootID, o.Now()
	return true, downtimeKey.Set(ctx, run, state)
}

// upgradeInOneCall has Talos install and reboot in one call. Talos replies once it has pulled the installer again; the upgrade
// then continues by itself and ends in a reboot.
func (o *Operations) upgradeInOneCall(ctx context.Context, run *workflow.Run, req operation.Request, u upgradePlan) error {
	if err := o.cordonForTalosUpgrade(ctx, run, req); err != nil {
		return err
	}
	state, err := downtimeKey.Get(run)
	if err != nil {
		return err
	}
	b, bootErr := o.BootInfo(ctx, req.Server)
	requested := !state.RequestedAt.IsZero()
	switch {
	case requested && (bootErr != nil || b.BootID != state.BootID || b.GoingDown): // restarting, or already back
		return nil
	case bootErr != nil:
		return o.waitOutTalosOutage(run, req.Server, bootErr)
	}

	if !requested {
		if err := o.waitUntilMayGoDown(ctx, run, req); err != nil {
			return err
		}
		if err := o.refetchInstaller(ctx, run, req, &u); err != nil {
			return err
		}
		if err := o.checkWorkloads(ctx, run, req, stopOf(req)); err != nil {
			return err
		}
		state.BootID, state.RequestedAt = b.BootID, o.Now()
		if err := downtimeKey.Set(ctx, run, state); err != nil {
			return err
		}
	}
	force := req.Options.(disruptionOptions).AllowsQuorumLoss() // or Talos would refuse what was confirmed
	_, done, err := o.Background.StartOrPoll(ctx, run.ID()+" upgrade "+b.BootID+" "+u.Image, o.bindNodeCall(req.Server, func(ctx context.Context, node *talos.Node) (string, error) {
		return "", operation.HideInstallerToken(node.Upgrade(ctx, u.Image, force, u.ColdBoot))
	}))
	switch {
	case err != nil:
		state.BootID, state.RequestedAt = "", time.Time{}
		if err := downtimeKey.Set(ctx, run, state); err != nil {
			return err
		}
		return fleet.Errorf(fleet.KindOf(err), "%w", err).WithCause(fleet.Cause{Code: fleet.CodeImage}).WithHint("nothing has changed on the node. When that is fixed: %s", operation.RetryCommand(run))
	case !done:
		return o.WaitAtMost("Talos to start its upgrade", installPollInterval, installTimeout)
	}
	run.Log(ctx, "asked Talos to upgrade and reboot")
	return o.RecordRestart(run, req.Server.Provider, operation.TalosReboot, "")
}

// cordonForTalosUpgrade cordons a worker that we do not drain. Talos aborts its upgrade unless the node is cordoned within a
// minute, and its own cordon is rejected if the config also has a taint or label that a worker may not set (talos
// controllers/k8s/node_apply.go).
func (o *Operations) cordonForTalosUpgrade(ctx context.Context, run *workflow.Run, req operation.Request) error {
	state, err := downtimeKey.Get(run)
	isWorkerNode := req.Server.Assignment.Role == fleet.Worker && !req.Cluster.BootstrappedAt.IsZero()
	if err != nil || !state.RequestedAt.IsZero() || needsDrain(req) || !isWorkerNode {
		return err
	}
	if err := o.cordonForOperation(ctx, run, req); fleet.KindOf(err) != fleet.NotFound {
		return err
	}
	return nil
}

// waitForFallbackRemovalAndUncordon is the last step of an upgrade without a drain, which has no other step to release the cordon of
// cordonForTalosUpgrade.
func (o *Operations) waitForFallbackRemovalAndUncordon(ctx context.Context, run *workflow.Run) error {
	if err := o.waitForFallbackRemoval(ctx, run); err != nil {
		return err
	}
	return o.releaseCordon(ctx, run)
}
