package kube

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// maxPatchAttempts limits how often a patch is tried when it conflicts with another writer.
const maxPatchAttempts = 5

// SetLabels sets these labels on a node and keeps all others. It writes only labels that differ. It refuses to change a label
// that Talos owns, because that value comes from the machine config.
func (c *Cluster) SetLabels(ctx context.Context, node string, labels map[string]string) error {
	if err := fleet.CheckLabels(labels); err != nil {
		return err
	}
	if len(labels) == 0 {
		return nil
	}
	return c.updateNode(ctx, node, "label", func(n *corev1.Node) (map[string]any, error) {
		differ, err := labelsToSet(n, labels)
		if len(differ) == 0 || err != nil {
			return nil, err
		}
		return map[string]any{"metadata": map[string]any{"labels": differ}}, nil
	})
}

// labelsToSet returns the labels that SetLabels must write.
func labelsToSet(n *corev1.Node, labels map[string]string) (map[string]string, error) {
	talos := talosOwnedKeys(n, ownedLabelsAnnotation)
	differ := map[string]string{}
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		v := labels[k]
		if have, exists := n.Labels[k]; exists && have == v {
			continue
		}
		if slices.Contains(talos, k) {
			return nil, fleet.Errorf(fleet.Refused, "label %s of node %s is set to %q by its Talos machine config, not %q", k, n.Name, n.Labels[k], v).
				WithHint("change machine.nodeLabels (KubeNodeConfig since Talos 1.14), or the rule")
		}
		differ[k] = v
	}
	return differ, nil
}

// SetTaints sets these taints on a node and keeps all others. A taint replaces an earlier one with the same key and effect. Like
// SetLabels, it refuses a key that Talos owns.
func (c *Cluster) SetTaints(ctx context.Context, node string, taints []fleet.Taint) error {
	for _, t := range taints {
		if err := t.Validate(); err != nil {
			return err
		}
	}
	if len(taints) == 0 {
		return nil
	}
	return c.updateNode(ctx, node, "taint", func(n *corev1.Node) (map[string]any, error) {
		next, err := taintsToSet(n, fleet.UniqueTaints(taints))
		if next == nil || err != nil {
			return nil, err
		}
		return map[string]any{
			"metadata": map[string]any{"resourceVersion": n.ResourceVersion}, // the list is replaced as a whole
			"spec":     map[string]any{"taints": next},
		}, nil
	})
}

// taintsToSet returns the node's complete new taint list, or nil if nothing changes.
func taintsToSet(n *corev1.Node, taints []fleet.Taint) ([]corev1.Taint, error) {
	talos := talosOwnedKeys(n, ownedTaintsAnnotation)
	next, changed := slices.Clone(n.Spec.Taints), false
	for _, t := range taints {
		want := corev1.Taint{Key: t.Key, Value: t.Value, Effect: corev1.TaintEffect(t.Effect)}
		i := slices.IndexFunc(next, func(o corev1.Taint) bool { return o.Key == want.Key && o.Effect == want.Effect })
		if i >= 0 && next[i].Value == want.Value {
			continue
		}
		if slices.Contains(talos, t.Key) {
			return nil, fleet.Errorf(fleet.Refused, "taint %s of node %s comes from its Talos machine config and cannot become %s", t.Key, n.Name, t).
				WithHint("change machine.nodeTaints (KubeNodeConfig since Talos 1.14), or the rule")
		}
		changed = true
		if i >= 0 {
			next[i] = want
			continue
		}
		next = append(next, want)
	}

	if !changed {
		return nil, nil
	}
	return next, nil
}

// Cordon marks a node unschedulable until it is uncordoned. If an operation or Talos held the cordon, it no longer does.
func (c *Cluster) Cordon(ctx context.Context, node string) error {
	return c.setUnschedulable(ctx, node, "cordon", true)
}

