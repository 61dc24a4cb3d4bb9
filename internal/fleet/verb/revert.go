package verb

// Revert ends a node's config trial and restores the previous config.
var Revert = Verb{
	Kind: "server.revert", Title: "Take back the config", ProgressTitle: "Taking back the config", Noun: "taking back", Routine: true, Part: "config", KeepsState: true, TrialOnly: true,
	Short:   "Revert the machine config that nodes are trying, now",
	Options: RevertOptions{},
	Does:    []string{"The node returns to the machine config that it ran before the trial. The settings stay as they are."},
	Loses:   "nothing.",
	Page: Page{
		Summary: "The node returns to the config that it ran before the trial. The settings do not change.",
	},
}

type RevertOptions struct{}
