package operation

import (
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// lostTroubles names the servers that were given up as lost and run again, and the nodes that they have taken over.
func (l ClusterLook) lostTroubles() (all []fleet.Fault) {
	look := etcd.Look{Members: l.Members}
	for _, s := range l.Lost {
		if !s.Returned || look.Confirms(s.Server) {
			continue
		}
		hint := switchOff(s.Server)
		if s.IsNode() {
			hint = fleet.Advicef("%s. Or have it join the new etcd: %s", hint, fleet.Command("server renew-etcd", s.Name))
		}
		t := l.trouble(fleet.FaultReturned, fmt.Sprintf("server %s was given up as lost, and runs again: %s", s.Name, s.Harm), hint)
		t.ServerID = s.ID
		all = append(all, t)
	}

	for _, n := range l.Nodes {
		all = append(all, l.takenOver(n.Server)...)
	}
	return all
}

// takenOver names a node that has the address of a lost server in Kubernetes. It can stay so after that server is off again.
func (l ClusterLook) takenOver(owner fleet.Server) []fleet.Fault {
	node := l.KubeNodeOf(owner.ID)
	if node == nil || slices.ContainsFunc(node.addresses, owner.HasAddress) {
		return nil
	}
	for _, s := range l.Lost {
		i := slices.IndexFunc(node.addresses, s.HasAddress)
		if i < 0 {
			continue
		}
		t := l.trouble(fleet.FaultAddress,
			fmt.Sprintf("Kubernetes has it at %s, which is the address of lost server %s, not of %s", node.addresses[i], s.Name, owner.Name),
			fleet.Advicef("see that %s is off. Then: %s", s.Name, fleet.Command("node service", owner.Name, "restart", "kubelet")))
		t.Node, t.ServerID = node.Name, owner.ID
		return []fleet.Fault{t}
	}
	return nil
}
