package verb

import "time"

// Cordon makes a node unschedulable.
var Cordon = Verb{
	Kind: "server.cordon", Title: "Cordon", ProgressTitle: "Cordoning", Noun: "cordoning", Routine: true, KeepsState: true, NodesOnly: true, UncordonedOnly: true,
	Short:   "Mark nodes as unschedulable",
	Options: CordonOptions{},
	Does: []string{
		"Marks the node as unschedulable. Its pods keep running; drain it to evict them.",
		"It stays cordoned across reboots and upgrades until you uncordon it.",
	},
	Loses:    "nothing.",
	Duration: time.Minute,
	Page: Page{
		Keywords: "unschedulable pods maintenance",
		Summary:  "The node is unschedulable until you uncordon it. Its pods keep running.",
	},
	FollowUp: FollowUp{Command: "server uncordon", Title: "Uncordon after maintenance", Meaning: "A cordoned node accepts no new pods until then.", CordonedOnly: true},
}

type CordonOptions struct{}
