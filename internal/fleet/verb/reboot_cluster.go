package verb

// RebootCluster reboots the nodes of a cluster.
var RebootCluster = Verb{
	Kind: "cluster.reboot", Title: "Reboot nodes", ProgressTitle: "Rebooting the nodes", Noun: "reboot", Routine: true, Alias: "restart", Part: "nodes",
	Short:         "Reboot a cluster's nodes, one at a time",
	Options:       RebootClusterOptions{},
	Does:          []string{"Reboots the nodes one at a time, with the same steps as a single node. A staged machine config or Talos version takes effect."},
	Loses:         Reboot.Loses,
	Guards:        rolloutGuards,
	CancelEffects: []CancelEffect{{nil, "nothing: rebooted nodes are back, and the others are untouched."}},
	RetryHelp:     "Nodes that have rebooted are skipped.",
	Duration:      Reboot.Duration,
	Page: Page{
		Heading: "Reboot the nodes of %s", Keywords: "restart rolling kubelet certificate",
		Button:  "Reboot %s",
		Summary: "Workers go first, then control planes. Each node is drained before it reboots, and no data on disk is lost.",
	},
}

type RebootClusterOptions struct {
	Confirmation
	OnlyPendingReboot bool `json:"waiting,omitempty" doc:"only nodes with a pending reboot" label:"Only nodes with a pending reboot"`
	OnlyExpiringCerts bool `json:"ending,omitempty" flag:"expiring" doc:"only nodes whose kubelet certificate expires within 90 days: a reboot renews it for a year" label:"Only nodes whose kubelet certificate expires within 90 days" hint:"A reboot renews it for a year."`
	RolloutOptions
	DowntimeOptions
}

// NodeOptions returns the options for one node. The cluster's confirmation covers all nodes.
func (o RebootClusterOptions) NodeOptions() RebootOptions {
	return RebootOptions{Confirmation: Confirmation{Yes: true}, DowntimeOptions: o.DowntimeOptions}
}
