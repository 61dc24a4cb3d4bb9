package verb

import "time"

// RecoverUUID restores the UUID that Talos used before the board was replaced.
var RecoverUUID = Verb{
	Kind: "server.recover-uuid", Title: "Recover UUID", ProgressTitle: "Recovering its UUID", Noun: "UUID recovery", HandWritten: true, StopsNode: true,
	Loses:     "its workloads stop without warning.",
	RetryStep: "ask for the rescue system", RetryHelp: "The rescue system is activated and booted again.",
	Duration: 8 * time.Minute,
}
