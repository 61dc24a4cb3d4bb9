package health

import (
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// lostServerFaults reports servers that were given up as lost and run again, and the nodes that they have taken over.
func (r ClusterReport) lostServerFaults() (all []fleet.Fault) {
	view := etcd.View{Members: r.Members}
	for _, s := range r.Lost {
		if !s.Returned || view.IsConfirmedMember(s.Server) {
			continue
		}
		hint := operation.SwitchOffHint(s.Server)
		if s.IsNode() {
			hint = fleet.Advicef("%s. Or rejoin it to the new etcd: %s", hint, fleet.Command("server renew-etcd", s.Ref()))
		}
		fault := r.urgentFault(fleet.FaultReturned, fmt.Sprintf("server %s was declared lost but is running again: %s", s.Name, s.Harm), hint)
		fault.ServerID, fault.Detail = s.ID, fleet.FaultDetail{Code: fleet.LostServerRuns, Name: s.Name, Text: s.Harm}
		all = append(all, fault)
	}

	for _, n := range r.Nodes {
		all = append(all, r.hijackedNodeFaults(n.Server)...)
	}
	return all
}

// hijackedNodeFaults reports owner's node if Kubernetes lists it with a lost server's address. That can persist after the lost
// server is off again.
func (r ClusterReport) hijackedNodeFaults(owner fleet.Server) []fleet.Fault {
	node := r.KubeNodeOf(owner.ID)
	if node == nil || slices.ContainsFunc(node.addresses, owner.HasAddress) {
		return nil
	}
	for _, s := range r.Lost {
		i := slices.IndexFunc(node.addresses, s.HasAddress)
		if i < 0 {
			continue
		}
		fault := r.urgentFault(fleet.FaultAddress,
			fmt.Sprintf("Kubernetes lists it at %s, which is the address of lost server %s, not of %s", node.addresses[i], s.Name, owner.Name),
			fleet.Advicef("make sure that %s is powered off. Then: %s", s.Name, fleet.Command("node service", owner.Ref(), "restart", "kubelet")))
		fault.Node, fault.ServerID = node.Name, owner.ID
		return []fleet.Fault{fault}
	}
	return nil
}
