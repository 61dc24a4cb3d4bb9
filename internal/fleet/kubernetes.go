package fleet

import (
	"fmt"
	"slices"
	"strings"
)

// Parts of Kubernetes with an image of their own in machine configs.
const (
	APIServer         = "kube-apiserver"
	ControllerManager = "kube-controller-manager"
	Scheduler         = "kube-scheduler"
	Proxy             = "kube-proxy"
	Kubelet           = "kubelet"
)

// KubernetesParts lists them in the order in which they are upgraded: none may be newer than an API server. Those before the kubelet are in the
// machine configs of control planes only.
func KubernetesParts() []string {
	return []string{APIServer, ControllerManager, Scheduler, Proxy, Kubelet}
}

// Ahead is how far an upgrade of Kubernetes has come with the parts of the control planes, while the kubelets have the version before. Zero: there is
// none. If Version equals the kubelets' version, the upgrade was abandoned and the control planes are being rolled back.
type Ahead struct {
	Version string   `json:"version,omitempty"`
	Parts   []string `json:"parts,omitempty"`
	// Dropped are the versions that were given up for Version, oldest first. Parts may still run them.
	Dropped []string `json:"dropped,omitempty"`
}

// Has says whether a part is to run the new version already.
func (a Ahead) Has(part string) bool { return slices.Contains(a.Parts, part) }

// Involves reports whether an API server may run a version because of this upgrade.
func (a Ahead) Involves(version string) bool {
	return a.Version == version || slices.Contains(a.Dropped, version)
}

// Toward is the upgrade with another target. Within a minor, the parts that were ahead follow at once. To another minor, they go one by one again:
// none may be newer than an API server.
func (a Ahead) Toward(version string) Ahead {
	if a.Version == version {
		return a
	}
	next := Ahead{Version: version}
	if a.Version != "" {
		next.Dropped = append(slices.Clone(a.Dropped), a.Version)
	}
	if sameMinor(a.Version, version) {
		next.Parts = slices.Clone(a.Parts)
	}
	return next
}

// WantedAhead is KubernetesAhead as far as it is still wanted. If the cluster is to stay at the version that it runs, no part is ahead any more.
func (c Cluster) WantedAhead() Ahead {
	a := c.KubernetesAhead
	if a.Version == "" || c.NextKubernetes() != c.KubernetesVersion {
		return a
	}
	a = a.Toward(c.KubernetesVersion)
	a.Parts = nil
	return a
}

// KubernetesProgress says for people what is left of an upgrade of Kubernetes, "" if nothing is.
func (c Cluster) KubernetesProgress(servers []Server) string {
	switch a := c.KubernetesAhead; {
	case a.Version == c.KubernetesVersion && len(a.Dropped) > 0:
		return "half-way back from " + a.Dropped[len(a.Dropped)-1]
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

// sameMinor reports whether two releases, as v1.37.0, are of one minor.
func sameMinor(a, b string) bool {
	x, y := strings.SplitN(a, ".", 3), strings.SplitN(b, ".", 3)
	return len(x) == 3 && len(y) == 3 && x[0] == y[0] && x[1] == y[1]
}
