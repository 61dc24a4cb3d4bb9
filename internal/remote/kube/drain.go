package kube

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// DrainPod is a pod that must leave for its node to be empty. Finished pods do not count. DaemonSet pods and static pods
// count only while a budget is in their way.
type DrainPod struct {
	Namespace, Name string
	Terminating     bool      // it is being deleted
	Deadline        time.Time // when a terminating pod must have stopped
	SkipReason      string    // why it cannot move to another node; "" if it can
	BlockReason     string    // why it must not be evicted or stop now; "" if it may
	Budget          string    // the disruption budget that blocks it, or that its stop counts against
	Permanent       bool      // it stays blocked until a user intervenes
	LacksRoom       bool      // it is evicted, but its successor may stay Pending

	pod     *corev1.Pod
	budgets []*budget
	// evictsLast is set if the pod cannot move, but is still evicted, after all others. Only an eviction keeps two nodes
	// that stop together from using the same allowed disruption.
	evictsLast bool
}

// String returns "namespace/name".
func (p DrainPod) String() string { return p.Namespace + "/" + p.Name }

// AssessNode assesses a stop by a NodeSnapshot.
func (c *Cluster) AssessNode(ctx context.Context, stop Stop) (Impact, error) {
	s, err := c.NodeSnapshot(ctx, stop.Node)
	if err != nil {
		return Impact{}, err
	}
	return s.Assess(stop), nil
}

// maxParallelDryRuns limits concurrent dry-run evictions. A full node has more than a hundred pods.
const maxParallelDryRuns = 16

// TryEvictions tries to evict, as a dry run, each pod that is not known to be blocked, and records any refusal.
func (c *Cluster) TryEvictions(ctx context.Context, impact Impact) error {
	if impact.IsDead {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	pods := impact.Pods
	errs, slots := make([]error, len(pods)), make(chan struct{}, maxParallelDryRuns)
	var wg panics.WaitGroup
	for i := range pods {
		pod := &pods[i]
		if pod.Terminating || pod.SkipReason != "" || pod.BlockReason != "" {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			pod.BlockReason, errs[i] = c.evict(ctx, *pod, true)
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// needsEviction reports whether a pod must leave a node that is drained.
func needsEviction(p *corev1.Pod) bool {
	owner := metav1.GetControllerOf(p)
	return p.Annotations[corev1.MirrorPodAnnotationKey] == "" && !hasTerminated(p) && (owner == nil || owner.Kind != "DaemonSet")
}

// Evict requests the eviction of a pod. blockReason explains a refusal, usually by a disruption budget. A pod that is already
// gone is not an error.
func (c *Cluster) Evict(ctx context.Context, pod DrainPod) (blockReason string, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return c.evict(ctx, pod, false)
}

func (c *Cluster) evict(ctx context.Context, pod DrainPod, dryRun bool) (blockReason string, err error) {
	eviction := policyv1.Eviction{
		ObjectMeta:    metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name},
		DeleteOptions: &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.pod.UID}},
	}
	// Without MaxRetries(0), the client would wait for as long as a 429 response asks.
	request := c.core.RESTClient().Post().Namespace(pod.Namespace).Resource("pods").Name(pod.Name).SubResource("eviction").MaxRetries(0)
	if dryRun {
		eviction.DeleteOptions.DryRun = []string{metav1.DryRunAll}
		request.Param("dryRun", metav1.DryRunAll) // webhooks go only by this, and some restart the pod themselves
	}
	err = request.Body(&eviction).Do(ctx).Error()

	status := apierrors.APIStatus(nil)
	switch {
	case err == nil || apierrors.IsNotFound(err) || apierrors.IsConflict(err): // another pod has its name by now
		return "", nil
	case apierrors.HasStatusCause(err, policyv1.DisruptionBudgetCause):
		return budgetRefusalMessage(err), nil
	case errors.As(err, &status) && strings.Contains(status.Status().Message, "more than one PodDisruptionBudget"):
		return multipleBudgetsReason, nil
	case status != nil && strings.Contains(status.Status().Message, "denied the request"): // with any status code
		return fmt.Sprintf("%.300s", status.Status().Message), nil
	case apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause): // the pod is about to be deleted with it
		return "its namespace is being deleted", nil
	case dryRun && isWarmingUp(err): // keep the prediction
		return "", nil
	}
	return "", c.wrapError(ctx, err, "evict pod %s", pod)
}

// budgetRefusalMessage returns the API's own explanation of a rejected eviction.
func budgetRefusalMessage(err error) string {
	status := apierrors.APIStatus(nil)
	if errors.As(err, &status) && status.Status().Details != nil {
		for _, cause := range status.Status().Details.Causes {
			if text := strings.TrimSuffix(strings.TrimPrefix(cause.Message, "The "), "."); text != "" {
				return text
			}
		}
	}
	return "its disruption budget does not allow it"
}

// wrapUnlessNotFound is like wrapError, but returns nil for NotFound.
func (c *Cluster) wrapUnlessNotFound(ctx context.Context, err error, action string) error {
	if err == nil {
		return nil
	}
	if err = c.wrapError(ctx, err, "%s", action); fleet.KindOf(err) == fleet.NotFound {
		return nil
	}
	return err
}
