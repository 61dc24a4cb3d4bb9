package verb

import "time"

// VSwitch moves a dedicated server into a vSwitch and out of all others.
var VSwitch = Verb{
	Kind: "server.vswitch", Title: "Change vSwitch", ProgressTitle: "Moving to another vSwitch", Noun: "change of vSwitch", ReleasedNoun: "move to another vSwitch", HandWritten: true, KeepsState: true,
	Loses:    "its connections over the current vSwitch.",
	Duration: 2 * time.Minute,
}
