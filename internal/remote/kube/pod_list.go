package kube

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/resource"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	maxPodsPerNode = 200
	maxFailingPods = 50 // of those; their reasons would make a page too large
	maxPendingPods = 10_000
)

// PodList is a summary of all pods. Its size depends on the nodes, and not on how many pods have terminated.
type PodList struct {
	Pending []Demand // the pods that have been waiting for resources
	Waiting []fleet.WaitingObject

	nodes        map[string]*loadedNode
	wantedClaims map[string]bool // of Pending pods
}

type loadedNode struct {
	node                   *corev1.Node
	allocatable            resources
	requested, fixed       resources // fixed is the share of DaemonSets and static pods
	movable                []Demand
	failing, others, ended []fleet.Pod
	podCount               int
}

// ListPods reads all nodes, pods, claims and Services. They count as pending if they have been so since pendingBefore.
func (c *Cluster) ListPods(ctx context.Context, pendingBefore time.Time) (*PodList, error) {
	l := &PodList{nodes: map[string]*loadedNode{}, wantedClaims: map[string]bool{}}
	err := eachPage(ctx, c.timeout, c.core.Nodes().List, func(page *corev1.NodeList) {
		for _, n := range page.Items {
			n.ManagedFields, n.Status.Images = nil, nil // most of its size
			l.nodes[n.Name] = &loadedNode{node: &n, allocatable: toResources(n.Status.Allocatable)}
		}
	})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list nodes")
	}
	err = eachPage(ctx, c.timeout, c.core.Pods(metav1.NamespaceAll).List, func(page *corev1.PodList) {
		for i := range page.Items {
			p := &page.Items[i]
			l.noteIfWaiting(p, pendingBefore)
			if n := l.nodes[p.Spec.NodeName]; n != nil {
				n.add(p)
			} else if len(l.Pending) < maxPendingPods && awaitsResources(p, pendingBefore) {
				l.Pending = append(l.Pending, demandOf(p))
			}
		}
	})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list the pods")
	}
	if err := c.addWaitingClaims(ctx, l, pendingBefore); err != nil {
		return nil, c.wrapError(ctx, err, "list claims")
	}
	if err := c.addWaitingServices(ctx, l, pendingBefore); err != nil {
		return nil, c.wrapError(ctx, err, "list Services")
	}
	return l, nil
}

// eachPage visits the pages of a list, and keeps none.
func eachPage[L metav1.ListInterface](
	ctx context.Context, timeout time.Duration, list func(context.Context, metav1.ListOptions) (L, error), visit func(L),
) error {
	for options := (metav1.ListOptions{Limit: maxObjects}); ; {
		callCtx, cancel := context.WithTimeout(ctx, timeout)
		page, err := list(callCtx, options)
		cancel()
		if err != nil {
			return err
		}
		visit(page)
		if options.Continue = page.GetContinue(); options.Continue == "" {
			return nil
		}
	}
}

func (n *loadedNode) add(p *corev1.Pod) {
	pod, shown, limit := summarizePod(p), &n.others, maxPodsPerNode
	if pod.Failing {
		shown, limit = &n.failing, maxFailingPods
	} else if hasTerminated(p) {
		shown = &n.ended
	}
	if len(*shown) < limit {
		*shown = append(*shown, pod)
	}
	n.podCount++
	if hasTerminated(p) {
		return
	}

	d := demandOf(p)
	n.requested = n.requested.plus(d.requests)
	if !needsEviction(p) {
		n.fixed = n.fixed.plus(d.requests)
	} else if p.DeletionTimestamp == nil { // otherwise its successor counts
		n.movable = append(n.movable, d)
	}
}

func demandOf(p *corev1.Pod) Demand {
	shortage := lackOfResources.FindString(findPodCondition(p, corev1.PodScheduled).Message)
	return Demand{p.Namespace, p.Name, shortage, podRequests(p), constraintsOf(p, nil)}
}

// podRequests, like the scheduler, covers init containers, sidecars, overhead, pod-level requests and unfinished resizes.
func podRequests(p *corev1.Pod) resources {
	requests := toResources(resource.PodRequests(p, resource.PodResourcesOptions{UseStatusResources: true}))
	requests.pods = 1
	return requests
}

var lackOfResources = regexp.MustCompile(`Insufficient (cpu|memory|ephemeral-storage)|Too many pods`)

func awaitsResources(p *corev1.Pod, before time.Time) bool {
	c := findPodCondition(p, corev1.PodScheduled)
	staysPending := c.Reason == corev1.PodReasonUnschedulable && c.LastTransitionTime.Time.Before(before)
	reasons, _, _ := strings.Cut(c.Message, "preemption:")
	// The scheduler checks volumes after resources, so a node that it rejects for a volume has room.
	return staysPending && lackOfResources.MatchString(reasons) && !strings.Contains(strings.ToLower(reasons), "volume")
}

// NodePods returns the pods of a node. It reports false if the cluster has no such node.
func (l *PodList) NodePods(name string) (fleet.NodePods, bool) {
	n := l.nodes[name]
	if n == nil {
		return fleet.NodePods{}, false
	}
	pods, r := slices.Concat(n.failing, n.others, n.ended), n.requested
	pods = pods[:min(len(pods), maxPodsPerNode)]
	requests := fleet.NodeRequests{CPU: r.milliCPU / 1000, Memory: r.memory, Disk: r.disk, Pods: int(r.pods)}
	return fleet.NodePods{
		Pods: pods, Omitted: n.podCount - len(pods), Requests: requests, NodeCreatedAt: n.node.CreationTimestamp.UTC(),
	}, true
}
