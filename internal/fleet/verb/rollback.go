package verb

import "time"

// Rollback returns a node to the Talos version it ran before its last upgrade.
var Rollback = Verb{
	Kind: "server.rollback", Title: "Roll back Talos", ProgressTitle: "Rolling back Talos", Noun: "rollback", Routine: true, StopsNode: true, NodesOnly: true, Part: "Talos",
	Short:   "Roll nodes back to the Talos version before their last upgrade",
	Options: RollbackOptions{},
	Does: []string{
		"The node takes no new pods, and its pods move to other nodes where possible. Then it reboots into the Talos that it ran before its last upgrade, which is still on its disk.",
		"If a new Talos is installed and waits for the reboot, the node discards it and boots its current version.",
	},
	Loses: "nothing on its disks. Pods that move lose what they keep outside of volumes. Pods that stay are stopped, and start again when the node is back.",
	Guards: append([]string{
		"A control plane does not go back to a Talos whose etcd cannot read the current data.",
	}, downtimeGuards...),
	CancelEffects: []CancelEffect{
		{nil, "nothing: its Talos version is unchanged."},
		{[]string{"boot the Talos before"}, "nothing. The node still reboots, if the order was already sent."},
	},
	RetryHelp: "If the node runs the previous Talos by now, it is only waited for. Otherwise it starts over.",
	Duration:  4 * time.Minute,
	Page: Page{
		Keywords: "downgrade undo previous version",
		Summary:  "Its pods move to other nodes, and it reboots into the Talos that it ran before. If a new Talos waits for a reboot, it gives up that one instead. Nothing on its disks is lost.",
	},
}

type RollbackOptions struct {
	Confirmation
	DowntimeOptions
}
