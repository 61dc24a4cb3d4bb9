package kube

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// lacksOnlyNetwork reports whether a missing CNI config is the kubelet's only complaint. It lists several in brackets.
func lacksOnlyNetwork(ready corev1.NodeCondition) bool {
	return ready.Status == corev1.ConditionFalse && strings.Contains(ready.Message, "NetworkPluginNotReady") &&
		!strings.HasPrefix(ready.Message, "[")
}

// markNodesAwaitingCNI tells a CNI that is not installed from one that is starting or broken. Kubelets report both alike.
func (c *Cluster) markNodesAwaitingCNI(ctx context.Context, nodes []Node) error {
	if !slices.ContainsFunc(nodes, func(n Node) bool { return n.lacksOnlyNetwork }) {
		return nil
	}
	agents, err := listAll[cniAgent](ctx, c, "/apis/apps/v1/daemonsets")
	if err != nil || slices.ContainsFunc(agents, cniAgent.mayBeCNI) {
		return err
	}
	for i := range nodes {
		if nodes[i].lacksOnlyNetwork {
			nodes[i].Reason = fleet.NoCNIReason
		}
	}
	return nil
}

// AwaitsCNI reports whether the node is not Ready only because the cluster has no CNI.
func (n Node) AwaitsCNI() bool { return n.Reason == fleet.NoCNIReason }

// HasTaint reports whether the node has a taint with this key.
func (n Node) HasTaint(key string) bool {
	return slices.ContainsFunc(n.Taints, func(t fleet.Taint) bool { return t.Key == key })
}

// AcceptsPods reports whether a pod without tolerations can start on the node now.
func (n Node) AcceptsPods() bool {
	return n.Ready && !n.Unschedulable && !slices.ContainsFunc(n.Taints, repelsPods)
}

func repelsPods(t fleet.Taint) bool { return t.Effect != fleet.PreferNoSchedule }

// isReserved reports whether the node refuses ordinary pods even when it is up and initialized.
func (n Node) isReserved() bool {
	isCordonedByUser := n.Unschedulable && !n.CordonedByTalos && n.CordonedByOperation == ""
	return isCordonedByUser || slices.ContainsFunc(n.Taints, func(t fleet.Taint) bool {
		passes := slices.Contains(transientTaints, t.Key) || t.Key == fleet.UninitializedTaint || t == fleet.StartupTaint
		return repelsPods(t) && !passes
	})
}

// SchedulingWarning says why all nodes of a cluster refuse ordinary pods, or returns "".
func SchedulingWarning(cluster string, nodes []Node) string {
	switch {
	case len(nodes) == 0 || slices.ContainsFunc(nodes, func(n Node) bool { return !n.isReserved() }):
		return ""
	case slices.ContainsFunc(nodes, func(n Node) bool { return !n.HasTaint(controlPlaneLabel) }):
		return "no workloads can be scheduled: every node is tainted or cordoned"
	}
	return fleet.Advicef("no workloads can be scheduled. Add a worker, or use the control planes: %s",
		fleet.ControlPlanePodsCommand(cluster)).Text
}
