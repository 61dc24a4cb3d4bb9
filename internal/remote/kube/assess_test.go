package kube

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const locationLabel = hetznerCSIDriver + "/location"

// scene is a cluster in which node a stops. a and b are in fsn1, and c is in nbg1.
type scene struct {
	nodes   []corev1.Node
	pods    []corev1.Pod
	budgets []policyv1.PodDisruptionBudget
	volumes volumeIndex
	stop    Stop
}

func newScene(fate Fate) *scene {
	s := &scene{volumes: volumeIndex{}, stop: Stop{Node: "a", Fate: fate}}
	for i, name := range []string{"a", "b", "c"} {
		labels := map[string]string{corev1.LabelHostname: name, locationLabel: []string{"fsn1", "fsn1", "nbg1"}[i]}
		s.nodes = append(s.nodes, corev1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels},
			Status: corev1.NodeStatus{
				Conditions:  []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
				Allocatable: corev1.ResourceList{"cpu": resource.MustParse("2"), "pods": resource.MustParse("110")},
			},
		})
	}
	return s
}

// pod adds a ready pod of the application "app". The result is valid until the next call.
func (s *scene) pod(name, node, ownerKind string, claims ...string) *corev1.Pod {
	p := corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: name, UID: types.UID(name), Labels: map[string]string{"app": "app"}},
		Spec:       corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{}}},
		Status:     corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
	}
	if ownerKind != "" {
		p.OwnerReferences = []metav1.OwnerReference{{Kind: ownerKind, Name: "app", Controller: new(true)}}
	}
	for _, claim := range claims {
		source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}
		p.Spec.Volumes = append(p.Spec.Volumes, corev1.Volume{VolumeSource: source})
	}
	s.pods = append(s.pods, p)
	return &s.pods[len(s.pods)-1]
}

func (s *scene) volume(claim, label, value string) string {
	in := corev1.NodeSelectorRequirement{Key: label, Operator: corev1.NodeSelectorOpIn, Values: []string{value}}
	pv := &corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{NodeAffinity: &corev1.VolumeNodeAffinity{
		Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{in}}}},
	}}}
	if label == locationLabel {
		pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: hetznerCSIDriver}
	}
	s.volumes.add("ns/"+claim, pv)
	return claim
}

func (s *scene) local(claim string) string { return s.volume(claim, corev1.LabelHostname, "a") }
func (s *scene) cloud(claim string) string { return s.volume(claim, locationLabel, "fsn1") }

func (s *scene) budget(healthy, desired, expected int32) {
	s.budgets = append(s.budgets, policyv1.PodDisruptionBudget{
		ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "pdb"},
		Spec:       policyv1.PodDisruptionBudgetSpec{Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": "app"}}},
		Status: policyv1.PodDisruptionBudgetStatus{
			CurrentHealthy: healthy, DesiredHealthy: desired, ExpectedPods: expected, DisruptionsAllowed: max(0, healthy-desired),
		},
	})
}

func (s *scene) assess() Impact { return s.snapshot().Assess(s.stop) }

func (s *scene) snapshot() *DrainSnapshot {
	snapshot := &DrainSnapshot{budgets: budgetIndex{}, volumes: s.volumes}
	snapshot.budgets.add(s.budgets)
	snapshot.addNodes(s.nodes)
	snapshot.addPods(s.pods)
	return snapshot
}

// podFate is the fields of a DrainPod that decide a drain.
type podFate struct{ stays, blocked, permanent, namesBudget, evictsLast, lacksRoom bool }

func TestAssessmentOfPods(t *testing.T) {
	pinned := func(s *scene) { s.pod("p", "a", "StatefulSet", s.local("data")) }
	for reason, tc := range map[string]struct {
		set  func(*scene)
		want podFate
	}{
		"a pod moves": {func(s *scene) { s.pod("p", "a", "ReplicaSet") }, podFate{}},
		"a pod that stops with its node counts against its budget": {
			func(s *scene) { pinned(s); s.budget(2, 2, 3) },
			podFate{stays: true, blocked: true, namesBudget: true, evictsLast: true},
		},
		"it is evicted last if the budget allows that": {
			func(s *scene) { pinned(s); s.budget(3, 2, 3) }, podFate{stays: true, namesBudget: true, evictsLast: true},
		},
		"pods that stop together count together": {
			func(s *scene) { s.pod("p", "a", ""); s.pod("q", "a", ""); s.budget(3, 2, 3) },
			podFate{stays: true, blocked: true, permanent: true, namesBudget: true},
		},
		"so does the pod of a DaemonSet": {
			func(s *scene) { s.pod("p", "a", "DaemonSet"); s.budget(2, 2, 3) },
			podFate{stays: true, blocked: true, namesBudget: true},
		},
		"a drain alone stops no pod": {
			func(s *scene) { pinned(s); s.budget(2, 2, 3); s.stop.Fate = KeepsRunning }, podFate{stays: true},
		},
		"in a cluster of one node, a budget is only named": {
			func(s *scene) { pinned(s); s.budget(1, 1, 1); s.nodes = s.nodes[:1] }, podFate{stays: true, namesBudget: true},
		},
		"pods on a dead node block nothing": {
			func(s *scene) {
				s.pod("p", "a", "ReplicaSet")
				s.budget(1, 1, 1)
				s.nodes[0].Status.Conditions[0].Status = corev1.ConditionUnknown
			}, podFate{},
		},
		"no cordon helps the only replica of a Deployment": {
			func(s *scene) { s.pod("p", "a", "ReplicaSet"); s.budget(1, 1, 1) },
			podFate{blocked: true, permanent: true, namesBudget: true},
		},
		"an operator may switch over": {
			func(s *scene) { s.pod("p", "a", "Cluster"); s.budget(1, 1, 1) }, podFate{blocked: true, namesBudget: true},
		},
		"a pod that came despite the cordon stays": {
			func(s *scene) { s.pod("p", "a", "ReplicaSet"); s.stop.Drained = []types.UID{"earlier"} }, podFate{stays: true},
		},
		"a pod without room is still evicted": {
			func(s *scene) {
				s.pod("p", "a", "ReplicaSet").Spec.Containers[0].Resources.Requests = corev1.ResourceList{"cpu": resource.MustParse("3")}
			}, podFate{lacksRoom: true},
		},
		"a server takes 16 volumes": {
			func(s *scene) {
				s.pod("p", "a", "StatefulSet", s.cloud("data"))
				for _, letter := range "0123456789abcdef" {
					s.pod("q"+string(letter), "b", "StatefulSet", s.cloud(string(letter)))
				}
			}, podFate{lacksRoom: true},
		},
		"replicas that avoid each other need a node each": {
			func(s *scene) {
				s.pod("p", "a", "ReplicaSet").Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{
					RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{
						{TopologyKey: corev1.LabelHostname, LabelSelector: &metav1.LabelSelector{}},
					},
				}}
				s.pod("q", "b", "ReplicaSet")
				s.pod("r", "c", "ReplicaSet")
			}, podFate{lacksRoom: true},
		},
	} {
		s := newScene(Restarts)
		tc.set(s)
		p := s.assess().Pods[0]
		got := podFate{p.SkipReason != "", p.BlockReason != "", p.Permanent, p.Budget != "", p.evictsLast, p.LacksRoom}
		if got != tc.want {
			t.Errorf("%s: got %+v, want %+v", reason, got, tc.want)
		}
	}
}

