package kubeapi

import (
	"fmt"
	"net/http"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// syncBudgets updates the status of every disruption budget.
func (c *cluster) syncBudgets() {
	for _, b := range listTyped[*policyv1.PodDisruptionBudget](c, budgets, "") {
		s := c.budgetStatus(b)
		updateTyped(c, budgets, b, func(b *policyv1.PodDisruptionBudget) { s.Conditions = b.Status.Conditions; b.Status = s })
	}
}

// budgetStatus follows the disruption controller: it expects the replicas of the pods' ReplicaSets, and counts other pods individually.
func (c *cluster) budgetStatus(b *policyv1.PodDisruptionBudget) policyv1.PodDisruptionBudgetStatus {
	s := policyv1.PodDisruptionBudgetStatus{ObservedGeneration: b.Generation}
	owners := map[string]bool{}
	for _, p := range c.podsInBudget(b) {
		if p.DeletionTimestamp == nil && isPodReady(p) {
			s.CurrentHealthy++
		}
		owner := metav1.GetControllerOf(p)
		if owner == nil || owner.Kind != "ReplicaSet" {
			s.ExpectedPods++
			continue
		}
		if rs, ok := getTyped[*appsv1.ReplicaSet](c, replicasets, p.Namespace, owner.Name); ok && !owners[owner.Name] && rs.Spec.Replicas != nil {
			s.ExpectedPods += *rs.Spec.Replicas
		}
		owners[owner.Name] = true
	}

	switch {
	case b.Spec.MaxUnavailable != nil:
		s.DesiredHealthy = max(s.ExpectedPods-scaledValue(b.Spec.MaxUnavailable, s.ExpectedPods), 0)
	case b.Spec.MinAvailable != nil:
		s.DesiredHealthy = scaledValue(b.Spec.MinAvailable, s.ExpectedPods)
	}

	s.DisruptionsAllowed = max(s.CurrentHealthy-s.DesiredHealthy, 0)
	if s.ExpectedPods == 0 {
		s.DisruptionsAllowed = 0
	}
	return s
}

func scaledValue(v *intstr.IntOrString, total int32) int32 {
	n, err := intstr.GetScaledValueFromIntOrPercent(v, int(total), true)
	if err != nil {
		return total
	}
	return int32(n)
}

func (c *cluster) podsInBudget(b *policyv1.PodDisruptionBudget) []*corev1.Pod {
	selector, err := metav1.LabelSelectorAsSelector(b.Spec.Selector)
	if err != nil {
		return nil
	}
	var all []*corev1.Pod
	for _, p := range listTyped[*corev1.Pod](c, pods, b.Namespace) {
		if selector.Matches(labels.Set(p.Labels)) && !isPodFinished(p) {
			all = append(all, p)
		}
	}
	return all
}

// serveEviction deletes a pod if its disruption budget allows it. Otherwise it responds with 429 and the budget as the cause.
func (s *apiServer) serveEviction(w http.ResponseWriter, q *request, data []byte) error {
	var eviction policyv1.Eviction
	if err := decodeJSON(data, &eviction); err != nil {
		return err
	}
	p, ok := getTyped[*corev1.Pod](s.cluster, pods, q.namespace, q.name)
	if !ok {
		return apierrors.NewNotFound(pods.groupResource(), q.name)
	}

	dryRun := q.isDryRun() || (eviction.DeleteOptions != nil && len(eviction.DeleteOptions.DryRun) > 0)
	// Evicting a finished or pending pod is not a disruption.
	if !isPodFinished(p) && p.Status.Phase != corev1.PodPending && p.DeletionTimestamp == nil {
		if err := s.consumeDisruption(p, dryRun); err != nil {
			return err
		}
	}

	if !dryRun {
		var grace *int64
		if eviction.DeleteOptions != nil {
			grace = eviction.DeleteOptions.GracePeriodSeconds
		}
		s.markDisruptionTarget(p)
		s.deleteGracefully(pods, p, grace)
	}
	writeJSON(w, http.StatusCreated, metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusSuccess, Code: http.StatusCreated})

	return nil
}

// consumeDisruption takes one disruption from the pod's budget.
func (s *apiServer) consumeDisruption(p *corev1.Pod, dryRun bool) error {
	var matching []*policyv1.PodDisruptionBudget
	for _, b := range listTyped[*policyv1.PodDisruptionBudget](s.cluster, budgets, p.Namespace) {
		if selector, err := metav1.LabelSelectorAsSelector(b.Spec.Selector); err == nil && selector.Matches(labels.Set(p.Labels)) {
			matching = append(matching, b)
		}
	}

	switch {
	case len(matching) == 0:
		return nil
	case len(matching) > 1: // a status without a reason, as the registry returns it
		return &apierrors.StatusError{ErrStatus: metav1.Status{
			Status: metav1.StatusFailure, Code: http.StatusInternalServerError,
			Message: "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.",
		}}
	case !isPodReady(p) && canEvictUnhealthy(matching[0]):
		return nil
	}

	_, err := s.update(budgets, p.Namespace, matching[0].Name, func(o object) error {
		b := o.(*policyv1.PodDisruptionBudget)
		if b.Status.ObservedGeneration < b.Generation {
			return budgetViolationError(fmt.Sprintf("The disruption budget %s is still being processed by the server.", b.Name))
		}
		if b.Status.DisruptionsAllowed <= 0 {
			return budgetViolationError(fmt.Sprintf("The disruption budget %s needs %d healthy pods and has %d currently", b.Name, b.Status.DesiredHealthy, b.Status.CurrentHealthy))
		}
		if !dryRun {
			b.Status.DisruptionsAllowed--
		}
		return nil
	})
	return err
}

// canEvictUnhealthy reports whether an unready pod can be evicted without using the budget.
func canEvictUnhealthy(b *policyv1.PodDisruptionBudget) bool {
	if p := b.Spec.UnhealthyPodEvictionPolicy; p != nil && *p == policyv1.AlwaysAllow {
		return true
	}
	return b.Status.CurrentHealthy >= b.Status.DesiredHealthy && b.Status.DesiredHealthy > 0
}

// budgetViolationError returns the 429 error on which drains retry (registry/core/pod/storage/eviction.go).
func budgetViolationError(cause string) error {
	err := apierrors.NewTooManyRequestsError("Cannot evict pod as it would violate the pod's disruption budget.")
	err.ErrStatus.Details = &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: policyv1.DisruptionBudgetCause, Message: cause}}}
	return err
}

// markDisruptionTarget marks a pod as evicted (recorded: EvictionByEvictionAPI just before its deletion).
func (s *apiServer) markDisruptionTarget(p *corev1.Pod) {
	updateTyped(s.cluster, pods, p, func(p *corev1.Pod) {
		p.Status.Conditions = append(p.Status.Conditions, corev1.PodCondition{
			Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue,
			Reason: "EvictionByEvictionAPI", Message: "Eviction API: evicting", LastTransitionTime: apiNow(),
		})
	})
}
