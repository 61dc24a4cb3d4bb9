package verb

import "time"

// Shutdown shuts a server down gracefully.
var Shutdown = Verb{
	Kind: "server.shutdown", Title: "Shut down", ProgressTitle: "Shutting down", Noun: "shutdown", Routine: true, StopsNode: true, NodesOnly: true,
	Short:   "Shut servers down gracefully",
	Options: ShutdownOptions{},
	Does: []string{
		"The node takes no new pods, and its pods move to other nodes where possible. Then Talos shuts the server down.",
		"The server stays off until it is switched on. Then it is the same node, and takes pods again.",
	},
	Loses:         "nothing on its disks. Pods that move lose what they keep outside of volumes. Pods that stay do not run while the server is off.",
	Guards:        downtimeGuards,
	CancelEffects: []CancelEffect{{nil, "nothing: it runs, and takes pods again."}, {[]string{"shut the server down"}, "nothing. The server still shuts down, if the order was already sent."}},
	RetryHelp:     "It starts over, unless the server is off.",
	Duration:      2 * time.Minute,
	Page: Page{
		Keywords: "shutdown halt stop poweroff",
		Summary:  "Its pods move to other nodes first. It stays off until you switch it on, and nothing on its disks is lost.",
	},
}

type ShutdownOptions struct {
	Confirmation
	DowntimeOptions
}

// StaysOff always returns true.
func (o ShutdownOptions) StaysOff() bool { return true }
