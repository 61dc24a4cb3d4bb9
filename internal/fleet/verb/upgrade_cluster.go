package verb

// UpgradeCluster changes the Talos version of a cluster's nodes.
var UpgradeCluster = Verb{
	Kind: "cluster.upgrade", Title: "Upgrade Talos", ProgressTitle: "Upgrading Talos", Noun: "upgrade", Routine: true, Part: "Talos",
	Short:   "Upgrade Talos on the nodes of clusters, one after the other",
	Options: UpgradeClusterOptions{},
	Does: []string{
		"The version is saved as the cluster's target version, unless it is current. Then one node after the other is upgraded, with the same steps as a single node.",
		"If the version is more than one minor away, all nodes first go through the minors in between. Kubernetes keeps its version, unless you name one: then it follows, minor by minor.",
	},
	Loses:         Upgrade.Loses,
	Guards:        append([]string{Upgrade.Guards[0], Upgrade.Guards[1], Upgrade.Guards[3]}, rolloutGuards...),
	CancelEffects: []CancelEffect{{nil, "nodes that were upgraded run the new Talos, and the others the previous one. Both work together."}},
	RetryHelp:     "Nodes that run the version by now are left alone.",
	Duration:      Upgrade.Duration,
	Page: Page{
		Common: true, Keywords: "update version os roll-out",
		Button:  "Upgrade %s",
		Summary: "Workers go first, then control planes. Pods move to other nodes before each reboot, and no data is lost.",
	},
	Upgrades: true, RollsOutImages: true, FollowUp: rollbackFollowUp,
}

// Newest is the version value that selects the newest compatible version.
const Newest = "newest"

// Current is the Talos version value with which each node keeps its version. Only its schematic and own extensions change.
const Current = "current"

type UpgradeClusterOptions struct {
	Confirmation
	Talos      string `json:"talos,omitempty" flag:"talos-version" doc:"Talos version to upgrade to, like v1.14.1, or v1.14 for its newest release. By default the cluster's target version, or else the newest. The value newest also selects that. With current, each node keeps its version, and gets the schematic and extensions of its settings" label:"To" page:"main" of:"Talos version"`
	Kubernetes string `json:"kubernetes,omitempty" flag:"kubernetes-version" doc:"Kubernetes version to upgrade to, like v1.37.0 or v1.37, or newest: the default of the Talos version. It comes after Talos, minor by minor. Without a Talos version, Talos stays as it is" label:"Then upgrade Kubernetes, too" hint:"There is no way back to an older minor version." of:"later Kubernetes version"`
	Prune      bool   `json:"prune,omitempty" needs:"administrator" doc:"when Kubernetes is upgraded, delete the objects that Talos has made for an earlier machine config, and that it does not have any more" label:"Delete Kubernetes objects that Talos no longer needs" loses:"The objects that Talos made for an earlier config are deleted."`
	Modernise  bool   `json:"modernise,omitempty" flag:"migrate" needs:"administrator" doc:"update patches that the new Talos refuses: they are saved in a form that the previous Talos also accepts" label:"Update patches that the new Talos refuses" hint:"They are saved in a form that both versions accept."`
	RolloutOptions
	DowntimeOptions
}

// NodeOptions returns the options for one node. The cluster's confirmation covers all nodes.
func (o UpgradeClusterOptions) NodeOptions() UpgradeOptions {
	node := UpgradeOptions{Confirmation: Confirmation{Yes: true}, Modernise: o.Modernise, DowntimeOptions: o.DowntimeOptions}
	if o.Talos == Current {
		node.To = Current
	}
	return node
}
