package kube

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/storage/ephemeral"
)

// DrainSnapshot holds the cluster state needed to assess the stop of any node, without further API calls.
// The zero value is an empty cluster.
type DrainSnapshot struct {
	nodes   []*snapshotNode
	byName  map[string]*snapshotNode
	budgets budgetIndex
	volumes volumeIndex
	users   map[string][]*corev1.Pod // by claim, with Pending pods
}

type snapshotNode struct {
	*corev1.Node
	isSchedulable bool
	pods          []*corev1.Pod // that have not terminated
	allocatable   resources
	requested     resources
}

// DrainSnapshot lists all pods, disruption budgets, nodes and volumes.
func (c *Cluster) DrainSnapshot(ctx context.Context) (*DrainSnapshot, error) {
	volumes := volumeIndex{}
	err := eachPage(ctx, c.timeout, c.core.PersistentVolumes().List, func(l *corev1.PersistentVolumeList) {
		for i := range l.Items {
			if claim := l.Items[i].Spec.ClaimRef; claim != nil {
				volumes.add(claim.Namespace+"/"+claim.Name, &l.Items[i])
			}
		}
	})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list volumes")
	}
	budgets, err := c.listBudgets(ctx)
	if err != nil {
		return nil, err
	}
	s := &DrainSnapshot{budgets: budgets, volumes: volumes}
	if err := s.loadNodes(ctx, c); err != nil {
		return nil, err
	}
	if err := eachPage(ctx, c.timeout, c.core.Pods("").List, func(l *corev1.PodList) { s.addPods(l.Items) }); err != nil {
		return nil, c.wrapError(ctx, err, "list the pods")
	}
	return s, nil
}

// NodeSnapshot is like DrainSnapshot, with only one node's pods and their volumes. That is enough to tell which pods can
// move, and which budgets are in the way. It is not enough to tell whether there is room, or which volumes are lost.
func (c *Cluster) NodeSnapshot(ctx context.Context, node string) (*DrainSnapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	pods, err := c.podsOn(ctx, node)
	if err != nil {
		return nil, err
	}
	budgets, err := c.listBudgets(ctx)
	if err != nil {
		return nil, err
	}
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return !needsEviction(&p) && budgets.matching(&p) == nil })
	if len(pods) == 0 {
		return &DrainSnapshot{}, nil
	}
	volumes, err := c.volumesOf(ctx, pods)
	if err != nil {
		return nil, err
	}
	s := &DrainSnapshot{budgets: budgets, volumes: volumes}
	if err := s.loadNodes(ctx, c); err != nil {
		return nil, err
	}
	s.addPods(pods)
	return s, nil
}

func (s *DrainSnapshot) loadNodes(ctx context.Context, c *Cluster) error {
	if err := eachPage(ctx, c.timeout, c.core.Nodes().List, func(l *corev1.NodeList) { s.addNodes(l.Items) }); err != nil {
		return c.wrapError(ctx, err, "list nodes")
	}
	return nil
}

func (s *DrainSnapshot) addNodes(nodes []corev1.Node) {
	if s.byName == nil {
		s.byName, s.users = map[string]*snapshotNode{}, map[string][]*corev1.Pod{}
	}
	for i := range nodes {
		n := &snapshotNode{Node: &nodes[i], allocatable: toResources(nodes[i].Status.Allocatable)}
		n.isSchedulable = !n.Spec.Unschedulable && readyStatus(n.Node) == corev1.ConditionTrue
		s.nodes, s.byName[n.Name] = append(s.nodes, n), n
	}
}

func (s *DrainSnapshot) addPods(pods []corev1.Pod) {
	for i := range pods {
		p := &pods[i]
		for _, v := range p.Spec.Volumes {
			if v.Ephemeral != nil { // its data ends with the pod anyway
				delete(s.volumes, p.Namespace+"/"+ephemeral.VolumeClaimName(p, &v))
			}
		}
		if hasTerminated(p) {
			continue
		}
		for _, claim := range claimsOf(p) {
			s.users[claim] = append(s.users[claim], p)
		}
		if n := s.byName[p.Spec.NodeName]; n != nil {
			n.pods, n.requested = append(n.pods, p), n.requested.plus(s.requestsOf(p))
		}
	}
}

// requestsOf returns what a pod takes of its node.
func (s *DrainSnapshot) requestsOf(p *corev1.Pod) resources {
	requests := podRequests(p)
	for _, claim := range claimsOf(p) {
		if v := s.volumes[claim]; v != nil && v.isCloudVolume() {
			requests.cloudVolumes++
		}
	}
	return requests
}

func (c *Cluster) podsOn(ctx context.Context, node string) ([]corev1.Pod, error) {
	l, err := c.core.Pods("").List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + node})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list the pods of node %s", node)
	}
	return l.Items, nil
}

// readyStatus is Unknown if the kubelet has stopped reporting.
func readyStatus(n *corev1.Node) corev1.ConditionStatus {
	for _, c := range n.Status.Conditions {
		if c.Type == corev1.NodeReady {
			return c.Status
		}
	}
	return corev1.ConditionUnknown
}
