package verb

import "time"

// Upgrade changes a node's Talos version.
var Upgrade = Verb{
	Kind: "server.upgrade", Title: "Upgrade Talos", ProgressTitle: "Upgrading Talos", Noun: "upgrade", Routine: true, StopsNode: true, NodesOnly: true, Part: "Talos",
	Short:   "Upgrade Talos on nodes and wait until they are back",
	Options: UpgradeOptions{},
	Does: []string{
		"Pulls the new installer image, then cordons and drains the node. Talos installs the new version alongside the running one and reboots into it.",
		"The operation completes when the node runs the new version with its schematic and custom extensions, is Ready, has dropped its fallback, and is uncordoned. The Kubernetes version is unchanged.",
		"Optionally, patches that the new version rejects are migrated first.",
	},
	Loses: "nothing on its disks except the previous Talos version. Evicted pods lose any data outside volumes. Remaining pods are stopped, and restart when the node is back.",
	Guards: append([]string{
		"The new version must support the cluster's Kubernetes version and accept the node's machine config.",
		"Custom extensions must support the new version. Their installer is built and on the node before the drain.",
		"Nothing is installed before the drain completes, and never twice without a reboot.",
		"If the new version does not boot, the node rolls back automatically and the operation fails.",
	}, downtimeGuards...),
	CancelEffects: []CancelEffect{
		{nil, "nothing: its Talos version is unchanged."},
		{[]string{"install Talos"}, "if the new version is already installed, it takes effect at the next reboot."},
		{[]string{"reboot into it"}, "nothing. The node still reboots if the request was already sent."},
	},
	RetryHelp: "Waits for the node if it already runs the new version. Otherwise starts over.",
	Duration:  6 * time.Minute,
	Page: Page{
		ChartMark: "Talos upgrade",

		Common: true, Keywords: "update version os",
		Summary: "Drains the node and reboots it into the new version. No data is lost.",
	},
	Upgrades: true, FollowUp: rollbackFollowUp,
}

type UpgradeOptions struct {
	Confirmation
	To        string `json:"to,omitempty" flag:"talos-version" doc:"target Talos version: v1.14.1, or v1.14 for its newest release. Defaults to the next step toward the cluster's target version, or else the newest release of the next minor. Use current to keep the version and apply the saved schematic and extensions" label:"Version" page:"main" of:"Talos version"`
	Image     string `json:"image,omitempty" needs:"administrator" doc:"custom installer image, with tag. Defaults to the Image Factory installer for the server's schematic. Custom extensions are added to either" label:"Custom installer image" hint:"Include the tag. It must contain the selected version."`
	Modernise bool   `json:"modernise,omitempty" flag:"migrate" needs:"administrator" doc:"migrate patches that the new Talos version rejects to a form that both versions accept" label:"Migrate incompatible patches" hint:"They are saved in a form that both versions accept."`
	DowntimeOptions
}

// rollbackFollowUp leaves out control planes, whose etcd may have converted its data.
var rollbackFollowUp = FollowUp{
	Command: "server rollback", Title: "Roll back", Meaning: "A worker can return to its previous version, which is still on its disk.", WorkersOnly: true,
}
