package verb

import "time"

// ReplaceWorker puts a new server in the place of a group's dead node. Only the manager starts it.
var ReplaceWorker = Verb{
	Kind: "cluster.workers.replace", Title: "Auto-repair", ProgressTitle: "Replacing a dead worker", Noun: "auto-repair", ReleasedNoun: "replacement of a dead worker", Part: "workers",
	HandWritten: true,
	CancelEffects: []CancelEffect{
		{nil, "the failed node stays in its node pool for you to handle."},
		{[]string{"take it out of its group"}, "the old server stays powered off with its disk, outside the node pool. It is billed until you destroy it. The pool orders a new one."},
	},
	RetryHelp: "A node that is reachable again is not replaced.",
	Duration:  15 * time.Minute,
}
