package kube

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Talos removes a label or taint that it owns once the machine config no longer has it. Kubernetes does not let a worker remove
// taints, or labels such as node-role.kubernetes.io/db, and Talos then sets nothing at all on the node. Talos also keeps owning
// a taint that another writer has removed. Source: talos controllers/k8s/node_apply.go.

// FilterTalosOwned returns the given labels and taints that Talos owns on the node, except where it has set a different value.
func (n Node) FilterTalosOwned(labels map[string]string, taints []fleet.Taint) (map[string]string, []fleet.Taint) {
	labels = maps.Clone(labels)
	maps.DeleteFunc(labels, func(key, value string) bool { return !slices.Contains(n.talosLabels, key) || n.Labels[key] != value })
	return labels, slices.DeleteFunc(slices.Clone(taints), func(t fleet.Taint) bool {
		other := slices.ContainsFunc(n.Taints, func(o fleet.Taint) bool { return o.Key == t.Key && o != t })
		return other || !slices.Contains(n.talosTaints, t.Key)
	})
}

// TakeOverFromTalos transfers the labels and taints that Node.FilterTalosOwned returns to the rules. Talos immediately reclaims
// any that its machine config still has.
func (c *Cluster) TakeOverFromTalos(ctx context.Context, node string, labels map[string]string, taints []fleet.Taint) error {
	return c.updateNode(ctx, node, "label", func(o *corev1.Node) (map[string]any, error) {
		n := convertNode(o)
		labels, taints := n.FilterTalosOwned(labels, taints)
		if len(labels)+len(taints) == 0 {
			return nil, nil
		}

		taken := ruleRecord{Labels: labels, Taints: taints}
		all := ruleRecord{Labels: map[string]string{}, Taints: fleet.UniqueTaints(slices.Concat(n.fromRules.Taints, taints))}
		maps.Copy(all.Labels, n.fromRules.Labels)
		maps.Copy(all.Labels, labels)
		annotations := map[string]any{
			rulesAnnotation:       all.annotationValue(),
			ownedLabelsAnnotation: ownedKeysValue(slices.DeleteFunc(n.talosLabels, taken.hasLabel)),
			ownedTaintsAnnotation: ownedKeysValue(slices.DeleteFunc(n.talosTaints, taken.hasTaint)),
		}
		return map[string]any{"metadata": map[string]any{"resourceVersion": o.ResourceVersion, "annotations": annotations}}, nil
	})
}

func (r ruleRecord) hasTaint(key string) bool {
	return slices.ContainsFunc(r.Taints, func(t fleet.Taint) bool { return t.Key == key })
}

// ownedKeysValue encodes keys as Talos does in its annotations, for a merge patch. No keys yield nil, which removes the annotation.
func ownedKeysValue(keys []string) any {
	if len(keys) == 0 {
		return nil
	}
	data, _ := json.Marshal(keys) // strings cannot fail
	return string(data)
}
