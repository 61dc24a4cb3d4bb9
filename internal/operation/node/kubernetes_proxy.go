package node

import (
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	proxyLook   = 5 * time.Second
	proxyGiveUp = 30 * time.Minute // Kubernetes replaces it on one node after the other
)

// upgradeProxy notes the new kube-proxy in the machine configs of the control planes, and has its DaemonSet run it: Talos does not change one that is
// there.
func (o *Operations) upgradeProxy(ctx context.Context, run *workflow.Run) error {
	if err := o.upgradePart(fleet.Proxy)(ctx, run); err != nil {
		return err
	}
	in, u, err := o.wantedUpgrade(ctx, run)
	if err != nil {
		return err
	}
	planes, err := o.Store.ControlPlanes(ctx, in.Cluster, fleet.NodeStates...)
	if err != nil || len(planes) == 0 {
		return err
	}
	config, err := o.Renderer.WithKubernetes(ctx, planes[0], u.To)
	if err != nil {
		return err
	}
	images, err := machineconfig.KubernetesImages(config)
	if err != nil || images[fleet.Proxy] == "" {
		return err
	}

	k, err := o.Kubernetes(ctx, in.Cluster.ID)
	if err != nil {
		return err
	}
	defer k.Close()
	left, err := k.UpdateDaemonSetImage(ctx, "kube-system", fleet.Proxy, fleet.Proxy, images[fleet.Proxy])
	if err != nil || left == 0 {
		return err
	}
	return workflow.Wait(fmt.Sprintf("kube-proxy %s to run on all nodes: %s left", u.To, rollout.CountNodes(left)), o.Paced(proxyLook)).Within(o.Paced(proxyGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeNotReady}).
		WithHint("look why: %s. When it is well: %s", fleet.ExternalCommand("kubectl -n kube-system describe daemonset kube-proxy"), operation.RetryCommand(run))
}
