package operation

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// unapprovedCheck is of certificates that kubelets want and nobody approves.
const unapprovedCheck = fleet.FaultCertificate + " request"

// Tells says whether the look would have found a trouble if it were still there. Who did not answer says nothing of its own: a full disk is not empty
// because its server is dead.
func (l ClusterLook) Tells(t fleet.Fault) bool {
	check, _, _ := strings.Cut(t.Check, " ")
	switch {
	case check == fleet.FaultReturned:
		return true
	case t.Check == unapprovedCheck:
		return l.Kubernetes.Problem == "" && !l.Kubernetes.unread
	case slices.Contains([]string{fleet.FaultNode, fleet.FaultCordon, fleet.FaultAddress, fleet.FaultEndpoint}, check):
		return l.Kubernetes.Problem == ""
	case check == fleet.FaultDatabase:
		i := slices.IndexFunc(l.Members, func(m etcd.Member) bool { return m.Name() == t.Node })
		return i < 0 && len(l.Members) > 0 || i >= 0 && l.Members[i].Running
	}

	i := slices.IndexFunc(l.Nodes, func(n NodeLook) bool { return n.Server.ID == t.ServerID })
	if i < 0 { // it is of the cluster, or of a server that has left it
		return true
	}
	n := l.Nodes[i]
	if check == fleet.FaultTalos {
		return !n.Unasked
	}
	return n.Problem == "" && !slices.Contains(n.untold, check) && !slices.Contains(n.untold, t.Check)
}
