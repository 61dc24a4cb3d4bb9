package verb

// RebootCluster reboots the nodes of a cluster.
var RebootCluster = Verb{
	Kind: "cluster.reboot", Title: "Reboot the nodes", ProgressTitle: "Rebooting the nodes", Noun: "reboot", Routine: true, Alias: "restart", Part: "nodes",
	Short:         "Reboot the nodes of clusters, one after the other",
	Options:       RebootClusterOptions{},
	Does:          []string{"The nodes reboot one after the other, with the same steps as a single node. A staged machine config or Talos version takes effect."},
	Loses:         Reboot.Loses,
	Guards:        rolloutGuards,
	CancelEffects: []CancelEffect{{nil, "nothing: nodes that have rebooted are back, and the others were not touched."}},
	RetryHelp:     "Nodes that have rebooted are left alone.",
	Duration:      Reboot.Duration,
	Page: Page{
		Heading: "Reboot the nodes of %s", Keywords: "restart rolling kubelet certificate",
		Button:  "Reboot %s",
		Summary: "Workers go first, then control planes. Pods move to other nodes before each reboot, and nothing on the disks is lost.",
	},
}

type RebootClusterOptions struct {
	Confirmation
	OnlyPendingReboot bool `json:"waiting,omitempty" doc:"only nodes on which something waits for a reboot" label:"Only nodes with a change that waits for a reboot"`
	OnlyExpiringCerts bool `json:"ending,omitempty" flag:"expiring" doc:"only nodes whose kubelet has a certificate that ends within 90 days: a reboot renews it for a year" label:"Only nodes whose kubelet certificate ends within 90 days" hint:"A reboot renews it for a year."`
	RolloutOptions
	DowntimeOptions
}

// NodeOptions returns the options for one node. The cluster's confirmation covers all nodes.
func (o RebootClusterOptions) NodeOptions() RebootOptions {
	return RebootOptions{Confirmation: Confirmation{Yes: true}, DowntimeOptions: o.DowntimeOptions}
}
