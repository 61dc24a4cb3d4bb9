package kubeapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	nodeMonitorPeriod = 5 * time.Second  // kube-controller-manager's --node-monitor-period
	nodeMonitorGrace  = 40 * time.Second // --node-monitor-grace-period
)

// runControllers takes the leader lock, then runs the controllers after every change and every five simulated seconds.
func (c *cluster) runControllers(ctx context.Context) {
	select {
	case c.leaderLock <- struct{}{}:
	case <-ctx.Done():
		return
	}
	defer func() { <-c.leaderLock }()
	tick := time.NewTicker(c.world.RealDuration(nodeMonitorPeriod))
	defer tick.Stop()
	for {
		ticked := false
		select {
		case <-tick.C:
			ticked = true
		case <-c.wakeup:
			c.world.Sleep(ctx, 20*time.Millisecond) // batch changes that come together
		case <-ctx.Done():
			return
		}
		if c.isAvailable() {
			c.backend.reconcile(ticked)
		}
	}
}

// reconcileOnce runs each controller once. ticked is set on the periodic pass, and unset on a pass that a change triggered.
func (c *cluster) reconcileOnce(ticked bool) {
	if ticked {
		c.monitorNodes()
		c.pruneEvents()
	}
	if ticked && c.cloudController.Load() {
		c.syncCloudNodes()
	}
	c.allocateNodePorts()
	if ticked {
		c.syncLoadBalancers()
		c.syncCloudVolumes()
	}
	c.reconcileNodes(ticked)
	c.evictTainted()
	c.collectGarbage(ticked)
	c.runIfChanged(&c.syncedVersions.daemonSets, c.syncDaemonSets, daemonsets, pods, nodes)
	c.runIfChanged(&c.syncedVersions.deployments, c.syncDeployments, deployments, replicasets)
	c.runIfChanged(&c.syncedVersions.replicaSets, c.syncReplicaSets, replicasets, pods)
	c.schedulePods()
	c.syncEndpointSlices()
	c.syncBudgets()
	c.syncVolumeAttachments(ticked)
	c.issueCertificates()
}

// runIfChanged runs a controller if any resource that it reads has changed since its last run. Its own changes trigger another run.
func (c *cluster) runIfChanged(syncedVersion *uint64, controller func(), inputs ...*resource) {
	if latest := c.latestVersion(inputs...); latest != *syncedVersion {
		*syncedVersion = latest
		controller()
	}
}

// monitorNodes marks nodes Unknown after 40 s without a heartbeat. It counts ticks instead of time, so that a slow test does not
// kill nodes.
func (c *cluster) monitorNodes() {
	for _, n := range listTyped[*corev1.Node](c, nodes, "") {
		if ready := findNodeCondition(n, corev1.NodeReady); !c.tickAndCheckHeartbeatExpired(n.Name) || ready == nil || ready.Status == corev1.ConditionUnknown {
			continue
		}
		updateTyped(c, nodes, n, func(n *corev1.Node) {
			now := apiNow()
			for i := range n.Status.Conditions {
				s := &n.Status.Conditions[i]
				s.Status, s.Reason, s.Message, s.LastTransitionTime = corev1.ConditionUnknown, "NodeStatusUnknown", "Kubelet stopped posting node status.", now
			}
		})
		c.recordEvent(n, "node-controller", corev1.EventTypeNormal, "NodeNotReady", "Node %s status is now: NodeNotReady", n.Name)
	}
}

func (c *cluster) tickAndCheckHeartbeatExpired(node string) bool {
	k := c.findKubelet(node)
	alive := k != nil && k.isConnected()
	c.membersMu.Lock()
	defer c.membersMu.Unlock()
	if alive {
		c.missedHeartbeats[node] = 0
		return false
	}
	c.missedHeartbeats[node]++
	return c.missedHeartbeats[node] >= int(nodeMonitorGrace/nodeMonitorPeriod)
}

