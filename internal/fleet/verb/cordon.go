package verb

import "time"

// Cordon makes a node unschedulable.
var Cordon = Verb{
	Kind: "server.cordon", Title: "Cordon", ProgressTitle: "Cordoning", Noun: "cordoning", Routine: true, KeepsState: true, NodesOnly: true, UncordonedOnly: true,
	Short:   "Keep new pods off nodes",
	Options: CordonOptions{},
	Does: []string{
		"The node takes no new pods. Its pods keep running; a drain also moves them.",
		"It stays cordoned through reboots and upgrades, until you uncordon it.",
	},
	Loses:    "nothing.",
	Duration: time.Minute,
	Page: Page{
		Keywords: "unschedulable pods maintenance",
		Summary:  "The node takes no new pods until you uncordon it. Its pods keep running.",
	},
	FollowUp: FollowUp{Command: "server uncordon", Title: "Uncordon when your work is done", Meaning: "A cordoned node takes no new pods until then.", CordonedOnly: true},
}

type CordonOptions struct{}
