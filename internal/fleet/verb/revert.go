package verb

// Revert ends a node's config trial and restores the previous config.
var Revert = Verb{
	Kind: "server.revert", Title: "Revert config", ProgressTitle: "Taking back the config", Noun: "config revert", ReleasedNoun: "taking back", Routine: true, Part: "config", KeepsState: true, TrialOnly: true,
	Short:   "Revert a machine config that was applied in try mode",
	Options: RevertOptions{},
	Does:    []string{"Restores the machine config that the node ran before try mode. The saved config is unchanged."},
	Loses:   "nothing.",
	Page: Page{
		ChartMark: "Config revert",

		Keywords: "take back undo", Summary: "Restores the config that the node ran before try mode. The saved config is unchanged.",
	},
}

type RevertOptions struct{}
