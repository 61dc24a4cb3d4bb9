package verb

import "time"

// Firewall gives all nodes of a cluster, and their providers, the rules that follow from its firewall's settings.
var Firewall = Verb{
	Kind: "cluster.firewall", Title: "Update firewall", ProgressTitle: "Updating the firewall", Noun: "firewall update", Part: "firewall",
	HandWritten: true, Reconfigures: true,
	CancelEffects: []CancelEffect{{nil, "some nodes have the old rules, others the new ones. No node is cut off, but none can join until the update finishes."}},
	RetryHelp:     "Nodes that already have the rules are skipped.",
	Duration:      time.Minute,
}
