package fleet

import (
	"fmt"
	"slices"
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

// HasComponent reports whether the component should already run Version.
func (u KubernetesUpgrade) HasComponent(component string) bool {
	return slices.Contains(u.Components, component)
}

// InvolvesVersion reports whether an API server may run a version because of this upgrade.
func (u KubernetesUpgrade) InvolvesVersion(version string) bool {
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
	if SameMinor(u.Version, version) {
		next.Components = slices.Clone(u.Components)
	}
	return next
}

// WantedKubernetesUpgrade returns c.KubernetesUpgrade, or its rollback if the cluster should stay at its current version.
func (c Cluster) WantedKubernetesUpgrade() KubernetesUpgrade {
	u := c.KubernetesUpgrade
	if u.Version == "" || c.NextKubernetes() != c.KubernetesVersion {
		return u
	}
	u = u.Retarget(c.KubernetesVersion)
	u.Components = nil
	return u
}

// KubernetesProgress describes an unfinished Kubernetes upgrade for display. It returns "" if there is none.
func (c Cluster) KubernetesProgress(servers []Server) string {
	switch u := c.KubernetesUpgrade; {
	case u.Version == c.KubernetesVersion && len(u.Abandoned) > 0:
		return "partially rolled back from " + u.Abandoned[len(u.Abandoned)-1]
	case u.Version != "":
		return "partially upgraded to " + u.Version
	}

	differing := 0
	for _, s := range servers {
		if s.IsNode() && s.KubernetesVersion != "" && s.KubernetesVersion != c.KubernetesVersion {
			differing++
		}
	}
	switch differing {
	case 0:
		return ""
	case 1:
		return "1 kubelet differs"
	}
	return fmt.Sprintf("%d kubelets differ", differing)
}

// Controllers returns the components without which no pod is replaced or placed.
func Controllers() []string { return []string{ControllerManager, Scheduler} }
