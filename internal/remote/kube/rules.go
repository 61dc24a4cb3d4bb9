package kube

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// rulesAnnotation records which of a node's labels and taints come from rules. It is written in the same patch as they are, so
// nothing that others have set is ever removed.
const rulesAnnotation = "talos-manager/rules"

// ruleRecord holds the labels and taints that rules have put on a node.
type ruleRecord struct {
	Labels map[string]string `json:"labels,omitempty"`
	Taints []fleet.Taint     `json:"taints,omitempty"`
	// Disowned taints stay without a rule, and belong to the next rule that sets them. For labels, see labelsSetByUs.
	Disowned []fleet.Taint `json:"disowned,omitempty"`
}

// NonRuleLabels returns the node's labels that no rule has set.
func (n Node) NonRuleLabels() map[string]string {
	own := maps.Clone(n.Labels)
	maps.DeleteFunc(own, func(key, value string) bool { return n.fromRules.Labels[key] == value && n.fromRules.hasLabel(key) })
	return own
}

func (r ruleRecord) hasLabel(key string) bool {
	_, has := r.Labels[key]
	return has
}

// RulesApplied reports whether the node has these labels and taints from rules, and none left over from earlier rules.
func (n Node) RulesApplied(labels map[string]string, taints []fleet.Taint) bool {
	return n.rulesPatch(labels, taints) == nil
}

// ApplyRules sets the labels and taints that rules want on a node, and removes any that rules set earlier and no longer want. It
// leaves keys that Talos owns, because Talos would change them back. A value that was already set by others stays when its rule
// is deleted. The same write removes fleet.StartupTaint.
func (c *Cluster) ApplyRules(ctx context.Context, node string, labels map[string]string, taints []fleet.Taint) error {
	if err := fleet.CheckLabels(labels); err != nil {
		return err
	}
	return c.updateNode(ctx, node, "label", func(o *corev1.Node) (map[string]any, error) {
		patch := convertNode(o).rulesPatch(labels, taints)
		if patch == nil {
			return nil, nil
		}
		patch["metadata"].(map[string]any)["resourceVersion"] = o.ResourceVersion // the annotation and the taints are replaced as a whole
		return patch, nil
	})
}

// DisownExcept makes the labels and taints that rules once set the node's own, so that ApplyRules keeps them. The given
// ones still belong to their rules.
func (c *Cluster) DisownExcept(ctx context.Context, node string, labels map[string]string, taints []fleet.Taint) error {
	return c.updateNode(ctx, node, "label", func(o *corev1.Node) (map[string]any, error) {
		old, wanted := convertNode(o).fromRules, ruleRecord{Labels: labels}
		kept := ruleRecord{Labels: maps.Clone(old.Labels), Taints: slices.Clone(old.Taints)}
		maps.DeleteFunc(kept.Labels, func(key, _ string) bool { return !wanted.hasLabel(key) })
		hasNoRule := func(t fleet.Taint) bool { return !slices.Contains(taints, t) }
		kept.Taints = slices.DeleteFunc(kept.Taints, hasNoRule)
		kept.Disowned = lists.Union(old.Disowned, lists.Filter(old.Taints, hasNoRule))
		if kept.equal(old) {
			return nil, nil
		}
		annotations := map[string]any{rulesAnnotation: kept.annotationValue()}
		return map[string]any{"metadata": map[string]any{"annotations": annotations, "resourceVersion": o.ResourceVersion}}, nil
	})
}

// AfterRules returns all labels and taints that the node would have after ApplyRules.
func (n Node) AfterRules(labels map[string]string, taints []fleet.Taint) (map[string]string, []fleet.Taint) {
	record, all := ruleRecord{Labels: map[string]string{}}, map[string]string{}
	maps.Copy(all, n.Labels)
	for key, value := range n.labelChanges(labels, &record) {
		if value == nil {
			delete(all, key)
		} else {
			all[key] = labels[key]
		}
	}
	return all, n.nextTaints(taints, &record)
}

