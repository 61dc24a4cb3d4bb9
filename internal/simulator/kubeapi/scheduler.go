package kubeapi

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// The messages in this file are those of kube-scheduler 1.36.
const untoleratedTaint = "node(s) had untolerated taint(s)"

func needsNode(p *corev1.Pod) bool {
	return p.Spec.NodeName == "" && p.DeletionTimestamp == nil && !isPodFinished(p)
}

// schedulePods binds each pending pod to a node, or marks it Unschedulable. It never preempts a pod.
func (c *cluster) schedulePods() {
	all := listTyped[*corev1.Pod](c, pods, "")
	if !slices.ContainsFunc(all, needsNode) {
		return
	}
	requested := map[string]world.Requests{}
	for _, p := range all {
		if !isPodFinished(p) {
			requested[p.Spec.NodeName] = requested[p.Spec.NodeName].Add(podRequests(p))
		}
	}
	for _, p := range all {
		if needsNode(p) {
			node, message := c.chooseNode(p, requested)
			requested[node] = requested[node].Add(podRequests(p))
			c.recordScheduling(p, node, message)
		}
	}
}

// chooseNode returns the eligible node with the fewest pods, or a message that explains why there is none.
func (c *cluster) chooseNode(p *corev1.Pod, requested map[string]world.Requests) (best, message string) {
	all, wanted := listTyped[*corev1.Node](c, nodes, ""), podRequests(p)
	reasons, preemption := map[string]int{}, map[string]int{}
	for _, n := range all {
		obstacles, fitsIfEmpty := c.filterNode(p, n, wanted, requested[n.Name])
		if len(obstacles) == 0 && (best == "" || requested[n.Name].Pods < requested[best].Pods) {
			best = n.Name
		}
		for _, reason := range obstacles {
			reasons[reason]++
		}
		if fitsIfEmpty {
			preemption["No preemption victims found for incoming pod"]++
		} else {
			preemption["Preemption is not helpful for scheduling"]++
		}
	}
	switch {
	case best != "":
		return best, ""
	case len(all) == 0:
		return "", "no nodes available to schedule pods"
	}
	return "", formatReasons(len(all), reasons) + " no new claims to deallocate, preemption: " +
		formatReasons(len(all), preemption)
}

// filterNode returns the reasons of the first filter that rejects a node, and whether removing pods could help.
func (c *cluster) filterNode(p *corev1.Pod, n *corev1.Node, wanted, requested world.Requests) ([]string, bool) {
	if reason := placementObstacle(p, n); reason != "" {
		return []string{reason}, false
	}
	if !isNodeReady(n) { // its taint is on the way
		return []string{untoleratedTaint}, false
	}
	if lacking := lackingResources(n, wanted, requested); len(lacking) > 0 {
		return lacking, len(lackingResources(n, wanted, world.Requests{})) == 0
	}
	if !c.canMountCloudVolumes(p, n) {
		return []string{"node(s) didn't match PersistentVolume's node affinity"}, false
	}
	return nil, true
}

// placementObstacle returns why a pod's tolerations or node selector exclude a node, or "".
func placementObstacle(p *corev1.Pod, n *corev1.Node) string {
	repels := func(t corev1.Taint) bool {
		return t.Effect != corev1.TaintEffectPreferNoSchedule && !podTolerates(p, &t)
	}
	cordon := corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule}
	switch {
	case n.Spec.Unschedulable && repels(cordon):
		return "node(s) were unschedulable"
	case slices.ContainsFunc(n.Spec.Taints, repels):
		return untoleratedTaint
	case !labels.SelectorFromSet(p.Spec.NodeSelector).Matches(labels.Set(n.Labels)):
		return "node(s) didn't match Pod's node affinity/selector"
	}
	return ""
}

func lackingResources(n *corev1.Node, wanted, requested world.Requests) (reasons []string) {
	total, allocatable := requested.Add(wanted), n.Status.Allocatable
	if total.Pods > allocatable.Pods().Value() {
		reasons = append(reasons, "Too many pods")
	}
	if wanted.MilliCPU > 0 && total.MilliCPU > allocatable.Cpu().MilliValue() {
		reasons = append(reasons, "Insufficient cpu")
	}
	if wanted.MemoryBytes > 0 && total.MemoryBytes > allocatable.Memory().Value() {
		reasons = append(reasons, "Insufficient memory")
	}
	return reasons
}

func formatReasons(nodeCount int, counts map[string]int) string {
	var parts []string
	for reason, n := range counts {
		parts = append(parts, fmt.Sprint(n, " ", reason))
	}
	slices.Sort(parts)
	return fmt.Sprintf("0/%d nodes are available: %s.", nodeCount, strings.Join(parts, ", "))
}

// recordScheduling sets a pod's node and its PodScheduled condition, the only one that it has so far.
func (c *cluster) recordScheduling(p *corev1.Pod, node, message string) {
	next := corev1.PodCondition{Type: corev1.PodScheduled, Status: corev1.ConditionTrue, LastTransitionTime: apiNow()}
	if node == "" {
		next.Status, next.Reason, next.Message = corev1.ConditionFalse, corev1.PodReasonUnschedulable, message
		if len(p.Status.Conditions) > 0 {
			next.LastTransitionTime = p.Status.Conditions[0].LastTransitionTime
		}
		if slices.Contains(p.Status.Conditions, next) {
			return
		}
		c.recordEvent(p, corev1.DefaultSchedulerName, corev1.EventTypeWarning, "FailedScheduling", "%s", message)
	}
	updateTyped(c, pods, p, func(p *corev1.Pod) {
		p.Spec.NodeName, p.Status.Conditions = node, []corev1.PodCondition{next}
	})
}
