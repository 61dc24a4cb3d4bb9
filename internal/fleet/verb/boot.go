package verb

import "time"

// Boot reboots a server from the rescue system into the system on its disks.
var Boot = Verb{
	Kind: "server.boot", Title: "Exit rescue system", ProgressTitle: "Leaving the rescue system", Noun: "boot", Routine: true, HandWritten: true, StopsNode: true, OnlyBoots: true,
	RetryStep: "leave the rescue system", // if it is still in rescue, it never got the command
	Duration:  3 * time.Minute,
}
