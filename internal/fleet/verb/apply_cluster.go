package verb

// ApplyCluster applies the settings to the nodes of a cluster, one at a time.
var ApplyCluster = Verb{
	Kind: "cluster.apply", Title: "Configure nodes", ProgressTitle: "Configuring the nodes", Noun: "config change", Routine: true, Part: "nodes",
	Short:   "Apply the saved machine config to all nodes to fix config drift",
	Options: ApplyClusterOptions{},
	Does: []string{
		"Applies the saved machine config to each node with config drift.",
		"Nodes are updated one at a time: workers first, then control planes. Nodes that are up to date are skipped.",
	},
	Loses:         "nothing on their disks. If a node reboots, evicted pods lose any data outside volumes.",
	Guards:        append([]string{Apply.Guards[0]}, rolloutGuards...),
	CancelEffects: []CancelEffect{{nil, "nothing: nodes that have the new config keep it, and the others keep the old one."}},
	RetryHelp:     "Compares the configs again and updates the remaining nodes.",
	Duration:      Apply.Duration,
	Page: Page{
		Label: "Apply machine config", Heading: "Apply machine config to %s", Common: true, Keywords: "configure config patch drift the settings",
		Button:  "Apply machine config to %s",
		Summary: "Applies the saved machine config to each node with config drift. A node is drained and rebooted only if a change requires it.",
	},
}

// ApplyClusterOptions has no try mode, because a trial would end before the last node began.
type ApplyClusterOptions struct {
	Confirmation
	Mode string `json:"mode,omitempty" short:"m" enum:"auto,no-reboot,reboot,staged" default:"auto" doc:"apply mode: auto reboots a node only if required, no-reboot never reboots, reboot reboots each changed node, staged waits for the next reboot" label:"Mode" page:"main"`
	RolloutOptions
	DowntimeOptions
}

// NodeOptions returns the options for one node. The cluster's confirmation covers all nodes.
func (o ApplyClusterOptions) NodeOptions() ApplyOptions {
	return ApplyOptions{Confirmation: Confirmation{Yes: true}, Mode: o.Mode, DowntimeOptions: o.DowntimeOptions}
}
