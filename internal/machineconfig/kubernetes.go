package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// KubernetesImages returns the image of each component that a machine config runs, keyed by the names in fleet.KubernetesComponents.
func KubernetesImages(machineConfig []byte) (map[string]string, error) {
	c, err := loadConfig(machineConfig)
	if err != nil {
		return nil, err
	}
	all := map[string]string{}
	if k := c.K8sKubeletConfig(); k != nil {
		all[fleet.Kubelet] = k.Image()
	}
	if c.Machine() == nil || !c.Machine().Type().IsControlPlane() {
		return all, nil
	}
	if a := c.K8sAPIServerConfig(); a != nil {
		all[fleet.APIServer] = a.Image()
	}
	if m := c.K8sControllerManagerConfig(); m != nil && m.Enabled() {
		all[fleet.ControllerManager] = m.Image()
	}
	if s := c.K8sSchedulerConfig(); s != nil && s.Enabled() {
		all[fleet.Scheduler] = s.Image()
	}
	if p := c.K8sProxyConfig(); p != nil && p.Enabled() {
		all[fleet.Proxy] = p.Image()
	}
	return all, nil
}

// ImageVersion returns the version in an image tag, or "" if it has none. Both registry.k8s.io/kube-apiserver:v1.36.3 and
// ghcr.io/siderolabs/kubelet:v1.36.3-slim yield v1.36.3.
func ImageVersion(image string) string {
	image, _, _ = strings.Cut(image, "@")
	version, _, _ := strings.Cut(image[strings.LastIndex(image, ":")+1:], "-")
	if !fleet.IsOlder("v0.0.1", version) {
		return ""
	}
	return version
}

// NextKubernetes returns the next step of a Kubernetes upgrade. That is the target itself if it is at most one minor version
// away, and otherwise the release of the next minor that Talos ships by default.
func NextKubernetes(from, to string) string {
	minors := UpgradeMinors(from, to)
	if len(minors) < 2 {
		return to
	}
	for _, line := range defaultKubernetesVersions {
		if _, version, _ := strings.Cut(line, " "); strings.HasPrefix(version, minors[0]+".") {
			return version
		}
	}
	if strings.HasPrefix(DefaultKubernetes(), minors[0]+".") {
		return DefaultKubernetes()
	}
	return minors[0] + ".0"
}

// MinKubernetesForTalos returns the first Kubernetes version on the upgrade path from current, inclusive, that a Talos version
// supports. It returns "" if current is too new.
func MinKubernetesForTalos(talosVersion, current string) string {
	newest := DefaultKubernetesFor(talosVersion)
	for version := current; ; version = NextKubernetes(version, newest) {
		if CheckVersions(talosVersion, version) == nil {
			return version
		}
		if !fleet.IsOlder(version, newest) {
			return ""
		}
	}
}

// CheckKubernetesRollback rejects an older minor version once an upgrade has started to move the API servers to a newer one.
func CheckKubernetesRollback(c fleet.Cluster, version string) error {
	if started := c.KubernetesUpgrade.Version; fleet.IsNewerMinor(started, version) {
		return fleet.Errorf(fleet.Refused, "%s is already being upgraded to Kubernetes %s and cannot return to an older minor version", c.Name, started).
			WithHint("continue: %s", fleet.Command("cluster kubernetes", c.Name))
	}
	return nil
}

// applyPartialUpgrade sets the image tags of the components that an upgrade has already moved to in.Ahead.Version. It runs after
// the user's patches, so images keep their registry and name.
func (in *Input) applyPartialUpgrade(d *documents) {
	bump := func(component string, image *string) {
		if in.Ahead.HasComponent(component) && ImageVersion(*image) == in.KubernetesVersion {
			*image = strings.Replace(*image, ":"+in.KubernetesVersion, ":"+in.Ahead.Version, 1)
		}
	}
	if doc := mutableDocument[*k8s.KubeAPIServerConfigV1Alpha1](d); doc != nil {
		bump(fleet.APIServer, &doc.PodImage)
	}
	if doc := mutableDocument[*k8s.KubeControllerManagerConfigV1Alpha1](d); doc != nil {
		bump(fleet.ControllerManager, &doc.PodImage)
	}
	if doc := mutableDocument[*k8s.KubeSchedulerConfigV1Alpha1](d); doc != nil {
		bump(fleet.Scheduler, &doc.PodImage)
	}
	if doc := mutableDocument[*k8s.KubeProxyConfigV1Alpha1](d); doc != nil {
		bump(fleet.Proxy, &doc.ProxyImage)
	}

	old := mutableDocument[*v1alpha1.Config](d)
	if old == nil || old.ClusterConfig == nil {
		return
	}
	c := old.ClusterConfig
	if c.APIServerConfig != nil {
		bump(fleet.APIServer, &c.APIServerConfig.ContainerImage)
	}
	if c.ControllerManagerConfig != nil {
		bump(fleet.ControllerManager, &c.ControllerManagerConfig.ContainerImage)
	}
	if c.SchedulerConfig != nil {
		bump(fleet.Scheduler, &c.SchedulerConfig.ContainerImage)
	}
	if c.ProxyConfig != nil {
		bump(fleet.Proxy, &c.ProxyConfig.ContainerImage)
	}
}
