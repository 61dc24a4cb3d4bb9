package operation

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// RecordConfigDrift records in how many fields the node's running config differs from the settings, and which changes wait for
// its next boot. It does nothing during a trial.
func (o *Runner) RecordConfigDrift(ctx context.Context, s fleet.Server, made patches.ServerConfig) error {
	if _, trying, err := o.ActiveTrial(ctx, s.ID); err != nil || trying {
		return err
	}
	n, _, err := o.observeWithConfigs(ctx, s)
	if err != nil {
		return err
	}
	fields, err := o.Renderer.CountDifferences(made, n.running)
	if err != nil {
		return err
	}
	if err := o.Store.SetConfigDrift(ctx, s.ID, fields, made.Hash()); err != nil {
		return err
	}
	volumes, err := patches.StableVolumeSettings(n.running, n.persistent)
	if err == nil {
		err = o.Store.SetVolumeConfig(ctx, s.ID, volumes)
	}
	if err != nil {
		return err
	}

	if s, err = o.Store.Server(ctx, s.ID); err != nil { // an operation may have applied a config in the meantime
		return err
	}
	waits, err := n.pendingReboot(s.PendingReboot, o.Now())
	if err != nil {
		return err
	}
	return o.Store.SetPendingReboot(ctx, s.ID, s.PendingReboot, waits)
}

// nodeConfigs holds a node's running machine config and the persistent one that it boots with, secrets included.
type nodeConfigs struct {
	running, persistent []byte
	bootID              string
}

func (o *Runner) fetchNodeConfigs(ctx context.Context, s fleet.Server) (n nodeConfigs, err error) {
	node, err := o.Connect(ctx, s)
	if err != nil {
		return n, err
	}
	defer node.Close()
	err = talos.WithProbeTimeout(ctx, func(ctx context.Context) error { return n.read(ctx, node) })
	return n, err
}

func (n *nodeConfigs) read(ctx context.Context, node *talos.Node) (err error) {
	if n.running, n.persistent, err = node.MachineConfigs(ctx); err == nil {
		n.bootID, err = node.BootID(ctx)
	}
	return err
}

// pendingReboot returns the changes that wait for the node's next boot. Changes that are in the running config but not yet in
// effect are known only to the operation that applied them, so they are taken from recorded.
func (n nodeConfigs) pendingReboot(recorded fleet.PendingReboot, now time.Time) (fleet.PendingReboot, error) {
	later, err := patches.ChangedFields(n.running, n.persistent)
	switch same := recorded.BootID == n.bootID; {
	case err != nil:
		return recorded, err
	case len(later) == 0 && (!same || recorded.Staged):
		return fleet.PendingReboot{}, nil
	case len(later) == 0 || same && recorded.Staged:
		return recorded, nil
	}
	return fleet.PendingReboot{Settings: later, Staged: true, BootID: n.bootID, Since: now.UTC()}, nil
}

// MachineConfigs reads a node's running machine config and the persistent one that it boots with, secrets included.
func (o *Runner) MachineConfigs(ctx context.Context, s fleet.Server) (running, persistent []byte, err error) {
	n, err := o.fetchNodeConfigs(ctx, s)
	return n.running, n.persistent, err
}

// RunningConfig reads the node's running machine config, secrets included. Plans compare with it; see patches.RunningConfigFunc.
func (o *Runner) RunningConfig(ctx context.Context, s fleet.Server) ([]byte, error) {
	node, err := o.Connect(ctx, s)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	var config []byte
	err = talos.WithProbeTimeout(ctx, func(ctx context.Context) error {
		config, err = node.MachineConfig(ctx)
		return err
	})
	return config, err
}

// SettledConfig is like RunningConfig but returns an error if the node boots with another config than it runs. In that case a
// config is staged or on trial, and the running one is not the intended one.
func (o *Runner) SettledConfig(ctx context.Context, s fleet.Server) ([]byte, error) {
	n, err := o.fetchNodeConfigs(ctx, s)
	if err != nil {
		return nil, err
	}
	if same, err := patches.Equivalent(n.running, n.persistent); err != nil || !same {
		refused := fleet.Errorf(fleet.Refused, "node %s boots with another machine config than it runs: one waits for the reboot, or is tried", s.Hostname())
		const wait = "a trial ends by itself after a minute. If it does not, reboot the node: "
		if !s.IsNode() { // it is about to be adopted
			return nil, refused.WithHint(wait+"talosctl -n %s reboot", s.Address())
		}
		return nil, refused.WithHint(wait+"%s", fleet.Command("server reboot", s.Name))
	}
	return n.running, nil
}
