package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// Observe queries a node for the facts that its machine configs are checked against, and records them.
func (o *Runner) Observe(ctx context.Context, s fleet.Server) (fleet.Observed, error) {
	_, seen, err := o.observeWithConfigs(ctx, s)
	return seen, err
}

func (o *Runner) observeWithConfigs(ctx context.Context, s fleet.Server) (n nodeConfigs, seen fleet.Observed, err error) {
	node, err := o.Connect(ctx, s)
	if err != nil {
		return n, seen, err
	}
	defer node.Close()
	err = talos.WithProbeTimeout(ctx, func(ctx context.Context) (err error) {
		if err = n.read(ctx, node); err == nil {
			seen, err = ObserveNode(ctx, node, n.running, s.TalosVersion)
		}
		return err
	})
	if err != nil {
		return n, seen, err
	}
	return n, seen, o.Store.SetNodeFacts(ctx, s.ID, seen)
}

// ObserveNode is like Observe for a caller that already has a connection and the running config. It records nothing.
func ObserveNode(ctx context.Context, node *talos.Node, running []byte, version string) (fleet.Observed, error) {
	addresses, err := node.Addresses(ctx)
	if err != nil {
		return fleet.Observed{}, err
	}
	taints, err := node.OwnedTaintKeys(ctx)
	if err != nil {
		return fleet.Observed{}, err
	}
	seen := machineconfig.ObservedFromConfig(running, version, addresses, taints)
	seen.Disks, err = node.VolumeDisks(ctx)
	return seen, err
}
