package kube

import (
	"context"
	"encoding/json"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// DrainProgress groups the pods that remain on a node that is being drained.
type DrainProgress struct {
	Terminating  []DrainPod // already evicted
	LastReplicas []DrainPod // the only ready replica; evicted once another is ready
	Stuck        []DrainPod // cannot leave or stop now; see BlockReason
	Skipped      []DrainPod // stay until the node stops
}

// terminationSlack is how long a pod may outlast its grace period before it counts as stuck.
const terminationSlack = time.Minute

// UIDs returns the value of Stop.Drained for a drain that begins with this impact.
func (i Impact) UIDs() []types.UID {
	return append([]types.UID{}, lists.Map(i.Pods, func(p DrainPod) types.UID { return p.pod.UID })...)
}

// EvictPods evicts every pod of an assessment that may leave now. Few pods have a disruption budget, so it also holds back
// a controller's last ready replica until another is ready, unless evictLastReplica is set.
func (c *Cluster) EvictPods(ctx context.Context, impact Impact, now time.Time, evictLastReplica bool) (p DrainProgress, err error) {
	replicas := readyReplicas{}
	for _, pod := range impact.Pods {
		isLast := false
		if moves := pod.SkipReason == "" && !pod.Terminating; moves && !evictLastReplica && len(pod.budgets) == 0 {
			if isLast, err = c.isLastReadyReplica(ctx, pod, replicas); err != nil {
				return p, err
			}
		}

		switch {
		case pod.SkipReason != "":
			p.add(pod, &p.Skipped)
			continue
		case isLast:
			p.LastReplicas = append(p.LastReplicas, pod)
			continue
		case !pod.Terminating:
			if pod.BlockReason, err = c.Evict(ctx, pod); err != nil {
				return p, err
			}
			if pod.BlockReason == "" {
				delete(replicas[metav1.GetControllerOf(pod.pod).UID], pod.pod.UID)
			}
		case now.After(pod.Deadline.Add(terminationSlack)):
			pod.BlockReason = "it is stuck terminating"
		}
		p.add(pod, &p.Terminating)
	}

	if impact.IsDead { // no kubelet will confirm that a pod has stopped
		return DrainProgress{Skipped: impact.Pods}, nil
	}
	if len(p.Terminating)+len(p.LastReplicas)+len(p.Stuck) > 0 {
		return p, nil
	}
	return c.evictPinnedPods(ctx, p.Skipped)
}

// add appends a pod to a list of p, or to Stuck if it is blocked.
func (p *DrainProgress) add(pod DrainPod, list *[]DrainPod) {
	if pod.BlockReason != "" {
		list = &p.Stuck
	}
	*list = append(*list, pod)
}

func (c *Cluster) evictPinnedPods(ctx context.Context, staying []DrainPod) (p DrainProgress, err error) {
	for _, pod := range staying {
		if !pod.evictsLast {
			p.Skipped = append(p.Skipped, pod)
			continue
		}
		if pod.BlockReason, err = c.Evict(ctx, pod); err != nil {
			return p, err
		}
		p.add(pod, &p.Terminating)
	}
	return p, nil
}

// readyReplicas holds, by controller, the pods that are ready and not yet evicted. The set is empty if the controller wants only
// one replica.
type readyReplicas map[types.UID]map[types.UID]bool

// isLastReadyReplica reports whether the pod is the only ready one of several replicas.
func (c *Cluster) isLastReadyReplica(ctx context.Context, pod DrainPod, cache readyReplicas) (bool, error) {
	owner := metav1.GetControllerOf(pod.pod)
	ready, known := cache[owner.UID]
	if !known {
		var err error
		if ready, err = c.listReadyReplicas(ctx, pod.Namespace, *owner); err != nil {
			return false, err
		}
		cache[owner.UID] = ready
	}
	return len(ready) == 1 && ready[pod.pod.UID], nil
}

// listReadyReplicas returns the ready pods of a ReplicaSet or StatefulSet with at least two replicas, and nil for other owners.
func (c *Cluster) listReadyReplicas(ctx context.Context, namespace string, owner metav1.OwnerReference) (map[types.UID]bool, error) {
	plural := map[string]string{"ReplicaSet": "replicasets", "StatefulSet": "statefulsets"}[owner.Kind]
	if plural == "" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	// Use the REST client, to avoid linking the apps client for this one call.
	data, err := doRaw(ctx, c.core.RESTClient().Get().AbsPath("apis", owner.APIVersion, "namespaces", namespace, plural, owner.Name))
	if err != nil {
		return nil, c.wrapUnlessNotFound(ctx, err, "read "+owner.Kind+" "+namespace+"/"+owner.Name)
	}
	var controller struct {
		Spec struct {
			Replicas int                   `json:"Replicas"`
			Selector *metav1.LabelSelector `json:"Selector"`
		} `json:"Spec"`
	}
	if err := json.Unmarshal(data, &controller); err != nil || controller.Spec.Replicas < 2 {
		return nil, err
	}

	pods, err := c.core.Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(controller.Spec.Selector)})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list the pods of %s %s/%s", owner.Kind, namespace, owner.Name)
	}
	ready := map[types.UID]bool{}
	for _, p := range pods.Items {
		if isPodReady(&p) && p.DeletionTimestamp == nil {
			ready[p.UID] = true
		}
	}
	return ready, nil
}
