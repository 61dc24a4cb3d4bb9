package kube

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"
)

// transientTaints mark a node as cordoned or not Ready. They may remain for some seconds after that has ended.
var transientTaints = []string{
	corev1.TaintNodeUnschedulable, corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable, corev1.TaintNodeOutOfService,
}

// constraints are what a pod requires of a node, whatever else runs there.
type constraints struct {
	affinity    nodeaffinity.RequiredNodeAffinity // with the node selector
	tolerations []corev1.Toleration
	volumes     []*boundVolume
}

// constraintsOf ignores the claims that volumes lacks.
func constraintsOf(p *corev1.Pod, volumes volumeIndex) constraints {
	c := constraints{affinity: nodeaffinity.GetRequiredNodeAffinity(p), tolerations: p.Spec.Tolerations}
	for _, claim := range claimsOf(p) {
		if v := volumes[claim]; v != nil {
			c.volumes = append(c.volumes, v)
		}
	}
	return c
}

// allow reports whether the node, once it is Ready and not cordoned, meets the constraints.
func (c constraints) allow(n *corev1.Node) bool {
	if matches, err := c.affinity.Match(n); !matches || err != nil {
		return false
	}
	const numericOperators = true // the API server rejects them if the cluster lacks that feature
	_, isRepelled := scheduling.FindMatchingUntoleratedTaint(
		klog.Logger{}, n.Spec.Taints, c.tolerations, isLastingTaint, numericOperators)
	return !isRepelled && !slices.ContainsFunc(c.volumes, func(v *boundVolume) bool { return !v.isReachableFrom(n) })
}

func isLastingTaint(t *corev1.Taint) bool {
	return t.Effect != corev1.TaintEffectPreferNoSchedule && !slices.Contains(transientTaints, t.Key)
}

// avoidsAny reports whether p must not share a node with one of the pods. It ignores anti-affinity by zone.
func avoidsAny(p *corev1.Pod, pods []*corev1.Pod) bool {
	if p.Spec.Affinity == nil || p.Spec.Affinity.PodAntiAffinity == nil {
		return false
	}
	for _, term := range p.Spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution {
		selector, err := metav1.LabelSelectorAsSelector(term.LabelSelector)
		isAvoided := func(other *corev1.Pod) bool {
			return other.Namespace == p.Namespace && selector.Matches(labels.Set(other.Labels))
		}
		if err == nil && term.TopologyKey == corev1.LabelHostname && slices.ContainsFunc(pods, isAvoided) {
			return true
		}
	}
	return false
}
