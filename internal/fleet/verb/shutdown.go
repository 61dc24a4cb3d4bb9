package verb

import "time"

// Shutdown shuts a server down gracefully.
var Shutdown = Verb{
	Kind: "server.shutdown", Title: "Shut down", ProgressTitle: "Shutting down", Noun: "shutdown", Routine: true, StopsNode: true, NodesOnly: true,
	Short:   "Shut servers down gracefully",
	Options: ShutdownOptions{},
	Does: []string{
		"Cordons and drains the node, then shuts it down through Talos.",
		"The server stays off until you power it on. It then rejoins as the same node and is uncordoned.",
	},
	Loses:         "nothing on its disks. Evicted pods lose any data outside volumes. Remaining pods do not run while the server is off.",
	Guards:        downtimeGuards,
	CancelEffects: []CancelEffect{{nil, "nothing: it keeps running, and is uncordoned."}, {[]string{"shut the server down"}, "nothing. The server still shuts down if the request was already sent."}},
	RetryHelp:     "Starts over, unless the server is off.",
	Duration:      2 * time.Minute,
	Page: Page{
		Keywords: "shutdown halt stop poweroff",
		Summary:  "Drains the node first. It stays off until you power it on, and no data on its disks is lost.",
	},
}

type ShutdownOptions struct {
	Confirmation
	DowntimeOptions
}

// StaysOff always returns true.
func (o ShutdownOptions) StaysOff() bool { return true }
