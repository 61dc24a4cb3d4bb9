package verb

import "time"

// Rollback returns a node to the Talos version it ran before its last upgrade.
var Rollback = Verb{
	Kind: "server.rollback", Title: "Roll back Talos", ProgressTitle: "Rolling back Talos", Noun: "rollback", Routine: true, StopsNode: true, NodesOnly: true, Part: "Talos",
	Short:   "Roll nodes back to their previous Talos version",
	Options: RollbackOptions{},
	Does: []string{
		"Cordons and drains the node, then reboots it into its previous Talos version, which is still on its disk.",
		"If a new Talos version is pending a reboot, the node discards it and boots its current version.",
	},
	Loses: "nothing on its disks. Evicted pods lose any data outside volumes. Remaining pods are stopped, and restart when the node is back.",
	Guards: append([]string{
		"A control plane is not rolled back to a version whose etcd cannot read the current data.",
	}, downtimeGuards...),
	CancelEffects: []CancelEffect{
		{nil, "nothing: its Talos version is unchanged."},
		{[]string{"boot the Talos before"}, "nothing. The node still reboots if the request was already sent."},
	},
	RetryHelp: "Waits for the node if it already runs the previous version. Otherwise starts over.",
	Duration:  4 * time.Minute,
	Page: Page{
		ChartMark: "Talos rollback",

		Keywords: "downgrade undo previous version",
		Summary:  "Drains the node and reboots it into its previous Talos version. If a new version is pending a reboot, discards that instead. No data on its disks is lost.",
	},
}

type RollbackOptions struct {
	Confirmation
	DowntimeOptions
}
