package operation

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// KubernetesBehind says which of some parts of Kubernetes does not run on a node as the machine config of the node has it, and why; "" if all do.
// Not the config counts, but what runs: the static pods as the kubelet sees them, what an API server says of itself, and what the kubelet tells
// Kubernetes. Of a control plane, the others have to be ready as well: its kubelet restarts them when it restarts.
func (o *Runner) KubernetesBehind(ctx context.Context, cluster fleet.Cluster, s fleet.Server, parts []string) (why string, err error) {
	node, err := o.Node(ctx, &cluster, s)
	if err != nil {
		return "", err
	}
	defer node.Close()
	var config []byte
	var pods []talos.StaticPod
	err = talos.Look(ctx, func(ctx context.Context) (err error) {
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

	if slices.Contains(parts, fleet.Kubelet) {
		if why, err = o.kubeletBehind(ctx, cluster, s, machineconfig.ImageVersion(images[fleet.Kubelet])); why != "" || err != nil {
			return why, err
		}
	}
	for _, part := range []string{fleet.APIServer, fleet.ControllerManager, fleet.Scheduler} {
		if image := images[part]; image != "" {
			if why := podBehind(part, image, slices.Contains(parts, part), pods); why != "" {
				return why, nil
			}
		}
	}
	if !slices.Contains(parts, fleet.APIServer) {
		return "", nil
	}
	return o.programBehind(ctx, cluster, s, machineconfig.ImageVersion(images[fleet.APIServer])), nil
}

// podBehind says what is against a static pod; the version only counts if it is to be a new one.
func podBehind(part, image string, renewed bool, pods []talos.StaticPod) string {
	i := slices.IndexFunc(pods, func(p talos.StaticPod) bool { return p.Name == part })
	if i < 0 {
		return part + " does not run"
	}
	want, has := machineconfig.ImageVersion(image), machineconfig.ImageVersion(pods[i].Image)
	switch p := pods[i]; {
	case p.Why != "":
		return fmt.Sprintf("%s does not start: %s", part, p.Why)
	case renewed && has != "" && has != want: // it is named by its digest where several tags are the same
		return fmt.Sprintf("%s still runs %s, or %s is the same image", part, has, want)
	case !p.Ready:
		return part + " is not ready"
	}
	return ""
}

func (o *Runner) kubeletBehind(ctx context.Context, cluster fleet.Cluster, s fleet.Server, want string) (string, error) {
	k, err := o.Kubernetes(ctx, cluster.ID)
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
	case !n.Ready:
		return "it says " + n.Reason, nil
	}
	return "", nil
}

// programBehind asks an API server itself: an image may be new, and the program in it not. Where its port is closed to us, the image counts.
func (o *Runner) programBehind(ctx context.Context, cluster fleet.Cluster, s fleet.Server, want string) string {
	says, err := o.VersionAt(ctx, cluster, "https://"+net.JoinHostPort(s.Address(), APIPort))
	if err != nil || want == "" || says == want {
		return ""
	}
	return fmt.Sprintf("the image of %s is %s, but the program in it says that it is %s", fleet.APIServer, want, says)
}
