package kube

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// maxFailuresTried limits the nodes whose failure is simulated. One is too few: the largest may be idle, or one of many.
const maxFailuresTried = 10

// resources uses floats so that sums of absurd requests cannot overflow.
type resources struct{ milliCPU, memory, disk, pods, cloudVolumes float64 }

func toResources(l corev1.ResourceList) resources {
	return resources{
		float64(l.Cpu().MilliValue()), float64(l.Memory().Value()),
		float64(l.StorageEphemeral().Value()), float64(l.Pods().Value()), 0,
	}
}

func (r resources) plus(o resources) resources {
	return resources{
		r.milliCPU + o.milliCPU, r.memory + o.memory, r.disk + o.disk, r.pods + o.pods, r.cloudVolumes + o.cloudVolumes,
	}
}

// share returns the largest fraction of any resource of limit that r takes.
func (r resources) share(limit resources) float64 {
	return max(r.milliCPU/max(limit.milliCPU, 1), r.memory/max(limit.memory, 1),
		r.disk/max(limit.disk, 1), r.pods/max(limit.pods, 1), r.cloudVolumes/maxCloudVolumes)
}

// Demand is what a pod needs from a node.
type Demand struct {
	Namespace, Name string
	Shortage        string // of a Pending pod, such as "Insufficient cpu"
	requests        resources
	constraints     constraints
}

// Size returns the pod's requests as text.
func (d Demand) Size() string {
	return fmt.Sprintf("%g CPU and %s of memory", d.requests.milliCPU/1000, fleet.FormatBinaryBytes(int64(d.requests.memory)))
}

// CompareSize orders pods by their requests.
func (d Demand) CompareSize(o Demand) int {
	return cmp.Or(cmp.Compare(d.requests.milliCPU, o.requests.milliCPU), cmp.Compare(d.requests.memory, o.requests.memory))
}

func (d Demand) fits(n loadedNode) bool {
	return n.requested.plus(d.requests).share(n.allocatable) <= 1 && d.constraints.allow(n.node)
}

// place adds the pod to the first node that fits it, and reports whether there is one.
func (d Demand) place(nodes []loadedNode) bool {
	i := slices.IndexFunc(nodes, d.fits)
	if i >= 0 {
		nodes[i].requested = nodes[i].requested.plus(d.requests)
	}
	return i >= 0
}

// isWorkload is false for the pods of a new cluster, which are in kube-system or request nothing.
func (d Demand) isWorkload() bool {
	return d.Namespace != metav1.NamespaceSystem && d.requests != resources{pods: 1}
}

// twin returns a new node of the same kind, with the same DaemonSets.
func (n *loadedNode) twin() loadedNode {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Labels: maps.Clone(n.node.Labels)}, Spec: n.node.Spec}
	delete(node.Labels, corev1.LabelHostname)
	return loadedNode{node: node, allocatable: n.allocatable, requested: n.fixed}
}

// WorstFailure returns the largest node whose pods would not all fit on the other nodes, and the pods left over.
// It ignores pods that are pinned to their node, because no capacity helps them.
func (l *PodList) WorstFailure() (node string, left []Demand) {
	var nodes []loadedNode
	for _, n := range l.nodes {
		if !n.node.Spec.Unschedulable && convertNode(n.node).Ready {
			nodes = append(nodes, *n)
		}
	}
	slices.SortFunc(nodes, func(a, b loadedNode) int {
		const gib = 1 << 30 // servers of one type differ by some kilobytes
		return cmp.Or(
			cmp.Compare(math.Round(b.allocatable.memory/gib), math.Round(a.allocatable.memory/gib)),
			cmp.Compare(b.requested.share(b.allocatable), a.requested.share(a.allocatable)),
			cmp.Compare(a.node.Name, b.node.Name))
	})
	for i, failed := range nodes[:min(len(nodes), maxFailuresTried)] {
		others, twin := slices.Concat(nodes[:i], nodes[i+1:]), failed.twin()
		largestFirst := slices.SortedStableFunc(slices.Values(failed.movable), func(a, b Demand) int {
			return cmp.Compare(b.requests.share(failed.allocatable), a.requests.share(failed.allocatable))
		})
		left := lists.Filter(largestFirst, func(d Demand) bool { return !d.place(others) && d.fits(twin) })
		if slices.ContainsFunc(left, Demand.isWorkload) {
			return failed.node.Name, left
		}
	}
	return "", nil
}

// NodesNeeded returns how many new nodes like the named one the pods need, up to limit. It ignores the pods that such a
// node cannot run, so 0 means that it does not help.
func (l *PodList) NodesNeeded(like string, pods []Demand, limit int) int {
	twin := l.nodes[like].twin()
	var added []loadedNode
	for _, d := range pods {
		if len(added) < limit && d.fits(twin) && !d.place(added) {
			added = append(added, twin)
			d.place(added)
		}
	}
	return len(added)
}
