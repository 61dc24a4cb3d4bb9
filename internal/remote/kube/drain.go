package kube

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// DrainPod is a pod that must leave for its node to be empty. DaemonSet pods, static pods and finished pods do not count.
type DrainPod struct {
	Namespace, Name string
	Terminating     bool      // it is being deleted
	Deadline        time.Time // when a terminating pod must have stopped
	SkipReason      string    // why it is not evicted: nothing would recreate it elsewhere; "" to evict it
	BlockReason     string    // why Kubernetes rejects its eviction now; "" if it is allowed
	Budget          string    // the disruption budget that blocks it
	Permanent       bool      // it stays blocked until a person intervenes

	uid         types.UID
	owner       metav1.OwnerReference // the controller that would recreate it elsewhere
	hasNoBudget bool                  // it will be evicted, and no disruption budget covers it
}

// String returns "namespace/name".
func (p DrainPod) String() string { return p.Namespace + "/" + p.Name }

// PodsToEvict lists the pods that a drain of the node would have to evict, and predicts which are blocked. If dryRun is set, it
// also tries each eviction as a dry run, which changes nothing.
func (c *Cluster) PodsToEvict(ctx context.Context, node string, dryRun bool) ([]DrainPod, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	pods, err := c.listDrainablePods(ctx, node)
	if err != nil || len(pods) == 0 {
		return nil, err
	}

	budgets, err := c.policy.PodDisruptionBudgets("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list disruption budgets")
	}
	nodes, err := c.core.Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list nodes")
	}
	volumes, err := c.boundVolumes(ctx, pods)
	if err != nil {
		return nil, err
	}

	all := predictEvictions(node, pods, indexBudgets(budgets.Items), schedulableNodes(nodes.Items), volumes)
	if !dryRun {
		return all, nil
	}
	return all, c.dryRunEvictions(ctx, all)
}

// maxParallelDryRuns limits concurrent dry-run evictions. A full node has more than a hundred pods.
const maxParallelDryRuns = 16

// dryRunEvictions tries to evict, as a dry run, each pod that is not known to be blocked, and records any refusal.
func (c *Cluster) dryRunEvictions(ctx context.Context, pods []DrainPod) error {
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

func (c *Cluster) listDrainablePods(ctx context.Context, node string) ([]corev1.Pod, error) {
	l, err := c.core.Pods("").List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + node})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list the pods of node %s", node)
	}
	return slices.DeleteFunc(l.Items, func(p corev1.Pod) bool { return !needsEviction(&p) }), nil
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
		DeleteOptions: &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.uid}},
	}
	if dryRun {
		eviction.DeleteOptions.DryRun = []string{metav1.DryRunAll}
	}
	// Without MaxRetries(0), the client would wait for as long as a 429 response asks.
	err = c.core.RESTClient().Post().Namespace(pod.Namespace).Resource("pods").Name(pod.Name).SubResource("eviction").
		MaxRetries(0).Body(&eviction).Do(ctx).Error()

	status := apierrors.APIStatus(nil)
	switch {
	case err == nil || apierrors.IsNotFound(err) || apierrors.IsConflict(err): // another pod has its name by now
		return "", nil
	case apierrors.HasStatusCause(err, policyv1.DisruptionBudgetCause):
		return budgetRefusalMessage(err), nil
	case errors.As(err, &status) && strings.Contains(status.Status().Message, "more than one PodDisruptionBudget"):
		return multipleBudgetsReason, nil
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

// UnusedAttachedVolumes lists the volumes that are attached to a node but no longer used by its pods. If the node goes down with
// them, other nodes cannot attach them for a long time.
func (c *Cluster) UnusedAttachedVolumes(ctx context.Context, node string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	l, err := c.storage.VolumeAttachments().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list attached volumes")
	}
	var names []string
	for _, a := range l.Items {
		if a.Spec.NodeName == node && a.Spec.Source.PersistentVolumeName != nil {
			names = append(names, *a.Spec.Source.PersistentVolumeName)
		}
	}
	if len(names) == 0 {
		return nil, nil
	}

	pods, err := c.core.Pods("").List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + node})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list the pods of node %s", node)
	}
	volumes, err := c.boundVolumes(ctx, pods.Items)
	if err != nil {
		return nil, err
	}
	for _, volume := range volumes {
		names = slices.DeleteFunc(names, func(name string) bool { return name == volume.Name })
	}
	slices.Sort(names)
	return names, nil
}

// boundVolumes returns the persistent volumes of pods, keyed by "namespace/claim".
func (c *Cluster) boundVolumes(ctx context.Context, pods []corev1.Pod) (map[string]*corev1.PersistentVolume, error) {
	volumes := map[string]*corev1.PersistentVolume{}
	for _, p := range pods {
		for _, claim := range claimNames(&p) {
			key := p.Namespace + "/" + claim
			if _, known := volumes[key]; known {
				continue
			}
			pvc, err := c.core.PersistentVolumeClaims(p.Namespace).Get(ctx, claim, metav1.GetOptions{})
			var pv *corev1.PersistentVolume
			if err == nil && pvc.Spec.VolumeName != "" {
				pv, err = c.core.PersistentVolumes().Get(ctx, pvc.Spec.VolumeName, metav1.GetOptions{})
			}
			if err = c.wrapUnlessNotFound(ctx, err, "read the volume of claim "+key); err != nil {
				return nil, err
			}
			if pv != nil && pv.Name != "" {
				volumes[key] = pv
			}
		}
	}
	return volumes, nil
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

func claimNames(p *corev1.Pod) (all []string) {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			all = append(all, v.PersistentVolumeClaim.ClaimName)
		}
	}
	return all
}
