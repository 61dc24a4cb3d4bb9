package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// BootInfo queries the node for its current boot.
func (r *Runner) BootInfo(ctx context.Context, s fleet.Server) (b talos.BootInfo, err error) {
	err = r.WithNode(ctx, s, func(ctx context.Context, node *talos.Node) error {
		b, err = node.BootInfo(ctx)
		return err
	})
	return b, err
}

// RecordNewImage records the image of a node that has just been installed, upgraded or rolled back. installer is the image that it
// came from, without own extensions, or "" if that is not known.
func (r *Runner) RecordNewImage(ctx context.Context, s fleet.Server, b talos.BootInfo, installer string) error {
	image := b.Image()
	image.Installer = installer
	if err := r.Store.SetNodeImage(ctx, s.ID, image); err != nil { // forgets the previous installer
		return err
	}
	return r.Renderer.RecordImage(ctx, s.ID, image)
}

// NotReadyReasonAfterBoot is like NotReadyReason but also requires Kubernetes to report bootID. Kubernetes keeps a node Ready for most
// of a minute after it has gone down.
func (r *Runner) NotReadyReasonAfterBoot(ctx context.Context, s fleet.Server, bootID string) (string, error) {
	why, err := r.NotReadyReason(ctx, s)
	if why != "" && why != fleet.NoCNIReason || err != nil {
		return why, err
	}
	k, err := r.Kubernetes(ctx, s.Assignment.ClusterID)
	if err != nil {
		return "", err
	}
	defer k.Close()
	node, err := k.Node(ctx, s.Hostname())
	if err != nil || node.BootID == bootID {
		return why, err
	}
	return "its kubelet has not reported since the reboot", nil
}
