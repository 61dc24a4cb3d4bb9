package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// Observe queries a node for the facts that its machine configs are checked against, and records them and its image.
func (r *Runner) Observe(ctx context.Context, s fleet.Server) (fleet.Observed, error) {
	_, observed, err := r.observeWithConfigs(ctx, s)
	return observed, err
}

func (r *Runner) observeWithConfigs(ctx context.Context, s fleet.Server) (configs nodeConfigs, observed fleet.Observed, err error) {
	var image fleet.NodeImage
	err = r.WithNode(ctx, s, func(ctx context.Context, node *talos.Node) (err error) {
		if err = configs.read(ctx, node); err != nil {
			return err
		}
		if image, err = node.Image(ctx); err != nil {
			return err
		}
		observed, err = ObserveNode(ctx, node, configs.running, s.TalosVersion)
		return err
	})
	if err == nil {
		err = r.Renderer.RecordImage(ctx, s.ID, image)
	}
	if err != nil {
		return configs, observed, err
	}
	return configs, observed, r.Store.SetObserved(ctx, s.ID, observed)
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
	observed := machineconfig.ObservedFromConfig(running, version, addresses, taints)
	if n := observed.Network; n != nil && n.KubeSpan {
		if n.PeersUp, err = node.KubeSpanPeersUp(ctx); err != nil {
			return observed, err
		}
	}
	observed.Disks, err = node.VolumeDisks(ctx)
	return observed, err
}
