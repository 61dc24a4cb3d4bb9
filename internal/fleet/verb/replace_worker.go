package verb

import "time"

// ReplaceWorker puts a new server in the place of a group's dead node. Only the manager starts it.
var ReplaceWorker = Verb{
	Kind: "cluster.workers.replace", Title: "Replace a dead worker", ProgressTitle: "Replacing a dead worker", Noun: "replacement of a dead worker", Part: "workers",
	HandWritten: true,
	CancelEffects: []CancelEffect{
		{nil, "the dead node in its group, which then leaves it to you."},
		{[]string{"take it out of its group"}, "the old server, switched off, with its disk and in no group. It costs money until you destroy it. The group gets a new one."},
	},
	RetryHelp: "A node that answers again is left alone.",
	Duration:  15 * time.Minute,
}
