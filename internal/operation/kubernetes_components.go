package operation

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// ComponentsPendingReason explains which of the Kubernetes components does not yet run on the node as its machine config
// specifies, or returns "" if all do. It checks what actually runs: the static pods as the kubelet sees them, and the versions
// that the API server and the kubelet report. On a control plane the other components must be ready too, because a kubelet
// restart restarts them.
func (r *Runner) ComponentsPendingReason(ctx context.Context, cluster fleet.Cluster, s fleet.Server, components []string) (why string, err error) {
	var config []byte
	var pods []talos.StaticPod
	err = r.WithClusterNode(ctx, &cluster, s, func(ctx context.Context, node *talos.Node) (err error) {
		if config, err = node.MachineConfig(ctx); err == nil && s.Assignment.Role == fleet.ControlPlane {
			pods, err = node.StaticPods(ctx)
		}
		return err
	})
	if err != nil {
		return "", err
	}
	images, err := machineconfig.KubernetesImages(config)
	if err != nil {
		return "", err
	}

	if slices.Contains(components, fleet.Kubelet) {
		if why, err = r.kubeletPendingReason(ctx, cluster, s, machineconfig.ImageVersion(images[fleet.Kubelet])); why != "" || err != nil {
			return why, err
		}
	}
	for _, component := range []string{fleet.APIServer, fleet.ControllerManager, fleet.Scheduler} {
		if image := images[component]; image != "" {
			if why := staticPodPendingReason(component, image, slices.Contains(components, component), pods); why != "" {
				return why, nil
			}
		}
	}
	if !slices.Contains(components, fleet.APIServer) {
		return "", nil
	}
	return r.apiServerVersionMismatch(ctx, cluster, s, machineconfig.ImageVersion(images[fleet.APIServer])), nil
}

// staticPodPendingReason explains why a static pod is not up to date and ready, or returns "".
func staticPodPendingReason(component, image string, checkVersion bool, pods []talos.StaticPod) string {
	i := slices.IndexFunc(pods, func(p talos.StaticPod) bool { return p.Name == component })
	if i < 0 {
		return component + " is not running"
	}
	want, running := machineconfig.ImageVersion(image), machineconfig.ImageVersion(pods[i].Image)
	switch p := pods[i]; {
	case p.Reason != "":
		return fmt.Sprintf("%s fails to start: %s", component, p.Reason)
	case checkVersion && running != "" && running != want: // the image is named by digest if several tags are identical
		return fmt.Sprintf("%s still runs %s, or %s is the same image", component, running, want)
	case !p.Ready:
		return component + " is not ready"
	}
	return ""
}

func (r *Runner) kubeletPendingReason(ctx context.Context, cluster fleet.Cluster, s fleet.Server, want string) (string, error) {
	k, err := r.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return "", err
	}
	defer k.Close()
	n, err := k.Node(ctx, s.Hostname())
	switch {
	case err != nil:
		return "", err
	case want != "" && n.Version != want:
		return "its kubelet still runs " + n.Version, nil
	case !n.Ready && !n.AwaitsCNI():
		return "it reports " + n.Reason, nil
	}
	return "", nil
}

// apiServerVersionMismatch queries the API server itself, because a new image may contain an old binary. It returns "" if the
// version matches or the port is unreachable.
func (r *Runner) apiServerVersionMismatch(ctx context.Context, cluster fleet.Cluster, s fleet.Server, want string) string {
	reported, err := r.KubernetesVersionAt(ctx, cluster, "https://"+net.JoinHostPort(s.Address(), APIPort))
	if err != nil || want == "" || reported == want {
		return ""
	}
	return fmt.Sprintf("the image of %s is %s, but its binary reports %s", fleet.APIServer, want, reported)
}
