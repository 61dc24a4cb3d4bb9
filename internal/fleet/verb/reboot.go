package verb

import "time"

// Reboot reboots a server. A node comes back as the same node.
var Reboot = Verb{
	Kind: "server.reboot", Title: "Reboot", ProgressTitle: "Rebooting", Noun: "reboot", Routine: true, Alias: "restart", StopsNode: true, OnlyBoots: true,
	Short:   "Reboot servers, and wait until their nodes are back",
	Options: RebootOptions{},
	Does: []string{
		"The node takes no new pods, and its pods move to other nodes where possible. Then Talos reboots the server. A hard reboot is done by its provider: no pod moves, and nothing shuts down cleanly.",
		"The operation ends when the node answers after a new boot, Kubernetes says that it is Ready, and it takes pods again.",
	},
	Loses:         "nothing on its disks. Pods that move lose what they keep outside of volumes. Pods that stay are stopped, and start again when the node is back.",
	Guards:        downtimeGuards,
	CancelEffects: []CancelEffect{{nil, "nothing: it has not rebooted, and takes pods again."}, {[]string{"reboot the server"}, "nothing. The server still reboots, if the order was already sent."}},
	RetryHelp:     "If it has rebooted by now, it is only waited for. Otherwise it starts over.",
	Duration:      4 * time.Minute,
	Page: Page{
		Common: true, Several: true, Keywords: "restart force",
		Summary: "Its pods move to other nodes first. Nothing on its disks is lost.",
	},
}

type RebootOptions struct {
	Confirmation
	Hard bool `json:"hard,omitempty" for:"rented" doc:"its provider reboots it by force: for a server that does not answer, or is no node. Robot allows 50 restarts an hour" label:"By force" hint:"For a server that does not answer: its provider resets it." summary:"Its provider resets it by force. What runs on it stops without warning, and no pod moves first."`
	DowntimeOptions
}

// MovesPods reports whether pods are evicted first. A hard reboot skips that, because the node may be unresponsive.
func (o RebootOptions) MovesPods() bool { return !o.Hard && o.DowntimeOptions.MovesPods() }
