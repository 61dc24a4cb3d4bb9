package operation

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// RecordConfigDrift records in how many fields the node's running config differs from the settings, and which changes wait for
// its next boot. It does nothing during a trial.
func (r *Runner) RecordConfigDrift(ctx context.Context, s fleet.Server, rendered patches.ServerConfig) error {
	if _, active, err := r.ActiveTrial(ctx, s.ID); err != nil || active {
		return err
	}
	configs, _, err := r.observeWithConfigs(ctx, s)
	if err != nil {
		return err
	}
	fields, err := r.Renderer.CountDifferences(rendered, configs.running)
	if err != nil {
		return err
	}
	if err := r.Store.SetConfigDrift(ctx, s.ID, fields, rendered.Hash(), rendered.HashWithoutImage()); err != nil {
		return err
	}
	volumes, err := patches.StableVolumeSettings(configs.running, configs.persistent)
	if err == nil {
		err = r.Store.SetVolumeConfig(ctx, s.ID, volumes)
	}
	if err != nil {
		return err
	}

	if s, err = r.Store.Server(ctx, s.ID); err != nil { // an operation may have applied a config in the meantime
		return err
	}
	pending, err := configs.pendingReboot(s.PendingReboot, r.Now())
	if err != nil {
		return err
	}
	return r.Store.SetPendingReboot(ctx, s.ID, s.PendingReboot, pending)
}

// nodeConfigs holds a node's running machine config and the persistent one that it boots with, secrets included.
type nodeConfigs struct {
	running, persistent []byte
	bootID              string
}

func (r *Runner) fetchNodeConfigs(ctx context.Context, s fleet.Server) (n nodeConfigs, err error) {
	err = r.WithNode(ctx, s, func(ctx context.Context, node *talos.Node) error {
		return n.read(ctx, node)
	})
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
	stagedFields, err := patches.ChangedFields(n.running, n.persistent)
	switch sameBoot := recorded.BootID == n.bootID; {
	case err != nil:
		return recorded, err
	case len(stagedFields) == 0 && (!sameBoot || recorded.Staged):
		return fleet.PendingReboot{}, nil
	case len(stagedFields) == 0 || sameBoot && recorded.Staged:
		return recorded, nil
	}
	return fleet.PendingReboot{Settings: stagedFields, Staged: true, BootID: n.bootID, Since: now.UTC()}, nil
}

// MachineConfigs reads a node's running machine config and the persistent one that it boots with, secrets included.
func (r *Runner) MachineConfigs(ctx context.Context, s fleet.Server) (running, persistent []byte, err error) {
	n, err := r.fetchNodeConfigs(ctx, s)
	if err == nil {
		r.recheckDrift(ctx, s)
	}
	return n.running, n.persistent, err
}

// recheckDrift compares a node again if it is recorded as drifted, so that the record agrees with a comparison by hand. A failure
// is only logged, because the caller has its answer.
func (r *Runner) recheckDrift(ctx context.Context, s fleet.Server) {
	if s.DriftedFields == 0 {
		return
	}
	rendered, err := r.Renderer.MachineConfig(ctx, s)
	if err == nil {
		err = r.RecordConfigDrift(ctx, s, rendered)
	}
	if err != nil {
		r.Log.Debug("config drift not checked again", "server", s.ID, "error", talos.ErrorText(err))
	}
}

// RunningConfig reads the node's running machine config, secrets included, and records its image. Plans compare with both; see
// patches.RunningConfigFunc.
func (r *Runner) RunningConfig(ctx context.Context, s fleet.Server) ([]byte, error) {
	var config []byte
	var image fleet.NodeImage
	err := r.WithNode(ctx, s, func(ctx context.Context, node *talos.Node) (err error) {
		if config, err = node.MachineConfig(ctx); err == nil {
			image, err = node.Image(ctx)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	r.recheckDrift(ctx, s)
	return config, r.Renderer.RecordImage(ctx, s.ID, image)
}

// SettledConfig is like RunningConfig but returns an error if the node boots with another config than it runs. In that case a
// config is staged or on trial, and the running one is not the intended one.
func (r *Runner) SettledConfig(ctx context.Context, s fleet.Server) ([]byte, error) {
	n, err := r.fetchNodeConfigs(ctx, s)
	if err != nil {
		return nil, err
	}
	if same, err := patches.Equivalent(n.running, n.persistent); err != nil || !same {
		refused := fleet.Errorf(fleet.Refused, "node %s would boot with a different machine config than it runs: one is staged or in try mode", s.Hostname())
		const wait = "try mode ends after a minute. If the error persists, reboot the node: "
		if !s.IsNode() { // it is about to be adopted
			return nil, refused.WithHint(wait+"talosctl -n %s reboot", s.Address())
		}
		return nil, refused.WithHint(wait+"%s", fleet.Command("server reboot", s.Ref()))
	}
	return n.running, nil
}
