package verb

import "time"

// Uncordon makes a node schedulable again.
var Uncordon = Verb{
	Kind: "server.uncordon", Title: "Uncordon", ProgressTitle: "Uncordoning", Noun: "uncordoning", Routine: true, KeepsState: true, NodesOnly: true, CordonedOnly: true,
	Short:    "Mark nodes as schedulable",
	Options:  UncordonOptions{},
	Does:     []string{"Marks the node as schedulable, regardless of who cordoned it. Evicted pods do not move back automatically."},
	Loses:    "nothing.",
	Duration: time.Minute,
	Page: Page{
		Common: true, Several: true, Keywords: "schedule pods undrain",
		Button:  "Uncordon %s",
		Summary: "Marks the node as schedulable. Evicted pods do not move back automatically.",
	},
}

type UncordonOptions struct{}
