package verb

import "time"

// Upgrade changes a node's Talos version.
var Upgrade = Verb{
	Kind: "server.upgrade", Title: "Upgrade Talos", ProgressTitle: "Upgrading Talos", Noun: "upgrade", Routine: true, StopsNode: true, NodesOnly: true, Part: "Talos",
	Short:   "Upgrade Talos on nodes, and wait until they are back",
	Options: UpgradeOptions{},
	Does: []string{
		"The node fetches the installer of the new Talos. Then it takes no new pods, and its pods move to other nodes where possible. Talos installs the new version beside the running one, and reboots into it.",
		"The operation ends when the node runs the new version with the extensions of its schematic and your own, Kubernetes says that it is Ready, Talos has dropped its fallback, and the node takes pods again. Kubernetes keeps its version.",
		"Patches that the new Talos refuses are brought up to date first, if you want that.",
	},
	Loses: "nothing on its disks except the previous Talos version. Pods that move lose what they keep outside of volumes. Pods that stay are stopped, and start again when the node is back.",
	Guards: append([]string{
		"The new version must support the Kubernetes of the cluster, and accept the machine config of the node.",
		"Your own extensions must fit the new version. Their installer is built and on the node before any pod moves.",
		"Nothing is installed before the pods have left, and never twice without a reboot between.",
		"If the new Talos does not start, the node returns to the previous one by itself, and the operation fails.",
	}, downtimeGuards...),
	CancelEffects: []CancelEffect{
		{nil, "nothing: its Talos version is unchanged."},
		{[]string{"install Talos"}, "the new Talos may be installed. Then the node runs it from its next reboot on."},
		{[]string{"reboot into it"}, "nothing. The node still reboots, if the order was already sent."},
	},
	RetryHelp: "If the node runs the new Talos by now, it is only waited for. Otherwise it starts over.",
	Duration:  6 * time.Minute,
	Page: Page{
		Common: true, Keywords: "update version os",
		Summary: "Its pods move to other nodes, and it reboots into the new version. No data is lost.",
	},
	Upgrades: true, FollowUp: rollbackFollowUp,
}

type UpgradeOptions struct {
	Confirmation
	To        string `json:"to,omitempty" flag:"talos-version" doc:"Talos version to upgrade to: v1.14.1, or v1.14 for its newest release. By default the next step to the cluster's target version, or else the newest release of the next minor. With current, the node keeps its version, and gets the schematic and extensions of its settings" label:"To" page:"main" of:"Talos version"`
	Image     string `json:"image,omitempty" needs:"administrator" doc:"installer image of your own: with its tag. By default the image factory's installer for the server's schematic. The server's own extensions are added to either" label:"Your own installer image" hint:"With its tag. It must contain the version that you chose."`
	Modernise bool   `json:"modernise,omitempty" flag:"migrate" needs:"administrator" doc:"update patches that the new Talos refuses: they are saved in a form that the previous Talos also accepts" label:"Update patches that the new Talos refuses" hint:"They are saved in a form that both versions accept."`
	DowntimeOptions
}

// rollbackFollowUp leaves out control planes, whose etcd may have converted its data.
var rollbackFollowUp = FollowUp{
	Command: "server rollback", Title: "Something broke?", Meaning: "A worker can return to its previous Talos, which is still on its disk.", WorkersOnly: true,
}
