package kube

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Guest is a pod that a node would have to part with to be empty. Pods that belong to the node are none: those of daemon sets, static
// ones, and what has ended.
type Guest struct {
	Namespace, Name string
	Leaving         bool      // it is being deleted
	Until           time.Time // when it has to have stopped then
	Stays           string    // why it is left where it is: nothing would start it elsewhere. "": it is to leave
	Kept            string    // why Kubernetes does not let it leave now, "" if it does
	Budget          string    // the disruption budget that keeps it
	ForEver         bool      // that does not change until somebody changes something

	uid       types.UID
	owner     metav1.OwnerReference // that would start it elsewhere
	unguarded bool                  // it is to leave, and no disruption budget counts it
}

// String names the pod as kubectl does.
func (g Guest) String() string { return g.Namespace + "/" + g.Name }

// Guests lists the pods that a node would have to part with, and foresees which of them cannot leave. sure has the API asked as well
// whether it would let them go; nothing is changed by that.
func (c *Cluster) Guests(ctx context.Context, node string, sure bool) ([]Guest, error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	pods, err := c.podsOn(ctx, node)
	if err != nil || len(pods) == 0 {
		return nil, err
	}

	budgets, err := c.policy.PodDisruptionBudgets("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, c.explain(ctx, err, "list disruption budgets")
	}
	nodes, err := c.core.Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, c.explain(ctx, err, "list nodes")
	}
	bound, err := c.bindings(ctx, pods)
	if err != nil {
		return nil, err
	}

	all := foresee(node, pods, guardsOf(budgets.Items), openNodes(nodes.Items), bound)
	if !sure {
		return all, nil
	}
	return all, c.confirm(ctx, all)
}

// askedAtOnce is how many pods the API is asked about side by side: a full node has more than a hundred.
const askedAtOnce = 16

// confirm asks the API whether it would let those go that nothing seems to keep.
func (c *Cluster) confirm(ctx context.Context, all []Guest) error {
	problems, turns := make([]error, len(all)), make(chan struct{}, askedAtOnce)
	var asking sync.WaitGroup
	for i := range all {
		g := &all[i]
		if g.Leaving || g.Stays != "" || g.Kept != "" {
			continue
		}
		turns <- struct{}{}
		asking.Go(func() {
			defer func() { <-turns }()
			g.Kept, problems[i] = c.evict(ctx, *g, true)
		})
	}
	asking.Wait()
	return errors.Join(problems...)
}

// podsOn lists the pods of a node that are its guests.
func (c *Cluster) podsOn(ctx context.Context, node string) ([]corev1.Pod, error) {
	l, err := c.core.Pods("").List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + node})
	if err != nil {
		return nil, c.explain(ctx, err, "list the pods of node %s", node)
	}
	return slices.DeleteFunc(l.Items, func(p corev1.Pod) bool { return !isGuest(&p) }), nil
}

// isGuest says whether a pod has to leave a node that is emptied.
func isGuest(p *corev1.Pod) bool {
	owner := metav1.GetControllerOf(p)
	ended := p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
	return p.Annotations[corev1.MirrorPodAnnotationKey] == "" && !ended && (owner == nil || owner.Kind != "DaemonSet")
}

// Evict asks a pod to leave. kept is why it may not now: a disruption budget, as a rule. One that has gone meanwhile is no error.
func (c *Cluster) Evict(ctx context.Context, g Guest) (kept string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	return c.evict(ctx, g, false)
}

func (c *Cluster) evict(ctx context.Context, g Guest, dry bool) (kept string, err error) {
	eviction := policyv1.Eviction{
		ObjectMeta:    metav1.ObjectMeta{Namespace: g.Namespace, Name: g.Name},
		DeleteOptions: &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &g.uid}},
	}
	if dry {
		eviction.DeleteOptions.DryRun = []string{metav1.DryRunAll}
	}
	// Without MaxRetries the client itself waits for as long as a 429 asks for.
	err = c.core.RESTClient().Post().Namespace(g.Namespace).Resource("pods").Name(g.Name).SubResource("eviction").
		MaxRetries(0).Body(&eviction).Do(ctx).Error()

	status := apierrors.APIStatus(nil)
	switch {
	case err == nil || apierrors.IsNotFound(err) || apierrors.IsConflict(err): // another one has its name by now
		return "", nil
	case apierrors.HasStatusCause(err, policyv1.DisruptionBudgetCause):
		return budgetSays(err), nil
	case errors.As(err, &status) && strings.Contains(status.Status().Message, "more than one PodDisruptionBudget"):
		return twoBudgets, nil
	case apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause): // the pod is about to be deleted with it
		return "its namespace is being deleted", nil
	case dry && warmingUp(err): // what was foreseen stands
		return "", nil
	}
	return "", c.explain(ctx, err, "evict pod %s", g)
}

// budgetSays is the reason of a refusal, in the words of the API.
func budgetSays(err error) string {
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

// Attached lists the volumes that are attached to a node and that no pod there uses any more: a node that goes down with them keeps
// them from its pods' next nodes for a long time.
func (c *Cluster) Attached(ctx context.Context, node string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	l, err := c.storage.VolumeAttachments().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, c.explain(ctx, err, "list attached volumes")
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
		return nil, c.explain(ctx, err, "list the pods of node %s", node)
	}
	bound, err := c.bindings(ctx, pods.Items)
	if err != nil {
		return nil, err
	}
	for _, volume := range bound {
		names = slices.DeleteFunc(names, func(name string) bool { return name == volume.Name })
	}
	slices.Sort(names)
	return names, nil
}

// bindings are the persistent volumes of pods, by namespace and name of their claims.
func (c *Cluster) bindings(ctx context.Context, pods []corev1.Pod) (map[string]*corev1.PersistentVolume, error) {
	bound := map[string]*corev1.PersistentVolume{}
	for _, p := range pods {
		for _, claim := range claimsOf(&p) {
			key := p.Namespace + "/" + claim
			if _, known := bound[key]; known {
				continue
			}
			pvc, err := c.core.PersistentVolumeClaims(p.Namespace).Get(ctx, claim, metav1.GetOptions{})
			var pv *corev1.PersistentVolume
			if err == nil && pvc.Spec.VolumeName != "" {
				pv, err = c.core.PersistentVolumes().Get(ctx, pvc.Spec.VolumeName, metav1.GetOptions{})
			}
			if err = c.unlessGone(ctx, err, "read the volume of claim "+key); err != nil {
				return nil, err
			}
			if pv != nil && pv.Name != "" {
				bound[key] = pv
			}
		}
	}
	return bound, nil
}

// unlessGone explains an error, unless what was asked for is not there.
func (c *Cluster) unlessGone(ctx context.Context, err error, doing string) error {
	if err == nil {
		return nil
	}
	if err = c.explain(ctx, err, "%s", doing); fleet.KindOf(err) == fleet.NotFound {
		return nil
	}
	return err
}

func claimsOf(p *corev1.Pod) (all []string) {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			all = append(all, v.PersistentVolumeClaim.ClaimName)
		}
	}
	return all
}
