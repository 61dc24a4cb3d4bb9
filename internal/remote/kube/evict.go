package kube

import (
	"context"
	"encoding/json"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// DrainProgress groups the pods that remain on a node that is being drained.
type DrainProgress struct {
	Terminating  []DrainPod // already evicted
	LastReplicas []DrainPod // the only ready replica; evicted once another is ready
	Stuck        []DrainPod // cannot leave now; see BlockReason
	Skipped      []DrainPod // nothing would recreate them elsewhere
}

// terminationSlack is how long a pod may outlast its grace period before it counts as stuck.
const terminationSlack = time.Minute

// EvictPods evicts every pod of a node that may leave now. Few pods have a disruption budget, so it also holds back a
// controller's last ready replica until another is ready, unless evictLastReplica is set.
func (c *Cluster) EvictPods(ctx context.Context, node string, now time.Time, evictLastReplica bool) (p DrainProgress, err error) {
	pods, err := c.PodsToEvict(ctx, node, false)
	if err != nil {
		return p, err
	}
	replicas := readyReplicas{}
	for _, pod := range pods {
		isLast := false
		if !evictLastReplica && pod.hasNoBudget {
			if isLast, err = c.isLastReadyReplica(ctx, pod, replicas); err != nil {
				return p, err
			}
		}

		switch {
		case pod.SkipReason != "":
			p.Skipped = append(p.Skipped, pod)
			continue
		case isLast:
			p.LastReplicas = append(p.LastReplicas, pod)
			continue
		case !pod.Terminating:
			if pod.BlockReason, err = c.Evict(ctx, pod); err != nil {
				return p, err
			}
		case now.After(pod.Deadline.Add(terminationSlack)):
			pod.BlockReason = "it is stuck terminating"
		}
		if pod.BlockReason != "" {
			p.Stuck = append(p.Stuck, pod)
			continue
		}
		p.Terminating = append(p.Terminating, pod)
		delete(replicas[pod.owner.UID], pod.uid)
	}
	return p, nil
}

// readyReplicas holds, by controller, the pods that are ready and not yet evicted. The set is empty if the controller wants only
// one replica.
type readyReplicas map[types.UID]map[types.UID]bool

// isLastReadyReplica reports whether the pod is the only ready one of several replicas.
func (c *Cluster) isLastReadyReplica(ctx context.Context, pod DrainPod, cache readyReplicas) (bool, error) {
	ready, known := cache[pod.owner.UID]
	if !known {
		var err error
		if ready, err = c.listReadyReplicas(ctx, pod.Namespace, pod.owner); err != nil {
			return false, err
		}
		cache[pod.owner.UID] = ready
	}
	return len(ready) == 1 && ready[pod.uid], nil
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
