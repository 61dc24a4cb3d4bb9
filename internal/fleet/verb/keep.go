package verb

// Keep makes a node's trial config permanent.
var Keep = Verb{
	Kind: "server.keep", Title: "Keep config", ProgressTitle: "Keeping the config", Noun: "config confirmation", ReleasedNoun: "keeping", Routine: true, Part: "config", KeepsState: true, TrialOnly: true,
	Short:   "Keep a machine config that was applied in try mode",
	Options: KeepOptions{},
	Does:    []string{"Keeps the machine config that was applied in try mode. An unsaved patch is saved first."},
	Loses:   "nothing.",
	Page: Page{
		Summary: "Keeps the config that was applied in try mode. An unsaved patch is saved first.",
	},
}

type KeepOptions struct{}
