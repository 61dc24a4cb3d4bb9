package health

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// unapprovedCSRCheck names the fault of an unapproved kubelet certificate request.
const unapprovedCSRCheck = fleet.FaultCertificate + " request"

// CouldDetect reports whether the report would contain the fault if it still existed. An unreachable node proves nothing: its
// disk may still be full.
func (r ClusterReport) CouldDetect(fault fleet.Fault) bool {
	check, _, _ := strings.Cut(fault.Check, " ")
	switch {
	case check == fleet.FaultReturned:
		return true
	case check == fleet.FaultManifest:
		return r.manifests.complete
	case check == fleet.FaultAddon:
		return !slices.Contains(r.addons.unchecked, fault.Check)
	case check == fleet.FaultLink || check == fleet.FaultController:
		return r.workloads.couldDetect(fault)
	case fault.Check == unapprovedCSRCheck:
		return r.Kubernetes.Problem == "" && !r.Kubernetes.csrsUnchecked
	case slices.Contains([]string{fleet.FaultNode, fleet.FaultCordon, fleet.FaultTaint, fleet.FaultAddress, fleet.FaultEndpoint}, check):
		return r.Kubernetes.Problem == ""
	case check == fleet.FaultDatabase:
		i := slices.IndexFunc(r.Members, func(m etcd.Member) bool { return m.Name() == fault.Node })
		return i < 0 && len(r.Members) > 0 || i >= 0 && r.Members[i].Running
	}

	i := slices.IndexFunc(r.Nodes, func(n operation.NodeReport) bool { return n.Server.ID == fault.ServerID })
	if i < 0 { // a cluster-wide fault, or the server has left the cluster
		return true
	}
	n := r.Nodes[i]
	if check == fleet.FaultTalos {
		return !n.Skipped
	}
	return n.Problem == "" && !slices.Contains(n.Unchecked, check) && !slices.Contains(n.Unchecked, fault.Check)
}
