package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"strings"

	"github.com/blang/semver/v4"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// KubernetesImages gives the image that a machine config has for each part of Kubernetes, by fleet.KubernetesParts. Those that it does not run
// are missing.
func KubernetesImages(text []byte) (map[string]string, error) {
	c, err := loadConfig(text)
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

// ImageVersion is the version in the tag of an image of Kubernetes: v1.36.3 of registry.k8s.io/kube-apiserver:v1.36.3, and of
// ghcr.io/siderolabs/kubelet:v1.36.3-slim; "" if there is none.
func ImageVersion(image string) string {
	image, _, _ = strings.Cut(image, "@")
	version, _, _ := strings.Cut(image[strings.LastIndex(image, ":")+1:], "-")
	if !Older("v0.0.1", version) {
		return ""
	}
	return version
}

// Minor is that of a version: 36 of v1.36.3; 0 of what is none.
func Minor(version string) int {
	v, err := semver.ParseTolerant(version)
	if err != nil {
		return 0
	}
	return int(v.Minor)
}

// NextKubernetes is the version on the way from one Kubernetes to a later one: that itself, or if it is more than one minor away, the one of the next
// minor that a Talos brings.
func NextKubernetes(from, to string) string {
	minors := Minors(from, to)
	if len(minors) < 2 {
		return to
	}
	for _, line := range brought {
		if _, version, _ := strings.Cut(line, " "); strings.HasPrefix(version, minors[0]+".") {
			return version
		}
	}
	if strings.HasPrefix(DefaultKubernetes(), minors[0]+".") {
		return DefaultKubernetes()
	}
	return minors[0] + ".0"
}

// OldestFor is the Kubernetes with which a cluster can go to a Talos version: its own, or if that is too old, the first one on its way that the Talos
// runs. It is "" if its own is too new.
func OldestFor(talos, kubernetes string) string {
	newest := KubernetesOf(talos)
	for at := kubernetes; ; at = NextKubernetes(at, newest) {
		if CheckVersions(talos, at) == nil {
			return at
		}
		if !Older(at, newest) {
			return ""
		}
	}
}

// CheckWayBack refuses an older minor once an upgrade has started to move the API servers to a newer one.
func CheckWayBack(c fleet.Cluster, version string) error {
	if begun := c.KubernetesUpgrade.Version; Later(begun, version) {
		return fleet.Errorf(fleet.Refused, "%s is on its way to Kubernetes %s already, and cannot go back to an older minor", c.Name, begun).
			WithHint("go on: %s", fleet.Command("cluster kubernetes", c.Name))
	}
	return nil
}

// goAhead gives parts of Kubernetes the later version that an upgrade has come to. It comes after the patches of people: their images keep their
// names, whoever serves them.
func (in *Input) goAhead(d *documents) {
	later := func(part string, image *string) {
		if in.Ahead.Has(part) && ImageVersion(*image) == in.KubernetesVersion {
			*image = strings.Replace(*image, ":"+in.KubernetesVersion, ":"+in.Ahead.Version, 1)
		}
	}
	if doc := owned[*k8s.KubeAPIServerConfigV1Alpha1](d); doc != nil {
		later(fleet.APIServer, &doc.PodImage)
	}
	if doc := owned[*k8s.KubeControllerManagerConfigV1Alpha1](d); doc != nil {
		later(fleet.ControllerManager, &doc.PodImage)
	}
	if doc := owned[*k8s.KubeSchedulerConfigV1Alpha1](d); doc != nil {
		later(fleet.Scheduler, &doc.PodImage)
	}
	if doc := owned[*k8s.KubeProxyConfigV1Alpha1](d); doc != nil {
		later(fleet.Proxy, &doc.ProxyImage)
	}

	old := owned[*v1alpha1.Config](d)
	if old == nil || old.ClusterConfig == nil {
		return
	}
	c := old.ClusterConfig
	if c.APIServerConfig != nil {
		later(fleet.APIServer, &c.APIServerConfig.ContainerImage)
	}
	if c.ControllerManagerConfig != nil {
		later(fleet.ControllerManager, &c.ControllerManagerConfig.ContainerImage)
	}
	if c.SchedulerConfig != nil {
		later(fleet.Scheduler, &c.SchedulerConfig.ContainerImage)
	}
	if c.ProxyConfig != nil {
		later(fleet.Proxy, &c.ProxyConfig.ContainerImage)
	}
}
