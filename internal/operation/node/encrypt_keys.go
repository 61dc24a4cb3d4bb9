package node

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// changeKeys gives the node other keys for its disks, and reboots it, until it has those of its settings. A key is taken away only when it is sure
// that others are on the disk: after a boot with them.
func (o *Operations) changeKeys(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	d, err := disksOf(run)
	if err != nil || d.Keys == 0 {
		return err
	}
	reboots := func() error {
		err := o.endBoot(ctx, run, in, false, func() error { return o.orderReboot(ctx, run, in.Server, false) })
		if err == nil {
			err = o.backWithKeys(ctx, run, in, &d)
		}
		return err
	}
	if err := o.backWithKeys(ctx, run, in, &d); err != nil {
		return err
	}
	if d.Later { // it was about to get a config that waits for its next boot
		return reboots()
	}

	l, err := o.lookInto(ctx, in)
	if err != nil {
		return o.notNow(in, err)
	}
	next, drops, err := diff.NextKeyStep(l.has, l.Whole, l.opened)
	if err != nil {
		return l.Hide(err)
	}
	same, err := patches.Same(l.has, next)
	switch {
	case err != nil:
		return l.Hide(err)
	case same && l.keys() > 0:
		return fleet.Errorf(fleet.Refused, "node %s does not get all keys of its settings onto its disks: %s", in.Server.Hostname(), l.failed()).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
			WithHint("it opens them as before. Mend what Talos says, or choose another key, then %s", operation.RetryCommand(run))
	case same && d.Settled:
		return nil
	case same || drops && !d.Settled:
		run.Log(ctx, "it reboots, so that the keys of its config are on its disks")
	default:
		if err := o.giveKeys(ctx, run, in, &d, next); err != nil {
			return o.notNow(in, l.Hide(err))
		}
		run.Log(ctx, "it has other keys, and reboots with them (%d of %d)", d.Given, max(d.Given, d.Keys))
	}
	return reboots()
}

// giveKeys gives the node a config with other keys. Where Talos takes it with a reboot only, STATE is opened at that with the keys from before, and has
// the new ones after yet another boot.
func (o *Operations) giveKeys(ctx context.Context, run *workflow.Run, in operation.Request, d *disks, config []byte) error {
	node, err := o.ConnectWith(ctx, &in.Cluster, in.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	refuses, err := node.Rehearse(ctx, config)
	if err != nil {
		return err
	}
	how := talos.AtOnce
	if refuses {
		how = talos.NextBoot
	}
	d.Given, d.Settled, d.Later = d.Given+1, false, refuses
	if err := run.Set(ctx, disksKey, d); err != nil {
		return err
	}
	if err := o.Store.SetVolumes(ctx, in.Server.ID, nil); err != nil { // they are seen anew when this is over
		return err
	}
	return node.Give(ctx, config, how)
}

// backWithKeys waits for a node that reboots, and for its etcd.
func (o *Operations) backWithKeys(ctx context.Context, run *workflow.Run, in operation.Request, d *disks) error {
	a, err := awayOf(run)
	if err != nil || a.RequestedAt.IsZero() {
		return err
	}
	if err = o.waitBooted(ctx, run); err == nil {
		err = o.WaitForEtcdRejoin(ctx, in)
	}
	if pause, ok := errors.AsType[*workflow.Pause](err); ok { // each boot has its own time
		return pause.Within(o.Paced(bootGiveUp) * time.Duration(d.Given+2))
	}
	if err != nil {
		return err
	}
	d.Settled, d.Later = !d.Later, false
	if err := run.Set(ctx, disksKey, d); err != nil {
		return err
	}
	if a, err = awayOf(run); err != nil {
		return err
	}
	a.ShutdownRecord = operation.ShutdownRecord{}
	return run.Set(ctx, awayKey, a)
}
