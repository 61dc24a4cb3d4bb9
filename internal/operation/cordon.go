package operation

import "github.com/talos-manager/talos-manager/internal/fleet"

// CordonTrouble is the trouble of a node that stays cordoned until a person takes the way uncordon.
func CordonTrouble(serverID, node string, uncordon fleet.Way) fleet.Trouble {
	return fleet.Trouble{
		ServerID: serverID, Node: node, Check: fleet.TroubleCordon, Why: "it takes no new pods: somebody has cordoned it",
		Hint: fleet.Advise("if that is over: %s", uncordon),
	}
}
