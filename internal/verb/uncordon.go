package verb

// Uncordon makes a node schedulable again.
var Uncordon = Verb{
	Kind: "server.uncordon", Title: "Uncordon", ProgressTitle: "Uncordoning", Noun: "uncordoning", KeepsState: true, NodesOnly: true,
	Short:   "Let nodes take pods again",
	Options: UncordonOptions{},
	Does:    []string{"The node takes new pods again, no matter who cordoned it. Pods that left it do not come back by themselves."},
	Loses:   "nothing.",
}

type UncordonOptions struct{}
