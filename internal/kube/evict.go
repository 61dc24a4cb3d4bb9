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
	all := readyReplicas{}
	for _, g := range pods {
		last := false
		if !evictLastReplica && g.unguarded {
			if last, err = c.isLastReadyReplica(ctx, g, all); err != nil {
				return p, err
			}
		}

		switch {
		case g.SkipReason != "":
			p.Skipped = append(p.Skipped, g)
			continue
		case last:
			p.LastReplicas = append(p.LastReplicas, g)
			continue
		case !g.Terminating:
			if g.BlockReason, err = c.Evict(ctx, g); err != nil {
				return p, err
			}
		case now.After(g.Deadline.Add(terminationSlack)):
			g.BlockReason = "it does not stop, though it was told to"
		}
		if g.BlockReason != "" {
			p.Stuck = append(p.Stuck, g)
			continue
		}
		p.Terminating = append(p.Terminating, g)
		delete(all[g.owner.UID], g.uid)
	}
	return p, nil
}

// readyReplicas holds, by controller, the pods that are ready and not yet evicted. The set is empty if the controller wants only
// one replica.
type readyReplicas map[types.UID]map[types.UID]bool

// isLastReadyReplica reports whether the pod is the only ready one of several replicas.
func (c *Cluster) isLastReadyReplica(ctx context.Context, g DrainPod, cache readyReplicas) (bool, error) {
	ready, known := cache[g.owner.UID]
	if !known {
		var err error
		if ready, err = c.listReadyReplicas(ctx, g.Namespace, g.owner); err != nil {
			return false, err
		}
		cache[g.owner.UID] = ready
	}
	return len(ready) == 1 && ready[g.uid], nil
}

// listReadyReplicas returns the ready pods of a ReplicaSet or StatefulSet with at least two replicas, and nil for other owners.
func (c *Cluster) listReadyReplicas(ctx context.Context, namespace string, owner metav1.OwnerReference) (map[types.UID]bool, error) {
	plural := map[string]string{"ReplicaSet": "replicasets", "StatefulSet": "statefulsets"}[owner.Kind]
	if plural == "" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	// Use the REST client, to avoid linking the apps client for this one call.
	data, err := c.core.RESTClient().Get().AbsPath("apis", owner.APIVersion, "namespaces", namespace, plural, owner.Name).DoRaw(ctx)
	if err != nil {
		return nil, c.wrapUnlessNotFound(ctx, err, "read "+owner.Kind+" "+namespace+"/"+owner.Name)
	}
	var of struct {
		Spec struct {
			Replicas int                   `json:"Replicas"`
			Selector *metav1.LabelSelector `json:"Selector"`
		} `json:"Spec"`
	}
	if err := json.Unmarshal(data, &of); err != nil || of.Spec.Replicas < 2 {
		return nil, err
	}

	pods, err := c.core.Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(of.Spec.Selector)})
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
