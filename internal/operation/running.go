package operation

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// CompareConfig notes in how many fields what a node runs differs from the settings, and which of them wait for its next boot. What it only tries
// says nothing.
func (o *Runner) CompareConfig(ctx context.Context, s fleet.Server, made patches.Made) error {
	if _, trying, err := o.TrialOf(ctx, s.ID); err != nil || trying {
		return err
	}
	n, _, err := o.observe(ctx, s)
	if err != nil {
		return err
	}
	fields, err := o.Renderer.Differs(made, n.runs)
	if err != nil {
		return err
	}
	if err := o.Store.SetDiffers(ctx, s.ID, fields, made.Hash()); err != nil {
		return err
	}
	volumes, err := patches.VolumesOf(n.runs, n.boots)
	if err == nil {
		err = o.Store.SetVolumes(ctx, s.ID, volumes)
	}
	if err != nil {
		return err
	}

	if s, err = o.Store.Server(ctx, s.ID); err != nil { // an operation may have given it a config meanwhile
		return err
	}
	waits, err := n.waiting(s.PendingReboot, o.Now())
	if err != nil {
		return err
	}
	return o.Store.SetAtReboot(ctx, s.ID, s.PendingReboot, waits)
}

// nodeConfigs are the machine configs of a node, secrets included: the one that it runs, and the one that it boots with.
type nodeConfigs struct {
	runs, boots []byte
	boot        string // id of its boot
}

func (o *Runner) nodeConfigs(ctx context.Context, s fleet.Server) (n nodeConfigs, err error) {
	node, err := o.OwnNode(ctx, s)
	if err != nil {
		return n, err
	}
	defer node.Close()
	err = talos.Look(ctx, func(ctx context.Context) error { return n.read(ctx, node) })
	return n, err
}

func (n *nodeConfigs) read(ctx context.Context, node *talos.Node) (err error) {
	if n.runs, n.boots, err = node.MachineConfigs(ctx); err == nil {
		n.boot, err = node.BootID(ctx)
	}
	return err
}

// waiting is what waits for the next boot of the node. What it runs, but does not follow, only the operation knows that gave it the config.
func (n nodeConfigs) waiting(known fleet.PendingReboot, now time.Time) (fleet.PendingReboot, error) {
	later, err := patches.Between(n.runs, n.boots)
	switch same := known.BootID == n.boot; {
	case err != nil:
		return known, err
	case len(later) == 0 && (!same || known.Staged):
		return fleet.PendingReboot{}, nil
	case len(later) == 0 || same && known.Staged:
		return known, nil
	}
	return fleet.PendingReboot{Settings: later, Staged: true, BootID: n.boot, Since: now.UTC()}, nil
}

// MachineConfigs reads the machine configs of a node, secrets included: the one that it runs, and the one that it boots with.
func (o *Runner) MachineConfigs(ctx context.Context, s fleet.Server) (runs, boots []byte, err error) {
	n, err := o.nodeConfigs(ctx, s)
	return n.runs, n.boots, err
}

// RunningConfig reads the machine config that a node runs with now, secrets included. It is what plans compare with;
// see patches.Running.
func (o *Runner) RunningConfig(ctx context.Context, s fleet.Server) ([]byte, error) {
	node, err := o.OwnNode(ctx, s)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	var config []byte
	err = talos.Look(ctx, func(ctx context.Context) error {
		config, err = node.MachineConfig(ctx)
		return err
	})
	return config, err
}

// SettledConfig is RunningConfig of a node that boots with the same config. If it does not, one waits for a reboot or is tried, and what the node
// runs is not what it is to run: that is refused.
func (o *Runner) SettledConfig(ctx context.Context, s fleet.Server) ([]byte, error) {
	n, err := o.nodeConfigs(ctx, s)
	if err != nil {
		return nil, err
	}
	if same, err := patches.Same(n.runs, n.boots); err != nil || !same {
		refused := fleet.Errorf(fleet.Refused, "node %s boots with another machine config than it runs: one waits for the reboot, or is tried", s.Hostname())
		const wait = "a trial ends by itself after a minute. If it does not, reboot the node: "
		if !s.IsNode() { // it is about to be taken over
			return nil, refused.WithHint(wait+"talosctl -n %s reboot", s.Address())
		}
		return nil, refused.WithHint(wait+"%s", fleet.Command("server reboot", s.Name))
	}
	return n.runs, nil
}
