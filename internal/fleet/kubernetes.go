package fleet

import (
	"fmt"
	"slices"
	"strings"
)

// Kubernetes components that have their own image in machine configs.
const (
	APIServer         = "kube-apiserver"
	ControllerManager = "kube-controller-manager"
	Scheduler         = "kube-scheduler"
	Proxy             = "kube-proxy"
	Kubelet           = "kubelet"
)

// KubernetesComponents returns the components in upgrade order: none may be newer than an API server. All but the kubelet appear
// only in the machine configs of control planes.
func KubernetesComponents() []string {
	return []string{APIServer, ControllerManager, Scheduler, Proxy, Kubelet}
}

// KubernetesUpgrade is the progress of an upgrade through the control plane components, while the kubelets still run the
// previous version. The zero value means no upgrade. If Version equals the kubelets' version, the upgrade was abandoned and the
// control planes are being rolled back.
type KubernetesUpgrade struct {
	Version    string   `json:"version,omitempty"`
	Components []string `json:"parts,omitempty"`
	// Abandoned lists the earlier targets that Version replaced, oldest first. Components may still run them.
	Abandoned []string `json:"dropped,omitempty"`
}

// Has reports whether the component should already run Version.
func (u KubernetesUpgrade) Has(component string) bool {
	return slices.Contains(u.Components, component)
}

// Involves reports whether an API server may run a version because of this upgrade.
func (u KubernetesUpgrade) Involves(version string) bool {
	return u.Version == version || slices.Contains(u.Abandoned, version)
}

// Retarget returns the upgrade with a new target version. Within a minor release, the upgraded components follow at once. For
// another minor release they go one by one again, because none may be newer than an API server.
func (u KubernetesUpgrade) Retarget(version string) KubernetesUpgrade {
	if u.Version == version {
		return u
	}
	next := KubernetesUpgrade{Version: version}
	if u.Version != "" {
		next.Abandoned = append(slices.Clone(u.Abandoned), u.Version)
	}
	if sameMinor(u.Version, version) {
		next.Components = slices.Clone(u.Components)
	}
	return next
}

// WantedKubernetesUpgrade returns c.KubernetesUpgrade, or its rollback if the cluster should stay at its current version.
func (c Cluster) WantedKubernetesUpgrade() KubernetesUpgrade {
	a := c.KubernetesUpgrade
	if a.Version == "" || c.NextKubernetes() != c.KubernetesVersion {
		return a
	}
	a = a.Retarget(c.KubernetesVersion)
	a.Components = nil
	return a
}

// KubernetesProgress describes an unfinished Kubernetes upgrade for display. It returns "" if there is none.
func (c Cluster) KubernetesProgress(servers []Server) string {
	switch a := c.KubernetesUpgrade; {
	case a.Version == c.KubernetesVersion && len(a.Abandoned) > 0:
		return "half-way back from " + a.Abandoned[len(a.Abandoned)-1]
	case a.Version != "":
		return "half-way to " + a.Version
	}

	others := 0
	for _, s := range servers {
		if s.IsNode() && s.KubernetesVersion != "" && s.KubernetesVersion != c.KubernetesVersion {
			others++
		}
	}
	switch others {
	case 0:
		return ""
	case 1:
		return "1 kubelet differs"
	}
	return fmt.Sprintf("%d kubelets differ", others)
}

// sameMinor reports whether two versions, such as v1.37.0, belong to the same minor release.
func sameMinor(a, b string) bool {
	x, y := strings.SplitN(a, ".", 3), strings.SplitN(b, ".", 3)
	return len(x) == 3 && len(y) == 3 && x[0] == y[0] && x[1] == y[1]
}
