package verb

import "time"

// Encrypt brings a node's disk encryption in line with its settings.
var Encrypt = Verb{
	Kind: "server.encrypt", Title: "Encrypt disks", ProgressTitle: "Encrypting the disks", Noun: "disk encryption", Part: "disks", StopsNode: true, Wipes: true, NodesOnly: true,
	Short:   "Apply the saved disk encryption config to nodes, or rotate their keys",
	Options: EncryptOptions{},
	Does: []string{
		"Compares the node's disks with its saved machine config. If only keys differ, changes them in stages, with a reboot after each, so one key always unlocks the disk.",
		"To enable or disable encryption, Talos deletes and recreates the volume. For STATE, the machine config is delivered again.",
		"The node is drained first. A control plane leaves etcd if its data is deleted, then rejoins.",
	},
	Loses: "the data on the recreated volumes. For EPHEMERAL, that is local pod data, images, logs, and on a control plane its copy of etcd.",
	Guards: []string{
		downtimeGuards[0], downtimeGuards[1], downtimeGuards[2],
		"The last copy of etcd is never deleted.",
		"A change is refused if the node could not unlock its disks at the next boot: its hardware cannot derive the key, or no old key remains.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing: the disks are unchanged, and the node is uncordoned."},
		{[]string{"change the keys"}, "the node unlocks its disks with an old key, a new one, or both."},
		{[]string{"make the volumes anew"}, "the volumes are still deleted if the request was already sent. If the node then waits for its machine config, retry."},
	},
	RetryHelp: "Compares the disks again and runs the remaining steps.",
	Duration:  10 * time.Minute,
	Page: Page{
		Keywords: "encryption luks key",
		Summary:  "Applies the saved disk encryption config. Enabling or disabling encryption deletes the volume.",
	},
}

type EncryptOptions struct {
	Confirmation
	DowntimeOptions
}
