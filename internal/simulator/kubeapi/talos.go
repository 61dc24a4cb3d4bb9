package kubeapi

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// runNodeApplyController simulates Talos' NodeApplyController (controllers/k8s/node_apply.go). It first acts up to 40 s after
// the kubelet has registered. Then it acts whenever the watched parts of the Node change, and retries while it is refused.
func (kl *kubelet) runNodeApplyController(ctx context.Context, isNewNode bool) {
	wait := kl.randomDuration(time.Second, 5*time.Second)
	if isNewNode {
		wait = kl.randomDuration(time.Second, 40*time.Second)
	}
	var applied *corev1.Node
	for kl.world.Sleep(ctx, wait) && !kl.isShuttingDown() {
		n, exists := getTyped[*corev1.Node](kl.cluster, nodes, "", kl.conf.Node)
		switch {
		case !exists || applied != nil && isSameNodeStatus(n, applied):
			wait = kl.leaseInterval()
		case !kl.canReachAPI():
			wait = time.Second
		default:
			applied, _ = kl.applyNodeConfig(false)
			wait = kl.leaseInterval()
		}
	}
}

// isSameNodeStatus compares the fields in Talos' NodeStatus resource, which do not include taints.
func isSameNodeStatus(a, b *corev1.Node) bool {
	return a == b || isNodeReady(a) == isNodeReady(b) && a.Spec.Unschedulable == b.Spec.Unschedulable &&
		maps.Equal(a.Labels, b.Labels) && maps.Equal(a.Annotations, b.Annotations)
}

// applyNodeConfig sends labels, annotations, taints and cordon in one request. A control plane has admin rights. A worker has
// only its kubelet's rights, so one change that NodeRestriction refuses blocks all the others.
func (kl *kubelet) applyNodeConfig(cordon bool) (*corev1.Node, error) {
	e, err := kl.update(nodes, "", kl.conf.Node, func(o object) error {
		if kl.isShuttingDown() && !cordon { // NodeShutdown came first
			return nil
		}
		n := o.(*corev1.Node)
		old := n.DeepCopy()
		kl.applyOwnedMetadata(n)
		applyCordon(n, cordon)
		if kl.conf.ControlPlane {
			return nil
		}
		return admitNodeWrite(kl.conf.Node, n, old)
	})
	if err != nil {
		return nil, err
	}
	return e.object.(*corev1.Node), nil
}

// applyOwnedMetadata sets the machine config's labels, annotations and taints, and removes those left by an earlier config.
func (kl *kubelet) applyOwnedMetadata(n *corev1.Node) {
	if n.Labels == nil {
		n.Labels = map[string]string{}
	}
	if n.Annotations == nil {
		n.Annotations = map[string]string{}
	}
	labels, taints := kl.desiredLabelsAndTaints()
	setOwnedKeys(n, annotationOwnedLabels, applyOwnedValues(n.Labels, labels, ownedKeys(n, annotationOwnedLabels)))
	setOwnedKeys(n, annotationOwnedAnnotations, applyOwnedValues(n.Annotations, kl.conf.Annotations, ownedKeys(n, annotationOwnedAnnotations)))
	setOwnedKeys(n, annotationOwnedTaints, applyOwnedTaints(n, taints, ownedKeys(n, annotationOwnedTaints)))
}

// applyOwnedValues updates labels or annotations and returns the keys that Talos now owns. Talos leaves a key alone if another writer
// has set it to a different value.
func applyOwnedValues(have, want map[string]string, owned []string) (nowOwned []string) {
	for _, key := range owned {
		delete(have, key)
	}
	for key, value := range want {
		if old, exists := have[key]; !exists || old == value {
			have[key] = value
			nowOwned = append(nowOwned, key)
		}
	}
	return nowOwned
}

// applyOwnedTaints is applyOwnedValues for taints. A key stays owned even if another writer has removed its taint.
func applyOwnedTaints(n *corev1.Node, want []corev1.Taint, owned []string) []string {
	for _, t := range want {
		i := slices.IndexFunc(n.Spec.Taints, hasTaintKey(t.Key))
		switch {
		case i < 0:
			n.Spec.Taints = append(n.Spec.Taints, t)
		case slices.Contains(owned, t.Key):
			n.Spec.Taints[i].Value, n.Spec.Taints[i].Effect = t.Value, t.Effect
		case n.Spec.Taints[i].Value != t.Value || n.Spec.Taints[i].Effect != t.Effect:
			continue
		}
		owned = append(owned, t.Key)
	}

	var next []string
	for _, key := range owned {
		if i := slices.IndexFunc(n.Spec.Taints, hasTaintKey(key)); i >= 0 && !slices.ContainsFunc(want, hasTaintKey(key)) {
			n.Spec.Taints = slices.Delete(n.Spec.Taints, i, i+1)
			continue
		}
		next = append(next, key)
	}
	return next
}

func hasTaintKey(key string) func(corev1.Taint) bool {
	return func(t corev1.Taint) bool { return t.Key == key }
}

// applyCordon sets or removes Talos' own cordon, and leaves any other cordon alone.
func applyCordon(n *corev1.Node, cordon bool) {
	_, byTalos := n.Annotations[annotationCordoned]
	switch {
	case cordon && !n.Spec.Unschedulable:
		n.Spec.Unschedulable = true
		n.Annotations[annotationCordoned] = "true"
	case !cordon && n.Spec.Unschedulable && byTalos:
		n.Spec.Unschedulable = false
		delete(n.Annotations, annotationCordoned)
	}
}

func (kl *kubelet) desiredLabelsAndTaints() (map[string]string, []corev1.Taint) {
	labels := maps.Clone(kl.conf.Labels)
	if labels == nil {
		labels = map[string]string{}
	}

	var taints []corev1.Taint
	if kl.conf.ControlPlane {
		labels[labelControlPlane] = ""
		if !kl.conf.Schedulable {
			taints = append(taints, corev1.Taint{Key: labelControlPlane, Effect: corev1.TaintEffectNoSchedule})
		}
	}

	for _, k := range slices.Sorted(maps.Keys(kl.conf.Taints)) {
		if k == labelControlPlane && kl.conf.ControlPlane {
			continue
		}
		value, effect, found := strings.Cut(kl.conf.Taints[k], ":")
		if !found { // Talos also accepts "Effect" alone
			value, effect = "", value
		}
		taints = append(taints, corev1.Taint{Key: k, Value: value, Effect: corev1.TaintEffect(effect)})
	}

	return labels, taints
}

// ownedKeys parses the JSON list in an annotation.
func ownedKeys(n *corev1.Node, annotation string) []string {
	var keys []string
	if json.Unmarshal([]byte(n.Annotations[annotation]), &keys) != nil {
		return nil
	}
	return keys
}

func setOwnedKeys(n *corev1.Node, annotation string, keys []string) {
	if len(keys) == 0 {
		delete(n.Annotations, annotation)
		return
	}
	slices.Sort(keys)
	n.Annotations[annotation] = string(mustMarshal(slices.Compact(keys)))
}
