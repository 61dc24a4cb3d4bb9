package kube

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Fate is what happens to a node after its drain.
type Fate int

// The fates, from the mildest.
const (
	KeepsRunning Fate = iota
	Restarts          // or is off for a while
	LosesDisks        // it is wiped, and comes back as the same node
	Leaves
)

// Stop describes the drain of a node, and what follows.
type Stop struct {
	Node string
	Fate Fate
	Gone []string // other nodes that leave in the same change
	// Successors has the nodes that a similar node replaces. The value is true if the location stays the same.
	Successors map[string]bool
	// Drained, if it is not nil, has the pods that the drain began with. Others have come despite the cordon.
	Drained []types.UID
}

// Impact is the effect of a Stop on workloads.
type Impact struct {
	Stop
	IsDead bool       // its kubelet has stopped reporting, so its pods are down already
	Pods   []DrainPod // sorted by name
	// The claims are sorted, and have the form "namespace/name".
	LostClaims     []string // their data is on the node's disks
	StrandedClaims []string // their data remains, but no other node can use it
}

// The values of DrainPod.SkipReason.
const (
	noControllerReason = "no controller would recreate it"
	pinnedReason       = "no other node can run it"
	returnedReason     = "it was started on the cordoned node"
	perNodeReason      = "it belongs to its node"
)

// Assess returns the effect of a stop. Every plan and step that stops or removes a node gets it here.
func (s *DrainSnapshot) Assess(stop Stop) Impact { return s.AssessInTurn(stop, stop.Node)[0] }

// AssessInTurn returns the effects of stopping nodes one after the other. The pods of each use up room for the next. If there
// are several, stop.Gone must have them all.
func (s *DrainSnapshot) AssessInTurn(stop Stop, nodes ...string) (all []Impact) {
	var targets []snapshotNode
	for _, stop.Node = range nodes {
		a := assessment{DrainSnapshot: s, node: s.node(stop.Node), Impact: Impact{Stop: stop}, targets: targets}
		all = append(all, a.assess())
		targets = a.targets
	}
	return all
}

func (a *assessment) assess() Impact {
	node, stop := a.node, a.Stop
	a.IsDead = readyStatus(node.Node) == corev1.ConditionUnknown
	if needsTargets := slices.ContainsFunc(node.pods, needsEviction) || stop.Fate == Leaves; needsTargets && a.targets == nil {
		a.findTargets()
	}
	for _, p := range node.pods {
		a.addPod(p)
	}
	a.checkBudgets()
	a.placePods()
	if stop.Fate >= LosesDisks {
		a.checkVolumes()
	}
	slices.SortFunc(a.Pods, func(a, b DrainPod) int { return strings.Compare(a.String(), b.String()) })
	return a.Impact
}

// node returns a node without labels if Kubernetes has none of that name. Volumes may still lie on its server.
func (s *DrainSnapshot) node(name string) *snapshotNode {
	if n := s.byName[name]; n != nil {
		return n
	}
	return &snapshotNode{Node: &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}}
}

type assessment struct {
	*DrainSnapshot
	Impact
	node    *snapshotNode
	targets []snapshotNode // the nodes that can take pods; copies, whose load grows
}

func (a *assessment) remains(node string) bool {
	return node != a.Node && !slices.Contains(a.Gone, node)
}

func (a *assessment) findTargets() {
	for _, n := range a.nodes {
		if n.isSchedulable && a.remains(n.Name) {
			a.targets = append(a.targets, *n)
		}
		if staysInLocation, isReplaced := a.Successors[n.Name]; isReplaced {
			a.targets = append(a.targets, n.successor(staysInLocation))
		}
	}
}

// successor returns an empty node like n, without the labels that name it or, if it moves, its location.
func (n *snapshotNode) successor(staysInLocation bool) snapshotNode {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Labels: maps.Clone(n.Labels)}, Spec: n.Spec}
	location := []string{hetznerCSIDriver + "/location", corev1.LabelTopologyRegion, corev1.LabelTopologyZone}
	maps.DeleteFunc(node.Labels, func(key, value string) bool {
		return value == n.Name || !staysInLocation && slices.Contains(location, key)
	})
	return snapshotNode{Node: node, allocatable: n.allocatable}
}

func (a *assessment) addPod(p *corev1.Pod) {
	pod := DrainPod{Namespace: p.Namespace, Name: p.Name, pod: p, budgets: a.budgets.matching(p)}
	switch {
	case !needsEviction(p):
		pod.SkipReason = perNodeReason
		pod.budgets = slices.DeleteFunc(pod.budgets, func(b *budget) bool { return !b.isCounting() })
	case p.DeletionTimestamp != nil:
		pod.Terminating, pod.Deadline = true, p.DeletionTimestamp.Time
	case metav1.GetControllerOf(p) == nil:
		pod.SkipReason = noControllerReason
	case !a.canRunElsewhere(p):
		pod.SkipReason = pinnedReason
	case a.isNew(p):
		pod.SkipReason = returnedReason
	case !a.IsDead:
		pod.predictEviction()
	}
	a.Pods = append(a.Pods, pod)
}

// isNew reports whether the pod has come despite the cordon. If it were evicted, so would its successor.
func (a *assessment) isNew(p *corev1.Pod) bool {
	return a.Drained != nil && !slices.Contains(a.Drained, p.UID)
}

