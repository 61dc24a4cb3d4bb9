package verb

import "time"

// Order creates and installs the servers of all unfinished orders of a cluster.
var Order = Verb{
	Kind: "cluster.order", Title: "Create servers", ProgressTitle: "Creating servers", Noun: "order of servers", Part: "servers",
	HandWritten:   true,
	CancelEffects: []CancelEffect{{nil, "the servers that exist by then, which cost money until you destroy them. Orders without a server are dropped."}},
	RetryHelp:     "Orders that have stopped are tried again. No server is created twice.",
	Duration:      4 * time.Minute,
}