// Uncordon marks a node schedulable, regardless of who cordoned it.
func (c *Cluster) Uncordon(ctx context.Context, node string) error {
	return c.setUnschedulable(ctx, node, "uncordon", false)
}

// CordonFor cordons a node and records the operation as the holder, in one write. If the node was already cordoned by other
// means, it changes nothing and held is false.
func (c *Cluster) CordonFor(ctx context.Context, node, operationID string) (held bool, err error) {
	err = c.updateNode(ctx, node, "cordon", func(n *corev1.Node) (map[string]any, error) {
		held = !n.Spec.Unschedulable || n.Annotations[cordonedByAnnotation] != ""
		if !held || n.Annotations[cordonedByAnnotation] == operationID && n.Spec.Unschedulable {
			return nil, nil
		}
		return cordonPatch(n, true, operationID), nil
	})
	return held && err == nil, err
}

// UncordonFor uncordons a node if the operation holds its cordon.
func (c *Cluster) UncordonFor(ctx context.Context, node, operationID string) error {
	return c.updateNode(ctx, node, "uncordon", func(n *corev1.Node) (map[string]any, error) {
		if n.Annotations[cordonedByAnnotation] != operationID {
			return nil, nil
		}
		return cordonPatch(n, false, ""), nil
	})
}

func (c *Cluster) setUnschedulable(ctx context.Context, node, action string, unschedulable bool) error {
	return c.updateNode(ctx, node, action, func(n *corev1.Node) (map[string]any, error) {
		if n.Spec.Unschedulable == unschedulable && n.Annotations[cordonedByAnnotation] == "" && n.Annotations[cordonedAnnotation] == "" {
			return nil, nil
		}
		return cordonPatch(n, unschedulable, ""), nil
	})
}

// cordonPatch returns a patch that sets the cordon and its holder together. The patch fails if the node has changed since n was read.
// It removes the mark of an earlier cordon by Talos, which would uncordon the node after its next boot.
func cordonPatch(n *corev1.Node, unschedulable bool, holder string) map[string]any {
	var annotation any
	if holder != "" {
		annotation = holder
	}
	metadata := map[string]any{
		"resourceVersion": n.ResourceVersion,
		"annotations":     map[string]any{cordonedByAnnotation: annotation, cordonedAnnotation: nil},
	}
	if !unschedulable && excludingOperation(n.Labels) != "" { // it also returns to the load balancers
		metadata["labels"] = map[string]any{corev1.LabelNodeExcludeBalancers: nil}
	}
	return map[string]any{"metadata": metadata, "spec": map[string]any{"unschedulable": unschedulable}}
}

// updateNode reads a node and sends the merge patch that buildPatch returns, retrying on conflict. A nil patch means nothing to do.
func (c *Cluster) updateNode(ctx context.Context, name, action string, buildPatch func(*corev1.Node) (map[string]any, error)) error {
	var err error
	for range maxPatchAttempts {
		var n *corev1.Node
		if n, err = c.getNode(ctx, name); err != nil {
			return err
		}
		patch, buildErr := buildPatch(n)
		if patch == nil || buildErr != nil {
			return buildErr
		}
		if err = c.patchNode(ctx, name, action, patch); fleet.KindOf(err) != fleet.Conflict {
			return err
		}
	}
	return err
}

func (c *Cluster) patchNode(ctx context.Context, name, action string, patch map[string]any) error {
	data, err := json.Marshal(patch)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	_, err = c.core.Nodes().Patch(ctx, name, types.MergePatchType, data, metav1.PatchOptions{FieldManager: fieldManager})
	if err != nil {
		return c.wrapError(ctx, err, "%s node %s", action, name)
	}
	return nil
}

// talosOwnedKeys parses the JSON list of keys that Talos stores in an annotation.
func talosOwnedKeys(n *corev1.Node, annotation string) []string {
	var keys []string
	if json.Unmarshal([]byte(n.Annotations[annotation]), &keys) != nil {
		return nil
	}
	return keys
}
