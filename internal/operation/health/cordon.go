package health

import "github.com/talos-manager/talos-manager/internal/fleet"

// CordonFault returns the fault of a node that stays cordoned until a person runs uncordon.
func CordonFault(serverID, node string, uncordon fleet.Remedy) fleet.Fault {
	return fleet.Fault{
		ServerID: serverID, Node: node, Check: fleet.FaultCordon, Reason: "it takes no new pods: somebody has cordoned it",
		Hint: fleet.Advicef("if that is over: %s", uncordon),
	}
}
