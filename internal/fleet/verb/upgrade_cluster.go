package verb

// UpgradeCluster changes the Talos version of a cluster's nodes.
var UpgradeCluster = Verb{
	Kind: "cluster.upgrade", Title: "Upgrade Talos", ProgressTitle: "Upgrading Talos", Noun: "upgrade", Routine: true, Part: "Talos",
	Short:   "Upgrade Talos on a cluster's nodes, one at a time",
	Options: UpgradeClusterOptions{},
	Does: []string{
		"Saves the version as the cluster's target, unless you specify current. Then upgrades one node at a time, with the same steps as a single node.",
		"If the version is more than one minor away, all nodes first go through the minors in between. If you specify a Kubernetes version, it follows, one minor at a time.",
	},
	Loses:         Upgrade.Loses,
	Guards:        append([]string{Upgrade.Guards[0], Upgrade.Guards[1], Upgrade.Guards[3]}, rolloutGuards...),
	CancelEffects: []CancelEffect{{nil, "upgraded nodes run the new version, and the others the previous one. The two are compatible."}},
	RetryHelp:     "Nodes that already run the version are skipped.",
	Duration:      Upgrade.Duration,
	Page: Page{
		Common: true, Keywords: "update version os rollout roll-out",
		Button:  "Upgrade %s",
		Summary: "Workers go first, then control planes. Each node is drained before it reboots, and no data is lost.",
	},
	Upgrades: true, RollsOutImages: true, FollowUp: rollbackFollowUp,
}

// Newest is the version value that selects the newest compatible version.
const Newest = "newest"

// Current is the Talos version value with which each node keeps its version. Only its schematic and own extensions change.
const Current = "current"

type UpgradeClusterOptions struct {
	Confirmation
	Talos      string `json:"talos,omitempty" flag:"talos-version" doc:"target Talos version: v1.14.1, v1.14 for its newest release, or newest. Defaults to the cluster's target version, or else the newest. Use current to keep each node's version and apply its saved schematic and extensions" label:"Version" page:"main" of:"Talos version"`
	Kubernetes string `json:"kubernetes,omitempty" flag:"kubernetes-version" doc:"target Kubernetes version: v1.37.0, v1.37, or newest for the Talos version's default. Upgraded after Talos, one minor at a time. Without a Talos version, Talos is unchanged" label:"Also upgrade Kubernetes" hint:"You cannot downgrade to an older minor version." of:"later Kubernetes version"`
	Prune      bool   `json:"prune,omitempty" needs:"administrator" doc:"when upgrading Kubernetes, delete objects that Talos created for an earlier machine config and no longer needs" label:"Prune obsolete objects" loses:"Objects that Talos created for an earlier config are deleted."`
	Modernise  bool   `json:"modernise,omitempty" flag:"migrate" needs:"administrator" doc:"migrate patches that the new Talos version rejects to a form that both versions accept" label:"Migrate incompatible patches" hint:"They are saved in a form that both versions accept."`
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
