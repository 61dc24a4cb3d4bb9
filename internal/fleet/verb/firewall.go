package verb

import "time"

// Firewall gives all nodes of a cluster, and their providers, the rules that follow from its firewall's settings.
var Firewall = Verb{
	Kind: "cluster.firewall", Title: "Update the firewall", ProgressTitle: "Updating the firewall", Noun: "firewall update", Part: "firewall",
	HandWritten: true, Reconfigures: true,
	CancelEffects: []CancelEffect{{nil, "nodes with the old rules beside nodes with the new ones. No node is cut off, but none can join until it is finished."}},
	RetryHelp:     "Nodes that have the rules already are left alone.",
	Duration:      time.Minute,
}
