package resources

import "github.com/siderolabs/talos/pkg/machinery/resources/k8s"

// addManifests adds Talos' bootstrap manifests, limited to those changed by later upgrades. Talos creates missing objects and
// leaves existing ones alone.
func (v View) addManifests(desired *desiredResources) {
	if c := v.Running.K8sFlannelCNIConfig(); c != nil {
		desired.add("k8s.ManifestController", withSpec(k8s.NewManifest(k8s.ControlPlaneNamespaceName, "05-flannel"), workloadManifest("DaemonSet", "kube-flannel", "ghcr.io/siderolabs/flannel:v0.28.4")))
	}
	if c := v.Running.K8sProxyConfig(); c != nil && c.Enabled() {
		desired.add("k8s.ManifestController", withSpec(k8s.NewManifest(k8s.ControlPlaneNamespaceName, "10-kube-proxy"), workloadManifest("DaemonSet", "kube-proxy", c.Image())))
	}
	if c := v.Running.K8sCoreDNSConfig(); c != nil && c.Enabled() {
		desired.add("k8s.ManifestController", withSpec(k8s.NewManifest(k8s.ControlPlaneNamespaceName, "11-core-dns"), workloadManifest("Deployment", "coredns", c.Image())))
	}
}

func workloadManifest(kind, name, image string) k8s.ManifestSpec {
	return k8s.ManifestSpec{Items: []k8s.SingleManifest{{Object: map[string]any{
		"apiVersion": "apps/v1", "kind": kind, "metadata": map[string]any{"namespace": "kube-system", "name": name},
		"spec": map[string]any{"template": map[string]any{"spec": map[string]any{"containers": []any{map[string]any{"name": name, "image": image}}}}},
	}}}}
}
