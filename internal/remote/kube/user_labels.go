package kube

import (
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// nodeRolePrefix begins the labels that users set to mark a node's purpose. Only the control plane role is set by Talos.
const nodeRolePrefix = "node-role.kubernetes.io/"

// UserLabelsAndTaints returns the labels and taints that users set on the node. It leaves out those set by rules, Kubernetes,
// Talos or a provider.
func (n Node) UserLabelsAndTaints() (map[string]string, []fleet.Taint) {
	labels := n.NonRuleLabels()
	maps.DeleteFunc(labels, func(key, _ string) bool { return isSystemKey(key) })
	return labels, slices.DeleteFunc(slices.Clone(n.Taints), func(t fleet.Taint) bool { return isSystemKey(t.Key) || slices.Contains(n.fromRules.Taints, t) })
}

// MissingLabelsAndTaints returns the given labels and taints that the node does not have with any value.
func (n Node) MissingLabelsAndTaints(labels map[string]string, taints []fleet.Taint) (map[string]string, []fleet.Taint) {
	labels = maps.Clone(labels)
	maps.DeleteFunc(labels, func(key, _ string) bool {
		_, has := n.Labels[key]
		return has
	})
	return labels, slices.DeleteFunc(slices.Clone(taints), func(t fleet.Taint) bool {
		return slices.ContainsFunc(n.Taints, func(o fleet.Taint) bool { return o.Key == t.Key && o.Effect == t.Effect })
	})
}

// isSystemKey reports whether programs set this label or taint key from a machine's properties or state.
func isSystemKey(key string) bool {
	if key == controlPlaneLabel {
		return true
	}
	domain, _, hasDomain := strings.Cut(key, "/")
	if !hasDomain || strings.HasPrefix(key, nodeRolePrefix) || domain == "node-restriction.kubernetes.io" {
		return false
	}
	return slices.ContainsFunc([]string{"kubernetes.io", "k8s.io", "talos.dev", "hetzner.cloud"}, func(system string) bool {
		return domain == system || strings.HasSuffix(domain, "."+system)
	})
}
