package kube

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

const multipleBudgetsReason = "it has more than one disruption budget, so Kubernetes cannot evict it"

// budgetIndex holds a cluster's disruption budgets by namespace.
type budgetIndex map[string][]*budget

type budget struct {
	*policyv1.PodDisruptionBudget
	selector labels.Selector
}

func (c *Cluster) listBudgets(ctx context.Context) (budgetIndex, error) {
	all := budgetIndex{}
	err := eachPage(ctx, c.timeout, c.policy.PodDisruptionBudgets("").List, func(l *policyv1.PodDisruptionBudgetList) {
		all.add(l.Items)
	})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list disruption budgets")
	}
	return all, nil
}

func (idx budgetIndex) add(budgets []policyv1.PodDisruptionBudget) {
	for i := range budgets {
		b := &budgets[i]
		if selector, err := metav1.LabelSelectorAsSelector(b.Spec.Selector); err == nil {
			idx[b.Namespace] = append(idx[b.Namespace], &budget{b, selector})
		}
	}
}

// matching returns the budgets that cover p.
func (idx budgetIndex) matching(p *corev1.Pod) (matched []*budget) {
	for _, b := range idx[p.Namespace] {
		if b.selector.Matches(labels.Set(p.Labels)) {
			matched = append(matched, b)
		}
	}
	return matched
}

// predictEviction records why Kubernetes would reject the eviction of a pod now. It follows the API server's rules
// (registry/core/pod/storage/eviction.go).
func (pod *DrainPod) predictEviction() {
	p := pod.pod
	if p.Status.Phase == corev1.PodPending || len(pod.budgets) == 0 {
		return
	}
	b := pod.budgets[0]
	if len(pod.budgets) > 1 {
		pod.BlockReason, pod.Budget, pod.Permanent = multipleBudgetsReason, b.Name, true
		return
	}

	policy, s := b.Spec.UnhealthyPodEvictionPolicy, b.Status
	alwaysAllows := policy != nil && *policy == policyv1.AlwaysAllow
	isMet := s.CurrentHealthy >= s.DesiredHealthy && s.DesiredHealthy > 0
	if isExempt := !isPodReady(p) && (alwaysAllows || isMet); !isExempt {
		pod.checkBudget(b, 1) // further pods leave in later waves
	}
}

// checkBudget blocks the pod unless a budget allows n disruptions now.
func (pod *DrainPod) checkBudget(b *budget, n int32) {
	switch s := b.Status; {
	case s.ObservedGeneration < b.Generation:
		pod.BlockReason, pod.Budget = fmt.Sprintf("disruption budget %s has just been changed", b.Name), b.Name
	case s.DisruptionsAllowed < n:
		pod.BlockReason = fmt.Sprintf("disruption budget %s needs %d healthy pods and has %d",
			b.Name, s.DesiredHealthy, s.CurrentHealthy)
		if n > 1 {
			pod.BlockReason += fmt.Sprintf(", %d of them on this node", n)
		}
		pod.Budget, pod.Permanent = b.Name, s.ExpectedPods-s.DesiredHealthy < n && !maySwitchOver(pod.pod)
	}
}

// maySwitchOver reports whether an operator may take the pod out of its budget once its node is cordoned, as those of
// CloudNativePG and Zalando do for a primary. The latter's pods belong to a StatefulSet.
func maySwitchOver(p *corev1.Pod) bool {
	owner := metav1.GetControllerOf(p)
	return owner != nil && !slices.Contains([]string{"ReplicaSet", "DaemonSet", "Job", "Node"}, owner.Kind)
}

// isCounting is false if Kubernetes cannot tell how many pods the budget expects, as for a share of a DaemonSet.
func (b *budget) isCounting() bool {
	c := meta.FindStatusCondition(b.Status.Conditions, policyv1.DisruptionAllowedCondition)
	return c == nil || c.Reason != policyv1.SyncFailedReason
}

func isPodReady(p *corev1.Pod) bool {
	return findPodCondition(p, corev1.PodReady).Status == corev1.ConditionTrue
}
