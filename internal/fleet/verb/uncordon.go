package verb

import "time"

// Uncordon makes a node schedulable again.
var Uncordon = Verb{
	Kind: "server.uncordon", Title: "Uncordon", ProgressTitle: "Uncordoning", Noun: "uncordoning", Routine: true, KeepsState: true, NodesOnly: true, CordonedOnly: true,
	Short:    "Let nodes take pods again",
	Options:  UncordonOptions{},
	Does:     []string{"The node takes new pods again, no matter who cordoned it. Pods that left it do not come back by themselves."},
	Loses:    "nothing.",
	Duration: time.Minute,
	Page: Page{
		Common: true, Several: true, Keywords: "schedule pods undrain",
		Button:  "Uncordon %s",
		Summary: "The node takes new pods again. Pods that left it do not come back by themselves.",
	},
}

type UncordonOptions struct{}
