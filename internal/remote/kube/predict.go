package kube

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
)

const multipleBudgetsReason = "it has more than one disruption budget, so Kubernetes cannot evict it"

// predictEvictions predicts whether each pod of node can be evicted, by the API server's rules
// (registry/core/pod/storage/eviction.go). This reveals a stuck drain before anything is cordoned. volumes is keyed by
// "namespace/claim".
func predictEvictions(node string, pods []corev1.Pod, budgets budgetIndex, schedulable []*corev1.Node, volumes map[string]*corev1.PersistentVolume) []DrainPod {
	var all []DrainPod
	for i := range pods {
		p := &pods[i]
		pod := DrainPod{Namespace: p.Namespace, Name: p.Name, Terminating: p.DeletionTimestamp != nil, uid: p.UID}
		owner := metav1.GetControllerOf(p)
		switch {
		case pod.Terminating:
			pod.Deadline = p.DeletionTimestamp.Time
		case owner == nil:
			pod.SkipReason = "no controller would recreate it"
		case !slices.ContainsFunc(schedulable, func(n *corev1.Node) bool { return n.Name != node && canSchedule(p, n, volumes) }):
			pod.SkipReason = "no other node can run it"
		default:
			matched := budgets.matching(p)
			pod.owner, pod.hasNoBudget = *owner, len(matched) == 0
			pod.BlockReason, pod.Budget, pod.Permanent = budgetBlockReason(p, matched)
		}
		all = append(all, pod)
	}
	slices.SortFunc(all, func(a, b DrainPod) int { return strings.Compare(a.String(), b.String()) })
	return all
}

// schedulableNodes returns the nodes that are Ready and not cordoned.
func schedulableNodes(all []corev1.Node) (schedulable []*corev1.Node) {
	for i := range all {
		if n := &all[i]; !n.Spec.Unschedulable && convertNode(n).Ready {
			schedulable = append(schedulable, n)
		}
	}
	return schedulable
}

// budgetIndex holds a cluster's disruption budgets by namespace.
type budgetIndex map[string][]budgetEntry

type budgetEntry struct {
	budget   *policyv1.PodDisruptionBudget
	selector labels.Selector
}

func indexBudgets(budgets []policyv1.PodDisruptionBudget) budgetIndex {
	all := budgetIndex{}
	for i := range budgets {
		b := &budgets[i]
		if selector, err := metav1.LabelSelectorAsSelector(b.Spec.Selector); err == nil {
			all[b.Namespace] = append(all[b.Namespace], budgetEntry{b, selector})
		}
	}
	return all
}

// matching returns the budgets that cover p.
func (idx budgetIndex) matching(p *corev1.Pod) (matched []*policyv1.PodDisruptionBudget) {
	for _, entry := range idx[p.Namespace] {
		if entry.selector.Matches(labels.Set(p.Labels)) {
			matched = append(matched, entry.budget)
		}
	}
	return matched
}

// budgetBlockReason returns why a disruption budget blocks the eviction of p now, or "". permanent is set if waiting will not help.
func budgetBlockReason(p *corev1.Pod, matched []*policyv1.PodDisruptionBudget) (reason, budget string, permanent bool) {
	if p.Status.Phase == corev1.PodPending || len(matched) == 0 {
		return "", "", false
	}
	if len(matched) > 1 {
		return multipleBudgetsReason, matched[0].Name, true
	}

	b, s := matched[0], matched[0].Status
	alwaysAllow := b.Spec.UnhealthyPodEvictionPolicy != nil && *b.Spec.UnhealthyPodEvictionPolicy == policyv1.AlwaysAllow
	switch {
	case !isPodReady(p) && (alwaysAllow || s.CurrentHealthy >= s.DesiredHealthy && s.DesiredHealthy > 0):
		return "", "", false
	case s.ObservedGeneration < b.Generation:
		return fmt.Sprintf("disruption budget %s has just been changed", b.Name), b.Name, false
	case s.DisruptionsAllowed > 0: // further pods leave in later waves
		return "", "", false
	}
	return fmt.Sprintf("disruption budget %s needs %d healthy pods and has %d", b.Name, s.DesiredHealthy, s.CurrentHealthy), b.Name, s.DesiredHealthy >= s.ExpectedPods
}

func isPodReady(p *corev1.Pod) bool {
	return slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue })
}

// transientTaints mark a node as cordoned or not Ready. They may remain for some seconds after that has ended.
var transientTaints = []string{corev1.TaintNodeUnschedulable, corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable}

// canSchedule reports whether the Ready node n could run p, by node selector, affinity, taints and volume location. It ignores
// free resources.
func canSchedule(p *corev1.Pod, n *corev1.Node, volumes map[string]*corev1.PersistentVolume) bool {
	if !labels.SelectorFromSet(p.Spec.NodeSelector).Matches(labels.Set(n.Labels)) {
		return false
	}
	if a := p.Spec.Affinity; a != nil && a.NodeAffinity != nil && !matchesNodeSelector(a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution, n) {
		return false
	}
	for _, t := range n.Spec.Taints {
		if t.Effect != corev1.TaintEffectPreferNoSchedule && !slices.Contains(transientTaints, t.Key) && !slices.ContainsFunc(p.Spec.Tolerations, func(tol corev1.Toleration) bool { return tolerates(tol, t) }) {
			return false
		}
	}
	for _, claim := range claimNames(p) {
		if v := volumes[p.Namespace+"/"+claim]; v != nil && v.Spec.NodeAffinity != nil && !matchesNodeSelector(v.Spec.NodeAffinity.Required, n) {
			return false
		}
	}
	return true
}

func tolerates(tol corev1.Toleration, t corev1.Taint) bool {
	if tol.Effect != "" && tol.Effect != t.Effect || tol.Key != "" && tol.Key != t.Key {
		return false
	}
	return tol.Operator == corev1.TolerationOpExists || tol.Key != "" && tol.Value == t.Value
}

// matchesNodeSelector reports whether any term of s matches n. A nil selector matches every node.
func matchesNodeSelector(s *corev1.NodeSelector, n *corev1.Node) bool {
	if s == nil {
		return true
	}
	return slices.ContainsFunc(s.NodeSelectorTerms, func(term corev1.NodeSelectorTerm) bool {
		return matchesRequirements(term.MatchExpressions, n.Labels) && matchesRequirements(term.MatchFields, map[string]string{"metadata.name": n.Name})
	})
}

var selectorOperators = map[corev1.NodeSelectorOperator]selection.Operator{
	corev1.NodeSelectorOpIn: selection.In, corev1.NodeSelectorOpNotIn: selection.NotIn, corev1.NodeSelectorOpExists: selection.Exists,
	corev1.NodeSelectorOpDoesNotExist: selection.DoesNotExist, corev1.NodeSelectorOpGt: selection.GreaterThan, corev1.NodeSelectorOpLt: selection.LessThan,
}

func matchesRequirements(wanted []corev1.NodeSelectorRequirement, have map[string]string) bool {
	return !slices.ContainsFunc(wanted, func(w corev1.NodeSelectorRequirement) bool {
		r, err := labels.NewRequirement(w.Key, selectorOperators[w.Operator], w.Values)
		return err != nil || !r.Matches(labels.Set(have))
	})
}