func (a *assessment) canRunElsewhere(p *corev1.Pod) bool {
	needs := constraintsOf(p, a.volumes)
	return slices.ContainsFunc(a.targets, func(n snapshotNode) bool { return needs.allow(n.Node) })
}

// checkBudgets counts the pods that stop with the node against their budgets, all at once. No budget could hold in a
// cluster of one node, so there they are only named.
func (a *assessment) checkBudgets() {
	stopsHealthy := func(pod DrainPod) bool {
		isHealthy := isPodReady(pod.pod) && pod.pod.DeletionTimestamp == nil && !a.IsDead
		return pod.SkipReason != "" && isHealthy && a.Fate != KeepsRunning
	}
	stopping := map[*budget]int32{}
	for _, pod := range a.Pods {
		for _, b := range pod.budgets {
			if stopsHealthy(pod) {
				stopping[b]++
			}
		}
	}
	for i := range a.Pods {
		pod := &a.Pods[i]
		for _, b := range pod.budgets {
			if !stopsHealthy(*pod) || pod.BlockReason != "" {
				continue
			}
			if pod.Budget = b.Name; len(a.nodes) > 1 {
				pod.checkBudget(b, stopping[b])
				pod.evictsLast = pod.SkipReason == pinnedReason && len(pod.budgets) == 1 && !a.isNew(pod.pod)
			}
		}
	}
	a.Pods = slices.DeleteFunc(a.Pods, func(pod DrainPod) bool {
		return pod.SkipReason == perNodeReason && pod.BlockReason == ""
	})
}

// placePods puts the pods that move on the first node with room, the largest first.
func (a *assessment) placePods() {
	type move struct {
		*DrainPod
		requests resources
	}
	var moves []move
	for i := range a.Pods {
		if pod := &a.Pods[i]; pod.SkipReason == "" && !pod.Terminating {
			moves = append(moves, move{pod, a.requestsOf(pod.pod)})
		}
	}
	slices.SortStableFunc(moves, func(m, other move) int {
		return cmp.Compare(other.requests.share(a.node.allocatable), m.requests.share(a.node.allocatable))
	})

	for _, m := range moves {
		needs := constraintsOf(m.pod, a.volumes)
		i := slices.IndexFunc(a.targets, func(n snapshotNode) bool {
			hasRoom := n.requested.plus(m.requests).share(n.allocatable) <= 1
			return hasRoom && needs.allow(n.Node) && !avoidsAny(m.pod, n.pods)
		})
		if m.LacksRoom = i < 0; !m.LacksRoom {
			n := &a.targets[i]
			n.requested, n.pods = n.requested.plus(m.requests), append(slices.Clip(n.pods), m.pod)
		}
	}
}

func (a *assessment) checkVolumes() {
	for claim, v := range a.volumes {
		switch {
		case v.liesOn(a.node.Node):
			a.LostClaims = append(a.LostClaims, claim)
		case a.Fate == Leaves && a.strands(claim, v):
			a.StrandedClaims = append(a.StrandedClaims, claim)
		}
	}
	slices.Sort(a.LostClaims)
	slices.Sort(a.StrandedClaims)
}

// strands reports whether the node is the last that can use a volume.
func (a *assessment) strands(claim string, v *boundVolume) bool {
	if v.affinity == nil || v.Status.Phase == corev1.VolumeReleased || !v.isReachableFrom(a.node.Node) {
		return false
	}
	// Without a pod, assume one that tolerates no more than it must to run on this node.
	needs := constraints{volumes: []*boundVolume{v}}
	for _, t := range a.node.Spec.Taints {
		needs.tolerations = append(needs.tolerations, corev1.Toleration{Key: t.Key, Value: t.Value, Effect: t.Effect})
	}
	for _, p := range a.users[claim] {
		if p.Spec.NodeName != "" && a.remains(p.Spec.NodeName) {
			return false
		}
		needs = constraintsOf(p, a.volumes)
	}
	return needs.allow(a.node.Node) && !slices.ContainsFunc(a.targets, func(n snapshotNode) bool { return needs.allow(n.Node) })
}

// Claims returns the claims whose data is lost or stranded.
func (i Impact) Claims() []string { return slices.Concat(i.LostClaims, i.StrandedClaims) }

// Losses identifies what needs the user's consent. The entries are stored and compared, so their form must not change.
func Losses(claims, workloads []string) (all []string) {
	for _, claim := range claims {
		all = append(all, "claim "+claim)
	}
	for _, workload := range workloads {
		all = append(all, "workload "+workload)
	}
	return all
}

// Losses returns the Claims and the StoppedWorkloads in that form.
func (i Impact) Losses() []string { return Losses(i.Claims(), i.StoppedWorkloads()) }

// StoppedWorkloads returns the workloads that cannot run without the node, as "namespace/name".
func (i Impact) StoppedWorkloads() (all []string) {
	for _, pod := range i.Pods {
		neverReturns := pod.SkipReason == pinnedReason || pod.SkipReason == noControllerReason
		if neverReturns && i.Fate == Leaves && !i.IsDead {
			all = append(all, pod.Namespace+"/"+ownerName(pod.pod))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// ownerName returns a name that the pod's successors share.
func ownerName(p *corev1.Pod) string {
	owner := metav1.GetControllerOf(p)
	if owner == nil {
		return p.Name
	}
	return strings.TrimSuffix(owner.Name, "-"+p.Labels[appsv1.DefaultDeploymentUniqueLabelKey])
}
