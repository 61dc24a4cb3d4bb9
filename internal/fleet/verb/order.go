package verb

import "time"

// Order creates and installs the servers of all unfinished orders of a cluster.
var Order = Verb{
	Kind: "cluster.order", Title: "Create servers", ProgressTitle: "Creating servers",
	Noun: "server order", ReleasedNoun: "order of servers", Part: "servers",
	HandWritten:   true,
	CancelEffects: []CancelEffect{{nil, "servers that already exist are billed until you destroy them. Unfilled orders are cancelled."}},
	RetryHelp:     "Retries failed orders. No server is created twice.",
	Duration:      4 * time.Minute,
}
