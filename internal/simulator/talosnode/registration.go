package talosnode

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/labels"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// joinLabels returns the labels from the kubelet's --node-labels flag.
func (n *node) joinLabels() map[string]string {
	all := map[string]string{}
	for _, label := range n.kubeletListFlag("node-labels") {
		key, value, _ := strings.Cut(label, "=")
		all[strings.TrimSpace(key)] = strings.TrimSpace(value)
	}
	return all
}

// joinTaints returns the taints that the kubelet registers its node with.
func (n *node) joinTaints() []world.Taint {
	all := n.configuredJoinTaints()
	cluster := n.config().Cluster()
	if cluster != nil && cluster.ExternalCloudProvider().Enabled() || slices.Contains(n.kubeletListFlag("cloud-provider"), "external") {
		all = append(all, world.Taint{Key: "node.cloudprovider.kubernetes.io/uninitialized", Value: "true", Effect: "NoSchedule"})
	}
	return all
}

// configuredJoinTaints returns the taints in the kubelet's settings. The flag overrides the field in the kubelet's config.
// Since 1.14 Talos adds the machine config's taints to that field (controllers/k8s/kubelet_spec.go).
func (n *node) configuredJoinTaints() (all []world.Taint) {
	for _, taint := range n.kubeletListFlag("register-with-taints") {
		rest, effect, _ := strings.Cut(taint, ":")
		key, value, _ := strings.Cut(rest, "=")
		all = append(all, world.Taint{Key: key, Value: value, Effect: effect})
	}
	kubelet, node := n.kube.kubeletSpec(), n.config().K8sNodeConfig()
	if len(all) > 0 || kubelet == nil {
		return all
	}

	listed, _ := kubelet.ExtraConfig()["registerWithTaints"].([]any)
	for _, item := range listed {
		fields, _ := item.(map[string]any)
		text := func(name string) string { s, _ := fields[name].(string); return s }
		all = append(all, world.Taint{Key: text("key"), Value: text("value"), Effect: text("effect")})
	}
	if minorVersion(n.bootInfo.Version) < 14 || node == nil {
		return all
	}

	taints := node.Taints()
	for _, key := range slices.Sorted(maps.Keys(taints)) {
		if !slices.ContainsFunc(all, func(t world.Taint) bool { return t.Key == key }) {
			value, effect := labels.ParseTaint(taints[key])
			all = append(all, world.Taint{Key: key, Value: value, Effect: effect})
		}
	}
	return all
}

// kubeletListFlag returns the items of a comma-separated kubelet flag.
func (n *node) kubeletListFlag(flag string) []string {
	c := n.kube.kubeletSpec()
	if c == nil {
		return nil
	}
	return splitList(c.ExtraArgs()[flag])
}

// awaitCordon fails after a minute if Kubernetes has refused Talos' cordon (v1alpha1_sequencer_tasks.go, waitForNodeCordoned).
func (k *kubeRuntime) awaitCordon(ctx context.Context) error {
	if !k.cordonRefused.Load() {
		return nil
	}
	if err := k.node.sleepOrErr(ctx, time.Minute); err != nil {
		return err
	}
	return context.DeadlineExceeded
}
