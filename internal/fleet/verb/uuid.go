package verb

import "time"

// RecoverUUID restores the UUID that Talos used before the board was replaced.
var RecoverUUID = Verb{
	Kind: "server.recover-uuid", Title: "Give Talos its UUID back", ProgressTitle: "Recovering its UUID", Noun: "UUID recovery", HandWritten: true, StopsNode: true,
	Loses:     "whatever runs on it now stops without warning.",
	RetryStep: "ask for the rescue system", RetryHelp: "The rescue system is activated and booted again.",
	Duration: 8 * time.Minute,
}
