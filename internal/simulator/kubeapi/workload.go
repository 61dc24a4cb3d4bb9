package kubeapi

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
)

const labelTemplateHash = appsv1.DefaultDeploymentUniqueLabelKey

// templateHash identifies a pod template, like the hash in a ReplicaSet's name.
func templateHash(t corev1.PodTemplateSpec) string {
	h := fnv.New32a()
	h.Write(mustMarshal(t))
	return rand.SafeEncodeString(fmt.Sprint(h.Sum32()))
}

// syncDaemonSets keeps one pod of the current template on every eligible node.
func (c *cluster) syncDaemonSets() {
	for _, d := range listTyped[*appsv1.DaemonSet](c, daemonsets, "") {
		hash := templateHash(d.Spec.Template)
		t := *d.Spec.Template.DeepCopy()
		t.Labels = maps.Clone(t.Labels)
		if t.Labels == nil {
			t.Labels = map[string]string{}
		}
		t.Labels[appsv1.ControllerRevisionHashLabelKey] = hash
		t.Spec.Tolerations = append(t.Spec.Tolerations, daemonTolerations()...)
		c.syncDaemonSet(d, t, hash)
	}
}

func (c *cluster) syncDaemonSet(d *appsv1.DaemonSet, t corev1.PodTemplateSpec, hash string) {
	have := map[string]*corev1.Pod{}
	for _, p := range c.activePodsOf(d) {
		if p.Labels[appsv1.ControllerRevisionHashLabelKey] != hash || have[p.Spec.NodeName] != nil {
			c.deleteGracefully(pods, p, nil)
			continue
		}
		have[p.Spec.NodeName] = p
	}

	var s appsv1.DaemonSetStatus
	for _, n := range listTyped[*corev1.Node](c, nodes, "") {
		p := have[n.Name]
		if placementObstacle(&corev1.Pod{Spec: t.Spec}, n) != "" {
			if p != nil {
				c.deleteGracefully(pods, p, nil)
			}
			continue
		}
		s.DesiredNumberScheduled++
		if p == nil {
			c.createPod(d, t, n.Name)
			continue
		}
		s.CurrentNumberScheduled++
		s.UpdatedNumberScheduled++
		if isPodReady(p) {
			s.NumberReady++
			s.NumberAvailable++
		}
	}

	s.NumberUnavailable = s.DesiredNumberScheduled - s.NumberAvailable
	s.ObservedGeneration = d.Generation
	updateTyped(c, daemonsets, d, func(d *appsv1.DaemonSet) { d.Status = s })
}

// daemonTolerations returns the tolerations that the DaemonSet controller adds to every pod.
func daemonTolerations() []corev1.Toleration {
	return []corev1.Toleration{
		{Key: corev1.TaintNodeNotReady, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute},
		{Key: corev1.TaintNodeUnreachable, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute},
		{Key: corev1.TaintNodeNotReady, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule},
		{Key: corev1.TaintNodeUnreachable, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule},
		{Key: corev1.TaintNodeUnschedulable, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule},
	}
}

// syncDeployments keeps a ReplicaSet for each Deployment's current template, and deletes older ones at once.
func (c *cluster) syncDeployments() {
	for _, d := range listTyped[*appsv1.Deployment](c, deployments, "") {
		hash := templateHash(d.Spec.Template)
		var current *appsv1.ReplicaSet
		for _, rs := range listTyped[*appsv1.ReplicaSet](c, replicasets, d.Namespace) {
			switch {
			case !metav1.IsControlledBy(rs, d):
			case rs.Labels[labelTemplateHash] == hash:
				current = rs
			default:
				c.remove(replicasets, rs.Namespace, rs.Name)
			}
		}

		if current == nil {
			c.create(replicasets, newReplicaSet(d, hash))
			continue
		}
		updateTyped(c, replicasets, current, func(rs *appsv1.ReplicaSet) { rs.Spec.Replicas = d.Spec.Replicas })
		updateTyped(c, deployments, d, func(d *appsv1.Deployment) {
			s := current.Status
			d.Status = appsv1.DeploymentStatus{
				ObservedGeneration: d.Generation, Replicas: s.Replicas, UpdatedReplicas: s.Replicas,
				ReadyReplicas: s.ReadyReplicas, AvailableReplicas: s.AvailableReplicas, UnavailableReplicas: max(*d.Spec.Replicas-s.AvailableReplicas, 0),
			}
			available := appsv1.DeploymentCondition{Type: appsv1.DeploymentAvailable, Status: corev1.ConditionTrue}
			if d.Status.UnavailableReplicas > *d.Spec.Replicas/4 { // the default maxUnavailable
				available.Status = corev1.ConditionFalse
			}
			d.Status.Conditions = []appsv1.DeploymentCondition{available}
		})
	}
}

func newReplicaSet(d *appsv1.Deployment, hash string) *appsv1.ReplicaSet {
	t := *d.Spec.Template.DeepCopy()
	if t.Labels == nil {
		t.Labels = map[string]string{}
	}
	t.Labels[labelTemplateHash] = hash
	selector := d.Spec.Selector.DeepCopy()
	if selector == nil {
		selector = &metav1.LabelSelector{}
	}
	if selector.MatchLabels == nil {
		selector.MatchLabels = map[string]string{}
	}
	selector.MatchLabels[labelTemplateHash] = hash
	return &appsv1.ReplicaSet{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: d.Namespace, Name: d.Name + "-" + hash, Labels: maps.Clone(t.Labels),
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(d, deployments.groupVersionKind())},
		},
		Spec: appsv1.ReplicaSetSpec{Replicas: d.Spec.Replicas, Selector: selector, Template: t},
	}
}

// syncReplicaSets maintains the replica count. Finished and terminating pods are replaced at once.
func (c *cluster) syncReplicaSets() {
	for _, rs := range listTyped[*appsv1.ReplicaSet](c, replicasets, "") {
		want := 1
		if rs.Spec.Replicas != nil {
			want = int(*rs.Spec.Replicas)
		}
		owned := c.activePodsOf(rs)
		for i := len(owned); i < want; i++ {
			c.createPod(rs, rs.Spec.Template, "")
		}

		for len(owned) > want {
			i := slices.IndexFunc(owned, needsNode) // unscheduled pods go first
			if i < 0 {
				i = len(owned) - 1
			}
			c.deleteGracefully(pods, owned[i], nil)
			owned = slices.Delete(owned, i, i+1)
		}
		ready := int32(0)
		for _, p := range owned {
			if isPodReady(p) {
				ready++
			}
		}

		updateTyped(c, replicasets, rs, func(rs *appsv1.ReplicaSet) {
			rs.Status = appsv1.ReplicaSetStatus{
				ObservedGeneration: rs.Generation, Replicas: int32(len(owned)), FullyLabeledReplicas: int32(len(owned)),
				ReadyReplicas: ready, AvailableReplicas: ready,
			}
		})
	}
}