// reconcileNodes reflects each node's state in its taints, assigns pod CIDRs to new nodes, and marks the pods of unready nodes.
func (c *cluster) reconcileNodes(ticked bool) {
	all := listTyped[*corev1.Node](c, nodes, "")
	evicts := ticked && slices.ContainsFunc(all, isNodeReady) // recorded: no NoExecute taint while no node is Ready
	for _, n := range all {
		if n.Spec.PodCIDR == "" {
			c.assignPodCIDR(n)
		}
		c.taintNode(n, evicts)
		if !isNodeReady(n) && !lacksPodNetwork(n) { // pods in the host's network need no CNI
			c.markPodsNotReady(n.Name)
		}
	}
}

func (c *cluster) assignPodCIDR(n *corev1.Node) {
	taken := map[string]bool{}
	for _, other := range listTyped[*corev1.Node](c, nodes, "") {
		taken[other.Spec.PodCIDR] = true
	}
	cidr := ""
	for i := 0; cidr == "" || taken[cidr]; i++ {
		cidr = fmt.Sprintf("10.%d.%d.0/24", 244+i/256, i%256)
	}
	updateTyped(c, nodes, n, func(n *corev1.Node) {
		n.Spec.PodCIDR, n.Spec.PodCIDRs = cidr, []string{cidr}
		setAnnotation(n, "node.alpha.kubernetes.io/ttl", "0")
	})
	c.recordEvent(n, "node-controller", corev1.EventTypeNormal, "RegisteredNode", "Node %s event: Registered Node %s in Controller", n.Name, n.Name)
}

// lifecycleTaints returns the taints that the node controller wants on a node.
func lifecycleTaints(n *corev1.Node) []corev1.Taint {
	var want []corev1.Taint
	if n.Spec.Unschedulable {
		want = append(want, corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule})
	}
	switch ready := findNodeCondition(n, corev1.NodeReady); {
	case ready == nil || ready.Status == corev1.ConditionUnknown:
		want = append(want, corev1.Taint{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoSchedule},
			corev1.Taint{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute})
	case ready.Status == corev1.ConditionFalse:
		want = append(want, corev1.Taint{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoSchedule},
			corev1.Taint{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoExecute})
	}
	return want
}

// taintNode updates taints at once, except not-ready NoExecute, which waits for a tick (recorded: up to 17 s later; a newly
// registered node never has it).
func (c *cluster) taintNode(n *corev1.Node, ticked bool) {
	if _, differs := nextTaints(n, ticked); !differs { // most passes change nothing
		return
	}
	updateTyped(c, nodes, n, func(n *corev1.Node) { n.Spec.Taints, _ = nextTaints(n, ticked) })
}

// nextTaints returns the taints that a node should have, and whether they differ from its current ones.
func nextTaints(n *corev1.Node, ticked bool) ([]corev1.Taint, bool) {
	want := lifecycleTaints(n)
	next := slices.DeleteFunc(slices.Clone(n.Spec.Taints), func(t corev1.Taint) bool {
		switch t.Key {
		case corev1.TaintNodeUnschedulable, corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable:
			return !hasTaint(want, t)
		}
		return false
	})
	differs := len(next) != len(n.Spec.Taints)
	for _, t := range want {
		delayed := t.Key == corev1.TaintNodeNotReady && t.Effect == corev1.TaintEffectNoExecute && !ticked
		if delayed || hasTaint(next, t) {
			continue
		}
		now := apiNow()
		t.TimeAdded = &now
		next, differs = append(next, t), true
	}
	return next, differs
}

func hasTaint(all []corev1.Taint, t corev1.Taint) bool {
	return slices.ContainsFunc(all, func(o corev1.Taint) bool { return o.Key == t.Key && o.Effect == t.Effect })
}

// markPodsNotReady marks the pods of an unready node as not ready. The kubelet corrects this when it returns.
func (c *cluster) markPodsNotReady(node string) {
	for _, p := range c.podsOnNode(node) {
		if isPodReady(p) {
			updateTyped(c, pods, p, func(p *corev1.Pod) { setPodReady(p, corev1.ConditionFalse) })
		}
	}
}

