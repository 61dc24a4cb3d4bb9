package resources

import (
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
)

// InlinePriority starts the ID of an inline manifest, in both config formats.
const InlinePriority = "99"

func (v View) addManifests(desired *desiredResources) {
	add := func(controller string, manifests map[string][]map[string]any) {
		for id, objects := range manifests {
			var spec k8s.ManifestSpec
			for _, o := range objects {
				spec.Items = append(spec.Items, k8s.SingleManifest{Object: o})
			}
			desired.add(controller, withSpec(k8s.NewManifest(k8s.ControlPlaneNamespaceName, id), spec))
		}
	}
	add("k8s.ManifestController", BuiltInManifests(v.Running))
	add("k8s.ExtraManifestController", v.InlineManifests)

	var extra []k8s.ExtraManifest
	for _, m := range v.Running.K8sInlineManifestConfigs() {
		extra = append(extra, k8s.ExtraManifest{Name: m.Name(), Priority: InlinePriority, InlineManifest: m.Contents()})
	}
	if len(extra) > 0 {
		spec := k8s.ExtraManifestsConfigSpec{ExtraManifests: extra}
		desired.add("k8s.ControlPlaneExtraManifestsController", withSpec(k8s.NewExtraManifestsConfig(), spec))
	}
}

// BuiltInManifests returns Talos' bootstrap manifests by ID, limited to the objects and fields that upgrades change.
func BuiltInManifests(cfg config.Provider) map[string][]map[string]any {
	all := map[string][]map[string]any{}
	if c := cfg.K8sFlannelCNIConfig(); c != nil {
		all["05-flannel"] = workloadManifest("DaemonSet", "kube-flannel", "ghcr.io/siderolabs/flannel:v0.28.4")
	}
	if c := cfg.K8sProxyConfig(); c != nil && c.Enabled() {
		all["10-kube-proxy"] = workloadManifest("DaemonSet", "kube-proxy", c.Image())
	}
	if c := cfg.K8sCoreDNSConfig(); c != nil && c.Enabled() {
		all["11-core-dns"] = workloadManifest("Deployment", "coredns", c.Image())
	}
	return all
}

func workloadManifest(kind, name, image string) []map[string]any {
	return []map[string]any{{
		"apiVersion": "apps/v1", "kind": kind, "metadata": map[string]any{"namespace": "kube-system", "name": name},
		"spec": map[string]any{"template": map[string]any{"spec": map[string]any{"containers": []any{map[string]any{"name": name, "image": image}}}}},
	}}
}
