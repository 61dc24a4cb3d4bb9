package talos

import (
	"context"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
)

// StaticPod is a control plane component as the node's kubelet reports it.
type StaticPod struct {
	Name   string // kube-apiserver
	Image  string // running or pending: registry.k8s.io/kube-apiserver:v1.36.3
	Ready  bool
	Reason string // why it does not run: "ImagePullBackOff: …"
}

// IsFailing reports whether the pod keeps crashing, or lacks its image.
func (p StaticPod) IsFailing() bool {
	reason, _, _ := strings.Cut(p.Reason, ":")
	return reason != "" && reason != "ContainerCreating" && reason != "PodInitializing"
}

func (n *Node) StaticPods(ctx context.Context) (all []StaticPod, err error) {
	listed, err := safe.StateListAll[*k8s.StaticPodStatus](ctx, n.c.COSI)
	if err != nil {
		return nil, n.wrapError("static pods", err)
	}
	for p := range listed.All() {
		status := p.TypedSpec().PodStatus
		for _, c := range asObjects(status["containerStatuses"]) { // each of Talos' pods has one container
			pod := StaticPod{Name: asString(c["name"]), Image: asString(c["image"]), Ready: isPodReady(status)}
			state, _ := c["state"].(map[string]any)
			if waiting, ok := state["waiting"].(map[string]any); ok {
				pod.Reason = asString(waiting["reason"])
				if message := asString(waiting["message"]); message != "" {
					pod.Reason += ": " + message
				}
			}
			all = append(all, pod)
		}
	}
	return all, nil
}

func isPodReady(status map[string]any) bool {
	for _, c := range asObjects(status["conditions"]) {
		if c["type"] == "Ready" && c["status"] == "True" {
			return true
		}
	}
	return false
}

func asObjects(list any) (all []map[string]any) {
	items, _ := list.([]any)
	for _, v := range items {
		if item, ok := v.(map[string]any); ok {
			all = append(all, item)
		}
	}
	return all
}

func asString(v any) string {
	s, _ := v.(string)
	return s
}

// PullKubernetesImage pulls a component's image into the containerd namespace that it starts from; the kubelet's is Talos'
// system namespace. It blocks until the download is complete.
func (n *Node) PullKubernetesImage(ctx context.Context, image string, isKubelet bool) error {
	into := &common.ContainerdInstance{Driver: common.ContainerDriver_CRI, Namespace: common.ContainerdNamespace_NS_CRI}
	if isKubelet {
		into.Namespace = common.ContainerdNamespace_NS_SYSTEM
	}
	_, err := n.pullImage(ctx, "fetch image "+image, into, image)
	return err
}

// Manifests returns the Kubernetes objects that a control plane generates from its machine config: kube-proxy, CoreDNS, flannel
// and user-supplied manifests. They contain secrets.
func (n *Node) Manifests(ctx context.Context) (all []map[string]any, err error) {
	listed, err := safe.StateListAll[*k8s.Manifest](ctx, n.c.COSI)
	if err != nil {
		return nil, n.wrapError("manifests", err)
	}
	for m := range listed.All() {
		for _, item := range m.TypedSpec().Items {
			all = append(all, item.Object)
		}
	}
	return all, nil
}

// RemoteManifestURL returns the first URL that a control plane downloads manifests from, or "" if there is none. While such a
// URL is down, its manifests are missing from Manifests.
func (n *Node) RemoteManifestURL(ctx context.Context) (manifestURL string, err error) {
	c, err := safe.StateGetByID[*k8s.ExtraManifestsConfig](ctx, n.c.COSI, k8s.ExtraManifestsConfigID)
	if state.IsNotFoundError(err) {
		return "", nil
	}
	if err != nil {
		return "", n.wrapError("manifest sources", err)
	}
	for _, m := range c.TypedSpec().ExtraManifests {
		if m.InlineManifest == "" && m.URL != "" {
			return m.URL, nil
		}
	}
	return "", nil
}
