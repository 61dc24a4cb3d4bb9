package verb

// ApplyCluster applies the settings to the nodes of a cluster, one at a time.
var ApplyCluster = Verb{
	Kind: "cluster.apply", Title: "Configure the nodes", ProgressTitle: "Configuring the nodes", Noun: "config change", Routine: true, Part: "nodes",
	Short:   "Apply the saved settings to all nodes of clusters",
	Options: ApplyClusterOptions{},
	Does: []string{
		"Each node whose machine config differs from the settings gets the new config.",
		"Nodes are done one at a time: workers first, then control planes. Nodes that are up to date are skipped.",
	},
	Loses:         "nothing on their disks. If a node reboots, pods that move lose what they keep outside of volumes.",
	Guards:        append([]string{Apply.Guards[0]}, rolloutGuards...),
	CancelEffects: []CancelEffect{{nil, "nothing: nodes that have the new config keep it, and the others keep the old one."}},
	RetryHelp:     "The nodes are compared again, and the remaining nodes get their config.",
	Duration:      Apply.Duration,
	Page: Page{
		Label: "Apply the settings", Heading: "Apply the settings to %s", Common: true, Keywords: "configure config patch drift",
		Button:  "Apply the settings to %s",
		Summary: "Each node that differs gets the saved settings. It reboots only if a change needs it, and its pods move to other nodes first.",
	},
}

// ApplyClusterOptions has no try mode, because a trial would end before the last node began.
type ApplyClusterOptions struct {
	Confirmation
	Mode string `json:"mode,omitempty" short:"m" enum:"auto,no-reboot,reboot,staged" default:"auto" doc:"when it takes effect: auto reboots a node only if a change needs it, no-reboot never does, reboot does for each node that gets a new config, staged leaves it to the next reboot" label:"When" page:"main"`
	RolloutOptions
	DowntimeOptions
}

// NodeOptions returns the options for one node. The cluster's confirmation covers all nodes.
func (o ApplyClusterOptions) NodeOptions() ApplyOptions {
	return ApplyOptions{Confirmation: Confirmation{Yes: true}, Mode: o.Mode, DowntimeOptions: o.DowntimeOptions}
}
