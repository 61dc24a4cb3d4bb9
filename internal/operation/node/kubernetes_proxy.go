package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	proxyPollInterval   = 5 * time.Second
	proxyRolloutTimeout = 30 * time.Minute // Kubernetes replaces it node by node
)

// upgradeKubeProxy sets the new kube-proxy in the control planes' machine configs and updates its DaemonSet, because Talos does
// not change an existing one.
func (o *Operations) upgradeKubeProxy(ctx context.Context, run *workflow.Run) error {
	if err := o.upgradeComponentFunc(fleet.Proxy)(ctx, run); err != nil {
		return err
	}
	req, u, err := o.loadKubernetesUpgrade(ctx, run)
	if err != nil {
		return err
	}
	image, err := o.kubeProxyImage(ctx, req.Cluster, u.To)
	if err != nil || image == "" {
		return err
	}

	k, err := o.Kubernetes(ctx, req.Cluster.ID)
	if err != nil {
		return err
	}
	defer k.Close()
	left, err := k.UpdateDaemonSetImage(ctx, "kube-system", fleet.Proxy, fleet.Proxy, image)
	if err != nil || left == 0 {
		return err
	}
	return o.WaitAtMost(fmt.Sprintf("kube-proxy %s to run on all nodes: %s left", u.To, fleet.FormatCount(left, "node")),
		proxyPollInterval, proxyRolloutTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeNotReady}).
		WithHint("see why: %s. If a node no longer exists, delete it from Kubernetes. Then: %s",
			fleet.ExternalCommand("kubectl -n kube-system get pods -l k8s-app=kube-proxy -o wide"), operation.RetryCommand(run))
}

// kubeProxyImage returns the image for a Kubernetes version, or "" if kube-proxy is disabled.
func (o *Operations) kubeProxyImage(ctx context.Context, cluster fleet.Cluster, version string) (string, error) {
	controlPlanes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil || len(controlPlanes) == 0 {
		return "", err
	}
	config, err := o.Renderer.RenderWithKubernetes(ctx, controlPlanes[0], version)
	if err != nil {
		return "", err
	}
	images, err := machineconfig.KubernetesImages(config)
	return images[fleet.Proxy], err
}

func (o *Operations) logComponentRollout(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, component, version string, nodes []string) {
	if component == fleet.Proxy {
		if image, err := o.kubeProxyImage(ctx, cluster, version); err == nil && image == "" {
			run.Log(ctx, "kube-proxy is disabled: only its version in the machine configs changes")
			return
		}
	}
	run.Log(ctx, "rolling out %s %s to %s", component, version, strings.Join(nodes, ", "))
}
