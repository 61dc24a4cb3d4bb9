package verb

// EncryptCluster runs Encrypt on the nodes of a cluster, one at a time.
var EncryptCluster = Verb{
	Kind: "cluster.encrypt", Title: "Encrypt disks", ProgressTitle: "Encrypting the disks", Noun: "disk encryption", Part: "nodes", Wipes: true,
	Short:   "Encrypt the disks of all nodes, or rotate their keys",
	Options: EncryptClusterOptions{},
	Does: []string{
		"Updates each node whose disk encryption differs from its saved machine config, as for a single node.",
		"Nodes are updated one at a time, so the cluster keeps running. Nodes that are up to date are skipped.",
	},
	Loses:         Encrypt.Loses,
	Guards:        append([]string{Encrypt.Guards[3], Encrypt.Guards[4]}, rolloutGuards...),
	CancelEffects: []CancelEffect{{nil, "nothing: completed nodes keep the change, and the others are untouched."}},
	RetryHelp:     "Compares the disks again and updates the remaining nodes.",
	Duration:      Encrypt.Duration,
	Page: Page{
		Heading: "Encrypt the disks of %s", Keywords: "encryption luks key",
		Button:  "Encrypt the disks of %s",
		Summary: "Applies the saved disk encryption config to each node. Enabling or disabling encryption deletes the volume.",
	},
}

type EncryptClusterOptions struct {
	Confirmation
	RolloutOptions
	DowntimeOptions
}

// NodeOptions returns the options for one node. The cluster's confirmation covers all nodes.
func (o EncryptClusterOptions) NodeOptions() EncryptOptions {
	return EncryptOptions{Confirmation: Confirmation{Yes: true}, DowntimeOptions: o.DowntimeOptions}
}
