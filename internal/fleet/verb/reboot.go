package verb

import "time"

// Reboot reboots a server. A node comes back as the same node.
var Reboot = Verb{
	Kind: "server.reboot", Title: "Reboot", ProgressTitle: "Rebooting", Noun: "reboot", Routine: true, Alias: "restart", StopsNode: true, OnlyBoots: true,
	Short:   "Reboot servers and wait until their nodes are back",
	Options: RebootOptions{},
	Does: []string{
		"Cordons and drains the node, then reboots it through Talos. A hard reboot goes through the provider, with no drain or clean shutdown.",
		"The operation completes when the node has rebooted, is Ready and is uncordoned.",
	},
	Loses:         "nothing on its disks. Evicted pods lose any data outside volumes. Remaining pods are stopped, and restart when the node is back.",
	Guards:        downtimeGuards,
	CancelEffects: []CancelEffect{{nil, "nothing: it has not rebooted, and is uncordoned."}, {[]string{"reboot the server"}, "nothing. The server still reboots if the request was already sent."}},
	RetryHelp:     "Waits for the node if it has already rebooted. Otherwise starts over.",
	Duration:      4 * time.Minute,
	Page: Page{
		Common: true, Several: true, Keywords: "restart force",
		Summary: "Drains the node first. No data on its disks is lost.",
	},
}

type RebootOptions struct {
	Confirmation
	Hard bool `json:"hard,omitempty" for:"rented" doc:"force a reboot through the provider, for a server that is unresponsive or not a node. Robot allows 50 restarts per hour" label:"Hard reboot" hint:"Resets an unresponsive server through its provider." summary:"The provider resets the server. Its workloads stop without warning or a drain."`
	DowntimeOptions
}

// MovesPods reports whether pods are evicted first. A hard reboot skips that, because the node may be unresponsive.
func (o RebootOptions) MovesPods() bool { return !o.Hard && o.DowntimeOptions.MovesPods() }
