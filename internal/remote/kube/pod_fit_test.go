package kube

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func podRequesting(cpu string, changes ...func(*corev1.Pod)) *corev1.Pod {
	p := &corev1.Pod{Spec: corev1.PodSpec{Containers: make([]corev1.Container, 1)}}
	p.Spec.Containers[0].Resources.Requests = corev1.ResourceList{"cpu": resource.MustParse(cpu)}
	for _, change := range changes {
		change(p)
	}
	return p
}

func nodeWithCores(name string, cores float64, spec corev1.NodeSpec, pods ...*corev1.Pod) *loadedNode {
	n := &loadedNode{node: &corev1.Node{Spec: spec}, allocatable: resources{cores * 1000, cores * (2 << 30), 0, 110, 0}}
	n.node.Name, n.node.Labels = name, map[string]string{corev1.LabelHostname: name}
	n.node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	for _, p := range pods {
		n.add(p)
	}
	return n
}

func ofDaemonSet(p *corev1.Pod) {
	p.OwnerReferences = []metav1.OwnerReference{{Kind: "DaemonSet", Controller: new(true)}}
}

func TestPodsOfAFailedNodeNeedRoomElsewhere(t *testing.T) {
	open, cordoned := corev1.NodeSpec{}, corev1.NodeSpec{Unschedulable: true}
	tainted := corev1.NodeSpec{Taints: []corev1.Taint{{Key: controlPlaneLabel, Effect: corev1.TaintEffectNoSchedule}}}
	tolerant := func(p *corev1.Pod) { p.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}} }
	pinned := func(p *corev1.Pod) { p.Spec.NodeSelector = map[string]string{corev1.LabelHostname: "a"} }
	system := func(p *corev1.Pod) { p.Namespace = "kube-system" }
	for _, c := range []struct {
		name   string
		pod    *corev1.Pod
		others corev1.NodeSpec
		want   string
	}{
		{"fits exactly", podRequesting("3"), open, ""},
		{"fits only in the sum of two nodes", podRequesting("3001m"), open, "a"},
		{"DaemonSets do not move", podRequesting("5", ofDaemonSet), open, ""},
		{"pinned pods do not move", podRequesting("5", pinned), open, ""},
		{"cordoned nodes", podRequesting("1"), cordoned, "a"},
		{"tainted nodes", podRequesting("1"), tainted, "a"},
		{"tolerated taints", podRequesting("1", tolerant), tainted, ""},
		{"only system pods", podRequesting("1", system), tainted, ""},
		{"no requests", podRequesting("0"), tainted, ""},
	} {
		l := PodList{nodes: map[string]*loadedNode{
			"a": nodeWithCores("a", 8, open, c.pod),
			"b": nodeWithCores("b", 4, c.others, podRequesting("1", ofDaemonSet)),
			"c": nodeWithCores("c", 2, c.others),
		}}
		if got, _ := l.WorstFailure(); got != c.want {
			t.Errorf("%s: got node %q, want %q", c.name, got, c.want)
		}
	}
}

func TestNewNodesLoseRoomToDaemonSets(t *testing.T) {
	like := nodeWithCores("a", 4, corev1.NodeSpec{}, podRequesting("1", ofDaemonSet), podRequesting("3"))
	l := PodList{nodes: map[string]*loadedNode{"a": like}}
	for cpu, want := range map[string]int{"750m": 1, "1": 2, "2": 3, "4": 0} {
		d := demandOf(podRequesting(cpu))
		if got := l.NodesNeeded("a", []Demand{d, d, d, d}, 3); got != want {
			t.Errorf("4 pods of %s CPU need %d nodes, want %d", cpu, got, want)
		}
	}
}

func TestOnlyALastingLackOfResourcesCountsAsPending(t *testing.T) {
	for reasons, want := range map[string]bool{
		"1 Insufficient memory, 1 node(s) had untolerated taint(s).": true,
		"2 Too many pods.":                                                             true,
		"2 node(s) had untolerated taint(s).":                                          false,
		"pod has unbound immediate PersistentVolumeClaims.":                            false,
		"1 Insufficient cpu, 1 node(s) didn't match PersistentVolume's node affinity.": false,
		"2 node(s) didn't have free ports. preemption: 2 Insufficient cpu.":            false,
	} {
		now := metav1.Now()
		p := &corev1.Pod{Status: corev1.PodStatus{Conditions: []corev1.PodCondition{{
			Type: corev1.PodScheduled, Reason: corev1.PodReasonUnschedulable, LastTransitionTime: now,
			Message: "0/2 nodes are available: " + reasons,
		}}}}
		early, late := awaitsResources(p, now.Add(-time.Second)), awaitsResources(p, now.Add(time.Second))
		if early || late != want {
			t.Errorf("%s: %t at first and %t later, want false and %t", reasons, early, late, want)
		}
	}
}
