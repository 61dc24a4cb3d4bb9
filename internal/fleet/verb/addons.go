package verb

// Addons applies the saved changes to a cluster's add-ons.
var Addons = Verb{
	Kind: "cluster.addons", Title: "Apply add-ons", ProgressTitle: "Applying add-ons", Noun: "add-on update",
	Part: "add-ons", HandWritten: true,
	CancelEffects: []CancelEffect{{nil, "applied objects stay. The remaining add-ons are marked as failed."}},
	RetryHelp:     "Applies the failed add-ons again.",
}