// rulesPatch returns the patch for ApplyRules, or nil if there is nothing to do.
func (n Node) rulesPatch(labels map[string]string, taints []fleet.Taint) map[string]any {
	record := ruleRecord{Labels: map[string]string{}}
	change := n.labelChanges(labels, &record)
	next := n.nextTaints(taints, &record)
	if len(change) == 0 && slices.Equal(next, n.Taints) && record.equal(n.fromRules) {
		return nil
	}
	metadata := map[string]any{"annotations": map[string]any{rulesAnnotation: record.annotationValue()}}
	if len(change) > 0 {
		metadata["labels"] = change
	}
	patch := map[string]any{"metadata": metadata}
	if !slices.Equal(next, n.Taints) {
		patch["spec"] = map[string]any{"taints": next}
	}
	return patch
}

// labelChanges returns the new values of labels, with nil for those to remove, and adds the labels that belong to rules to record.
func (n Node) labelChanges(labels map[string]string, record *ruleRecord) map[string]any {
	change := map[string]any{}
	for key, value := range labels {
		current, exists := n.Labels[key]
		if slices.Contains(n.talosLabels, key) {
			continue
		}
		if !exists || current != value {
			change[key] = value
		}
		if !exists || current != value || n.fromRules.hasLabel(key) || n.labelsSetByUs[key] {
			record.Labels[key] = value
		}
	}
	for key, value := range n.fromRules.Labels {
		if _, wanted := labels[key]; !wanted && n.Labels[key] == value && !slices.Contains(n.talosLabels, key) {
			change[key] = nil
		}
	}
	return change
}

// nextTaints returns the node's complete new taint list, and adds the taints that belong to rules to record.
func (n Node) nextTaints(taints []fleet.Taint, record *ruleRecord) []fleet.Taint {
	sameKeyAndEffect := func(t fleet.Taint) func(fleet.Taint) bool {
		return func(o fleet.Taint) bool { return o.Key == t.Key && o.Effect == t.Effect }
	}
	next := slices.DeleteFunc(slices.Clone(n.Taints), func(t fleet.Taint) bool {
		isOurs := t == fleet.StartupTaint || slices.Contains(n.fromRules.Taints, t)
		return isOurs && !slices.ContainsFunc(taints, sameKeyAndEffect(t)) && !slices.Contains(n.talosTaints, t.Key)
	})
	for _, t := range taints {
		if slices.Contains(n.talosTaints, t.Key) {
			continue
		}
		i := slices.IndexFunc(next, sameKeyAndEffect(t))
		isFromRule := slices.Contains(n.fromRules.Taints, t) || slices.Contains(n.fromRules.Disowned, t)
		switch {
		case i < 0:
			next = append(next, t)
		case next[i] == t && !isFromRule: // set by another writer
			continue
		default:
			next[i] = t
		}
		record.Taints = append(record.Taints, t)
	}
	record.Disowned = lists.Filter(n.fromRules.Disowned, func(t fleet.Taint) bool {
		return slices.Contains(next, t) && !slices.Contains(record.Taints, t)
	})
	return next
}

func (r ruleRecord) equal(other ruleRecord) bool {
	return maps.Equal(r.Labels, other.Labels) && slices.Equal(r.Taints, other.Taints) &&
		slices.Equal(r.Disowned, other.Disowned)
}

// annotationValue returns the record for a merge patch. An empty record yields nil, which removes the annotation.
func (r ruleRecord) annotationValue() any {
	if len(r.Labels)+len(r.Taints)+len(r.Disowned) == 0 {
		return nil
	}
	data, err := json.Marshal(r)
	if err != nil {
		return nil // cannot happen: it holds only strings
	}
	return string(data)
}

// labelsSetByUs returns the labels that this program wrote last, according to the node's managed fields. An older release kept
// no other record of the labels that rules had set.
func labelsSetByUs(n *corev1.Node) map[string]bool {
	all := map[string]bool{}
	for _, entry := range n.ManagedFields {
		var fields struct {
			Metadata struct {
				Labels map[string]any `json:"f:labels"`
			} `json:"f:metadata"`
		}
		if entry.Manager != fieldManager || entry.FieldsV1 == nil || json.Unmarshal(entry.FieldsV1.GetRawBytes(), &fields) != nil {
			continue
		}
		for field := range fields.Metadata.Labels {
			if key, ok := strings.CutPrefix(field, "f:"); ok {
				all[key] = true
			}
		}
	}
	return all
}
