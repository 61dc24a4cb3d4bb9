package verb

import "time"

// VSwitch moves a dedicated server into a vSwitch and out of all others.
var VSwitch = Verb{
	Kind: "server.vswitch", Title: "Move to another vSwitch", ProgressTitle: "Moving to another vSwitch", Noun: "move to another vSwitch", HandWritten: true, KeepsState: true,
	Loses:    "its connections over the vSwitch it is in now.",
	Duration: 2 * time.Minute,
}
