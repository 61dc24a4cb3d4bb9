package fleet

import "cmp"

// NextTalos returns the Talos version for new installs: the wanted version, even before all nodes run it.
func (c Cluster) NextTalos() string { return cmp.Or(c.WantedTalos, c.TalosVersion) }

// NextKubernetes returns the Kubernetes version that the cluster should reach. Until then, new nodes join with the running
// version. Once API servers run the next minor version, it remains the target, because Kubernetes cannot be downgraded.
func (c Cluster) NextKubernetes() string {
	next, begun := cmp.Or(c.WantedKubernetes, c.KubernetesVersion), c.KubernetesUpgrade.Version
	if begun != "" && !SameMinor(begun, c.KubernetesVersion) && !SameMinor(begun, next) {
		return begun
	}
	return next
}

// ConfigFormVersion returns the Talos version whose format the cluster's machine configs and patches use.
func (c Cluster) ConfigFormVersion() string { return cmp.Or(c.ConfigForm, c.TalosVersion) }

// NodeTalosVersions returns the Talos version that s runs, and the wanted version if that differs. Both are "" if s is not a node.
func (c Cluster) NodeTalosVersions(s *Server) (running, wanted string) {
	if !s.IsNode() {
		return "", ""
	}
	if running = s.TalosVersion; running != c.WantedTalos {
		wanted = c.WantedTalos
	}
	return running, wanted
}

// FormatVersions formats a running version and, unless it is empty, the wanted version.
func FormatVersions(running, wanted string) string {
	switch {
	case wanted == "":
		return running
	case running == "":
		return wanted + " requested"
	}
	return running + ", " + wanted + " requested"
}

// FormatKubernetesVersions is like FormatVersions, and appends the text of Cluster.KubernetesProgress.
func FormatKubernetesVersions(running, wanted, progress string) string {
	if progress == "" {
		return FormatVersions(running, wanted)
	}
	return FormatVersions(running, wanted) + " (" + progress + ")"
}

// NextIssuer returns the issuer of service account tokens after a change of the endpoint. It is "" if that must be the
// new endpoint, as before Talos 1.14.
func (c *Cluster) NextIssuer() string {
	issuer := cmp.Or(c.Issuer, c.Endpoint)
	if IsNewerMinor("v1.14.0", c.ConfigFormVersion()) || issuer == PendingEndpoint {
		return ""
	}
	return issuer
}
