package kube

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// DrainSnapshot holds the cluster state needed to predict the drain of any node. One snapshot serves all nodes, so they need no
// API calls of their own.
type DrainSnapshot struct {
	pods        map[string][]corev1.Pod // by node
	schedulable []*corev1.Node
	budgets     budgetIndex
	volumes     map[string]*corev1.PersistentVolume
}

// DrainSnapshot lists all pods, disruption budgets, nodes and volumes.
func (c *Cluster) DrainSnapshot(ctx context.Context) (*DrainSnapshot, error) {
	s := &DrainSnapshot{pods: map[string][]corev1.Pod{}, volumes: map[string]*corev1.PersistentVolume{}}
	err := eachPage(ctx, c.timeout, c.core.Pods(metav1.NamespaceAll).List, func(l *corev1.PodList) {
		for _, p := range l.Items {
			if p.Spec.NodeName != "" && needsEviction(&p) {
				s.pods[p.Spec.NodeName] = append(s.pods[p.Spec.NodeName], p)
			}
		}
	})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list the pods")
	}

	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	budgets, err := c.policy.PodDisruptionBudgets(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list disruption budgets")
	}
	nodes, err := c.core.Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list nodes")
	}
	volumes, err := c.core.PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list volumes")
	}
	s.budgets, s.schedulable = indexBudgets(budgets.Items), schedulableNodes(nodes.Items)
	for i := range volumes.Items {
		if claim := volumes.Items[i].Spec.ClaimRef; claim != nil {
			s.volumes[claim.Namespace+"/"+claim.Name] = &volumes.Items[i]
		}
	}
	return s, nil
}

// PodsToEvict predicts the drain of a node from the snapshot alone. Unlike a drain, it does not try any eviction.
func (s *DrainSnapshot) PodsToEvict(node string) []DrainPod {
	return predictEvictions(node, s.pods[node], s.budgets, s.schedulable, s.volumes)
}
