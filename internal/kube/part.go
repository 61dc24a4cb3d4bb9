package kube

import (
	"context"
	"encoding/json"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Parting is how far a node is with parting from its guests.
type Parting struct {
	Going   []Guest // they were told to leave
	Last    []Guest // they leave when another one of their kind is ready: until then nobody else would answer
	Stuck   []Guest // they cannot leave now; Kept says why
	Staying []Guest // nothing would start them elsewhere
}

// overdue is how much longer a pod may take to stop than it was given.
const overdue = time.Minute

// Part asks the guests of a node to leave, as far as they may at this moment. A disruption budget guards few pods: of the others of one
// kind, the last that is ready waits for another one to be so. hasty ends that wait.
func (c *Cluster) Part(ctx context.Context, node string, now time.Time, hasty bool) (p Parting, err error) {
	guests, err := c.Guests(ctx, node, false)
	if err != nil {
		return p, err
	}
	all := kin{}
	for _, g := range guests {
		last := false
		if !hasty && g.unguarded {
			if last, err = c.isLast(ctx, g, all); err != nil {
				return p, err
			}
		}

		switch {
		case g.Stays != "":
			p.Staying = append(p.Staying, g)
			continue
		case last:
			p.Last = append(p.Last, g)
			continue
		case !g.Leaving:
			if g.Kept, err = c.Evict(ctx, g); err != nil {
				return p, err
			}
		case now.After(g.Until.Add(overdue)):
			g.Kept = "it does not stop, though it was told to"
		}
		if g.Kept != "" {
			p.Stuck = append(p.Stuck, g)
			continue
		}
		p.Going = append(p.Going, g)
		delete(all[g.owner.UID], g.uid)
	}
	return p, nil
}

// kin are, by controller, its pods that are ready and are not told to leave; none if it wants only one.
type kin map[types.UID]map[types.UID]bool

// isLast says whether a pod is the only one of several that answers.
func (c *Cluster) isLast(ctx context.Context, g Guest, all kin) (bool, error) {
	ready, known := all[g.owner.UID]
	if !known {
		var err error
		if ready, err = c.readyOf(ctx, g.Namespace, g.owner); err != nil {
			return false, err
		}
		all[g.owner.UID] = ready
	}
	return len(ready) == 1 && ready[g.uid], nil
}

// readyOf lists the pods of a controller that answer.
func (c *Cluster) readyOf(ctx context.Context, namespace string, owner metav1.OwnerReference) (map[types.UID]bool, error) {
	plural := map[string]string{"ReplicaSet": "replicasets", "StatefulSet": "statefulsets"}[owner.Kind]
	if plural == "" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	// Not with a client of these kinds: it would be the only use of it.
	data, err := c.core.RESTClient().Get().AbsPath("apis", owner.APIVersion, "namespaces", namespace, plural, owner.Name).DoRaw(ctx)
	if err != nil {
		return nil, c.unlessGone(ctx, err, "read "+owner.Kind+" "+namespace+"/"+owner.Name)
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
		return nil, c.explain(ctx, err, "list the pods of %s %s/%s", owner.Kind, namespace, owner.Name)
	}
	ready := map[types.UID]bool{}
	for _, p := range pods.Items {
		if podReady(&p) && p.DeletionTimestamp == nil {
			ready[p.UID] = true
		}
	}
	return ready, nil
}
