package health

import (
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// AwaitsCNI reports whether the node is not Ready only because the cluster has no CNI.
func (n KubeNode) AwaitsCNI() bool { return n.Reason == fleet.NoCNIReason }

// acceptsPods reports whether an ordinary pod can start on some node.
func (r ClusterReport) acceptsPods() bool {
	return slices.ContainsFunc(r.Kubernetes.Nodes, func(n KubeNode) bool { return n.acceptsPods })
}

// uninitializedFaults reports the Ready nodes that wait for a cloud controller. They are urgent if no pod can start.
func (r ClusterReport) uninitializedFaults() (all []fleet.Fault) {
	isUrgent := !r.acceptsPods()
	for _, n := range r.Kubernetes.Nodes {
		if n.Ready && n.isUninitialized {
			all = append(all, fleet.Fault{
				ServerID: n.ServerID, Node: n.Name, Check: fleet.FaultTaint, Urgent: isUrgent,
				Reason: "no cloud controller has removed its taint " + fleet.UninitializedTaint +
					" (if one is installed, check its token and Cloud network)",
				Hint: fleet.Advicef("install one, or check its pod: %s", fleet.ExternalCommand("kubectl get pods -n kube-system")),
			})
		}
	}
	return all
}

// AwaitedAddons names what the user must install before pods can start. It returns nil if anything else is wrong.
func (r ClusterReport) AwaitedAddons() (names []string) {
	faults := r.Faults()
	isOther := func(f fleet.Fault) bool { return f.Detail.Code != fleet.NoCNI && f.Check != fleet.FaultTaint }
	if len(faults) == 0 || slices.ContainsFunc(faults, isOther) {
		return nil
	}
	if slices.ContainsFunc(r.Kubernetes.Nodes, KubeNode.AwaitsCNI) {
		names = append(names, "CNI")
	}
	if slices.ContainsFunc(r.Kubernetes.Nodes, func(n KubeNode) bool { return n.isUninitialized }) {
		names = append(names, "cloud controller")
	}
	return names
}
