package health

import "github.com/talos-manager/talos-manager/internal/fleet"

// CordonFault returns the fault of a node that stays cordoned until a person runs uncordon.
func CordonFault(serverID, node string, uncordon fleet.Remedy) fleet.Fault {
	return fleet.Fault{
		ServerID: serverID, Node: node, Check: fleet.FaultCordon, Reason: "it was cordoned and accepts no new pods",
		Hint: fleet.Advicef("to uncordon it: %s", uncordon),
	}
}
