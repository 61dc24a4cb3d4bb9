package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// Booted asks a node what it runs.
func (o *Runner) Booted(ctx context.Context, s fleet.Server) (b talos.Booted, err error) {
	node, err := o.OwnNode(ctx, s)
	if err != nil {
		return b, err
	}
	defer node.Close()
	err = talos.Look(ctx, func(ctx context.Context) error {
		b, err = node.Booted(ctx)
		return err
	})
	return b, err
}

// NotReadySince is NotReady for a node that has rebooted: Kubernetes calls it Ready for most of a minute after it has gone.
func (o *Runner) NotReadySince(ctx context.Context, s fleet.Server, boot string) (string, error) {
	if why, err := o.NotReady(ctx, s); why != "" || err != nil {
		return why, err
	}
	k, err := o.Kubernetes(ctx, s.Assignment.ClusterID)
	if err != nil {
		return "", err
	}
	defer k.Close()
	node, err := k.Node(ctx, s.Hostname())
	if err != nil || node.BootID == boot {
		return "", err
	}
	return "its kubelet has not said anything since the reboot", nil
}
