package verb

import "time"

// Rescue boots a server into the rescue system and inspects its hardware.
var Rescue = Verb{
	Kind: "server.rescue", Title: "Boot rescue system", ProgressTitle: "Booting rescue", Noun: "rescue", Routine: true, HandWritten: true,
	StopsNode: true, EndsInRescue: true,
	Loses:     "its workloads stop without warning. Its disks are only read.",
	RetryStep: "ask for the rescue system", RetryHelp: "The rescue system is activated and booted again.",
	Duration: 3 * time.Minute,
	FollowUp: FollowUp{Command: "server install", Title: "Install Talos", Meaning: "Its hardware and disks are now known."},
}
