package node

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// changeKeys sends new disk keys and reboots the node until it has the keys of its settings. A key is removed only when others
// are certain to be on the disk, that is, after a boot with them.
func (o *Operations) changeKeys(ctx context.Context, run *workflow.Run, req operation.Request) error {
	progress, err := encryptStateKey.Get(run)
	if err != nil || progress.KeyChangesNeeded == 0 {
		return run.NotNeeded(err)
	}
	rebootAndWait := func() error {
		err := o.requestShutdownOnce(ctx, run, req, false, func() error { return o.sendReboot(ctx, run, req.Server, false) })
		if err == nil {
			err = o.waitForKeyReboot(ctx, run, req, &progress)
		}
		return err
	}
	if err := o.waitForKeyReboot(ctx, run, req, &progress); err != nil {
		return err
	}
	if progress.NeedsExtraBoot { // a staged config was being sent, and needs a boot
		return rebootAndWait()
	}

	plan, err := o.planEncryption(ctx, req)
	if err != nil {
		return o.waitIfUnavailable(req, err)
	}
	next, dropsKey, err := diff.NextKeyStep(plan.running, plan.WantedWithEncryption, plan.volumeStatus)
	if err != nil {
		return plan.RedactError(err)
	}
	same, err := patches.Equivalent(plan.running, next)
	switch {
	case err != nil:
		return plan.RedactError(err)
	case same && plan.countKeyChanges() > 0:
		return fleet.Errorf(fleet.Refused, "node %s could not add all configured keys to its disks: %s", req.Server.Hostname(), plan.keyErrors()).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
			WithHint("they still unlock as before. Fix what Talos reports, or choose another key, then %s", operation.RetryCommand(run))
	case same && progress.KeysOnDisk:
		return nil
	case same || dropsKey && !progress.KeysOnDisk:
		run.Log(ctx, "rebooting to add the configured keys to its disks")
	default:
		if err := o.sendKeys(ctx, run, req, &progress, next); err != nil {
			return o.waitIfUnavailable(req, plan.RedactError(err))
		}
		run.Log(ctx, "rebooting with the changed keys (%d of %d)", progress.KeyChangesSent, max(progress.KeyChangesSent, progress.KeyChangesNeeded))
	}
	return rebootAndWait()
}

// sendKeys sends the node a config with new keys. If Talos accepts it only with a reboot, that boot opens STATE with the old
// keys, and STATE gets the new ones after one more boot.
func (o *Operations) sendKeys(ctx context.Context, run *workflow.Run, req operation.Request, progress *encryptState, config []byte) error {
	node, err := o.ConnectWith(ctx, &req.Cluster, req.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	ctx, cancel := o.Prober.WithTimeout(ctx, probe.Config)
	defer cancel()
	needsReboot, err := node.DryRunApply(ctx, config)
	if err != nil {
		return err
	}
	mode := talos.ApplyNow
	if needsReboot {
		mode = talos.ApplyStaged
	}
	progress.KeyChangesSent, progress.KeysOnDisk, progress.NeedsExtraBoot = progress.KeyChangesSent+1, false, needsReboot
	if err := encryptStateKey.Set(ctx, run, *progress); err != nil {
		return err
	}
	if err := o.Store.SetVolumeConfig(ctx, req.Server.ID, nil); err != nil { // they are read again afterwards
		return err
	}
	return node.ApplyConfig(ctx, config, mode)
}

// waitForKeyReboot waits for the node and its etcd if a reboot was requested.
func (o *Operations) waitForKeyReboot(ctx context.Context, run *workflow.Run, req operation.Request, progress *encryptState) error {
	state, err := downtimeKey.Get(run)
	if err != nil || state.RequestedAt.IsZero() {
		return err
	}
	if err = o.waitForNewBoot(ctx, run); err == nil {
		err = o.WaitForEtcdRejoin(ctx, req)
	}
	if pause, ok := errors.AsType[*workflow.Pause](err); ok { // each boot adds to the timeout
		return pause.WithTimeout(o.Paced(bootTimeout) * time.Duration(progress.KeyChangesSent+2))
	}
	if err != nil {
		return err
	}
	progress.KeysOnDisk, progress.NeedsExtraBoot = !progress.NeedsExtraBoot, false
	if err := encryptStateKey.Set(ctx, run, *progress); err != nil {
		return err
	}
	if state, err = downtimeKey.Get(run); err != nil {
		return err
	}
	state.ShutdownRecord = operation.ShutdownRecord{}
	return downtimeKey.Set(ctx, run, state)
}
