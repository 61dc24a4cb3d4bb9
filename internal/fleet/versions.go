package fleet

import "cmp"

// NextTalos is the Talos that an install puts on a server of the cluster: what is wanted, before all of its nodes run it.
func (c Cluster) NextTalos() string { return cmp.Or(c.WantedTalos, c.TalosVersion) }

// NextKubernetes is the Kubernetes that is wanted. Servers that are installed before the cluster has it join with what runs.
// Once API servers are at the next minor, that stays wanted: Kubernetes cannot go back.
func (c Cluster) NextKubernetes() string {
	next, begun := cmp.Or(c.WantedKubernetes, c.KubernetesVersion), c.KubernetesAhead.Version
	if begun != "" && !sameMinor(begun, c.KubernetesVersion) && !sameMinor(begun, next) {
		return begun
	}
	return next
}

// Form is the Talos version in whose form the cluster's machine configs and patches are written.
func (c Cluster) Form() string { return cmp.Or(c.ConfigForm, c.TalosVersion) }

// TalosOn is what the node of a server is known to run, and what it is to run where that is something else. Both are "" for a server
// that is no node.
func (c Cluster) TalosOn(s *Server) (runs, wanted string) {
	if !s.IsNode() {
		return "", ""
	}
	if runs = s.TalosVersion; runs != c.WantedTalos {
		wanted = c.WantedTalos
	}
	return runs, wanted
}

// Versions is a version for people, with the one that is wanted if there is another.
func Versions(runs, wanted string) string {
	switch {
	case wanted == "":
		return runs
	case runs == "":
		return wanted + " wanted"
	}
	return runs + ", " + wanted + " wanted"
}

// KubernetesVersions is Versions with the text of Cluster.KubernetesProgress.
func KubernetesVersions(runs, wanted, progress string) string {
	if progress == "" {
		return Versions(runs, wanted)
	}
	return Versions(runs, wanted) + " (" + progress + ")"
}