// evictTainted deletes pods that do not, or no longer, tolerate their node's NoExecute taints.
func (c *cluster) evictTainted() {
	for _, n := range listTyped[*corev1.Node](c, nodes, "") {
		for i := range n.Spec.Taints {
			if n.Spec.Taints[i].Effect != corev1.TaintEffectNoExecute {
				continue
			}
			for _, p := range c.podsOnNode(n.Name) {
				if p.DeletionTimestamp == nil && !isMirrorPod(p) && !c.stillTolerates(p, &n.Spec.Taints[i]) {
					c.deleteGracefully(pods, p, nil)
				}
				if p.DeletionTimestamp != nil && n.Spec.Taints[i].Key == corev1.TaintNodeOutOfService && !isNodeReady(n) {
					c.remove(pods, p.Namespace, p.Name) // as the pod garbage collector does, without the kubelet
				}
			}
		}
	}
}

// stillTolerates reports whether a pod may stay despite a taint. TolerationSeconds counts in simulated time.
func (c *cluster) stillTolerates(p *corev1.Pod, t *corev1.Taint) bool {
	for i := range p.Spec.Tolerations {
		tol := &p.Spec.Tolerations[i]
		if !tolerationMatches(tol, t) {
			continue
		}
		if tol.TolerationSeconds == nil || t.TimeAdded == nil {
			return true
		}
		if time.Since(t.TimeAdded.Time) < c.world.RealDuration(time.Duration(*tol.TolerationSeconds)*time.Second) {
			return true
		}
	}
	return false
}

func podTolerates(p *corev1.Pod, t *corev1.Taint) bool {
	return slices.ContainsFunc(p.Spec.Tolerations, func(tol corev1.Toleration) bool { return tolerationMatches(&tol, t) })
}

// tolerationMatches follows corev1.Toleration.ToleratesTaint, which needs a logger and has numeric operators that we do not use.
func tolerationMatches(tol *corev1.Toleration, t *corev1.Taint) bool {
	if tol.Effect != "" && tol.Effect != t.Effect || tol.Key != "" && tol.Key != t.Key {
		return false
	}
	if tol.Operator == corev1.TolerationOpExists {
		return true
	}
	return tol.Key != "" && tol.Value == t.Value
}

// collectGarbage deletes objects whose owner or node is gone.
func (c *cluster) collectGarbage(ticked bool) {
	alive := map[string]bool{}
	for kind, res := range map[string]*resource{"Node": nodes, "Deployment": deployments, "ReplicaSet": replicasets, "DaemonSet": daemonsets, "Service": services} {
		all, _ := c.listStored(res, "")
		for _, e := range all {
			alive[kind+string(e.object.GetUID())] = true
		}
	}

	isOrphan := func(o object) bool {
		owner := metav1.GetControllerOf(o)
		if owner == nil && len(o.GetOwnerReferences()) > 0 {
			owner = &o.GetOwnerReferences()[0]
		}
		if owner == nil {
			return false
		}
		switch owner.Kind {
		case "Node", "Deployment", "ReplicaSet", "DaemonSet", "Service":
			return !alive[owner.Kind+string(owner.UID)]
		}
		return false
	}
	for _, res := range []*resource{replicasets, pods, leases, endpointSlices} {
		all, _ := c.listStored(res, "")
		for _, e := range all {
			p, isPod := e.object.(*corev1.Pod)
			nodeGone := isPod && ticked && p.Spec.NodeName != "" && c.getStored(nodes, "", p.Spec.NodeName) == nil
			switch {
			case nodeGone || (isPod && isMirrorPod(p) && isOrphan(p)):
				c.remove(res, e.object.GetNamespace(), e.object.GetName())
			case e.object.GetDeletionTimestamp() == nil && isOrphan(e.object):
				c.deleteGracefully(res, e.object, nil)
			}
		}
	}
}

// pruneEvents deletes events after a simulated hour, but keeps them for at least five real minutes.
func (c *cluster) pruneEvents() {
	for _, e := range listTyped[*corev1.Event](c, events, "") {
		if time.Since(e.CreationTimestamp.Time) > max(c.world.RealDuration(time.Hour), 5*time.Minute) {
			c.remove(events, e.Namespace, e.Name)
		}
	}
}
