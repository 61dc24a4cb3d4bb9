package verb

// Keep makes a node's trial config permanent.
var Keep = Verb{
	Kind: "server.keep", Title: "Keep the config", ProgressTitle: "Keeping the config", Noun: "keeping", Routine: true, Part: "config", KeepsState: true, TrialOnly: true,
	Short:   "Keep the machine config that nodes are trying",
	Options: KeepOptions{},
	Does:    []string{"The node keeps the machine config that it tries. If a patch was tried that is not saved yet, it is saved first."},
	Loses:   "nothing.",
	Page: Page{
		Summary: "The node keeps the config that it is trying. An unsaved patch is saved first.",
	},
}

type KeepOptions struct{}