func TestAssessmentOfLosses(t *testing.T) {
	const claim, workload = "claim ns/data", "workload ns/app"
	lastInLocation := func(s *scene) { s.cloud("data"); s.stop.Gone = []string{"b"} }
	for reason, tc := range map[string]struct {
		set  func(*scene)
		want []string
	}{
		"a local volume and its pod":   {func(s *scene) { s.pod("p", "a", "StatefulSet", s.local("data")) }, []string{claim, workload}},
		"a reboot loses neither":       {func(s *scene) { s.pod("p", "a", "", s.local("data")); s.stop.Fate = Restarts }, nil},
		"a wipe loses only the volume": {func(s *scene) { s.pod("p", "a", "", s.local("data")); s.stop.Fate = LosesDisks }, []string{claim}},
		"the Node object may be gone":  {func(s *scene) { s.local("data"); s.nodes = s.nodes[1:] }, []string{claim}},
		"a Cloud volume moves":         {func(s *scene) { s.pod("p", "a", "StatefulSet", s.cloud("data")) }, nil},
		"it cannot leave its location": {lastInLocation, []string{claim}},
		"nor from a node that we took out of service": {
			func(s *scene) {
				lastInLocation(s)
				s.pod("p", "", "StatefulSet", "data")
				s.nodes[0].Spec.Taints = []corev1.Taint{outOfServiceTaint}
			}, []string{claim},
		},
		"a cordoned node is no help": {func(s *scene) { s.cloud("data"); s.nodes[1].Spec.Unschedulable = true }, []string{claim}},
		"nor is a tainted one": {
			func(s *scene) {
				s.cloud("data")
				s.nodes[1].Spec.Taints = []corev1.Taint{{Key: controlPlaneLabel, Effect: corev1.TaintEffectNoSchedule}}
			}, []string{claim},
		},
		"unless the pod runs there": {
			func(s *scene) { s.pod("p", "b", "StatefulSet", s.cloud("data")); s.nodes[1].Spec.Unschedulable = true }, nil,
		},
		"a successor in the location takes it": {func(s *scene) { lastInLocation(s); s.stop.Successors = map[string]bool{"a": true} }, nil},
		"one elsewhere does not": {
			func(s *scene) { lastInLocation(s); s.stop.Successors = map[string]bool{"a": false} }, []string{claim},
		},
		"no successor has the local volume": {
			func(s *scene) {
				s.pod("p", "a", "StatefulSet", s.local("data"))
				s.stop.Successors = map[string]bool{"a": true}
			},
			[]string{claim, workload},
		},
		"an ephemeral volume ends with its pod anyway": {
			func(s *scene) {
				s.local("p-scratch")
				source := corev1.VolumeSource{Ephemeral: &corev1.EphemeralVolumeSource{}}
				s.pod("p", "a", "ReplicaSet").Spec.Volumes = []corev1.Volume{{Name: "scratch", VolumeSource: source}}
			}, nil,
		},
	} {
		s := newScene(Leaves)
		tc.set(s)
		if got := s.assess().Losses(); !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %q, want %q", reason, got, tc.want)
		}
	}
}

func TestNodesThatLeaveTogetherShareTheRoom(t *testing.T) {
	s := newScene(Leaves)
	s.stop.Gone = []string{"a", "b"}
	for _, node := range s.stop.Gone {
		s.pod("on-"+node, node, "ReplicaSet").Spec.Containers[0].Resources.Requests = corev1.ResourceList{"cpu": resource.MustParse("2")}
	}
	if got := s.snapshot().AssessInTurn(s.stop, "a", "b"); got[0].Pods[0].LacksRoom || !got[1].Pods[0].LacksRoom {
		t.Errorf("got %+v", got)
	}
}
