package verb

// EncryptCluster runs Encrypt on the nodes of a cluster, one at a time.
var EncryptCluster = Verb{
	Kind: "cluster.encrypt", Title: "Encrypt the disks", ProgressTitle: "Encrypting the disks", Noun: "disk encryption", Part: "nodes", Wipes: true,
	Short:   "Encrypt the disks of all nodes of clusters, or change their keys",
	Options: EncryptClusterOptions{},
	Does: []string{
		"Each node whose disk encryption differs from its settings is changed, as in the operation for a single node.",
		"Nodes are done one at a time, so that the cluster keeps running. Nodes that match their settings are skipped.",
	},
	Loses:         Encrypt.Loses,
	Guards:        append([]string{Encrypt.Guards[3], Encrypt.Guards[4]}, rolloutGuards...),
	CancelEffects: []CancelEffect{{nil, "nothing: nodes that are done keep their new disks, and the others were not touched."}},
	RetryHelp:     "The nodes are compared again, and the remaining nodes are done.",
	Duration:      Encrypt.Duration,
	Page: Page{
		Heading: "Encrypt the disks of %s", Keywords: "encryption luks key",
		Button:  "Encrypt the disks of %s",
		Summary: "The disks of each node get the encryption that the settings ask for. Turning encryption on or off deletes the volume.",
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
