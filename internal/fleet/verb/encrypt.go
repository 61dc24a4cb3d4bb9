package verb

import "time"

// Encrypt brings a node's disk encryption in line with its settings.
var Encrypt = Verb{
	Kind: "server.encrypt", Title: "Encrypt the disks", ProgressTitle: "Encrypting the disks", Noun: "disk encryption", Part: "disks", StopsNode: true, Wipes: true, NodesOnly: true,
	Short:   "Encrypt the disks of nodes as the settings say, or change their keys",
	Options: EncryptOptions{},
	Does: []string{
		"The disks of the node are compared with its settings. If only keys differ, it gets them step by step, and reboots after each: one key always opens the disk.",
		"To turn encryption on or off for a volume, Talos deletes and recreates it. For the volume STATE, the node gets its machine config once more.",
		"Its pods move to other nodes first. A control plane leaves etcd if its data is deleted, and joins it again.",
	},
	Loses: "the data on the recreated volumes. For EPHEMERAL, that is what pods keep on the disk, images, logs, and on a control plane its copy of etcd.",
	Guards: []string{
		downtimeGuards[0], downtimeGuards[1], downtimeGuards[2],
		"The last copy of etcd is never deleted.",
		"A change is refused if the node could not open its disks at the next boot: its hardware cannot make the key, or no old key remains.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing: the disks are as before, and the node takes pods again."},
		{[]string{"change the keys"}, "a node that opens its disks with an old key, a new one, or both."},
		{[]string{"make the volumes anew"}, "a node whose volumes are still deleted, if the order was already sent. It may wait for its machine config: try it again."},
	},
	RetryHelp: "The disks are compared again, and what is left is done.",
	Duration:  10 * time.Minute,
	Page: Page{
		Keywords: "encryption luks key",
		Summary:  "Its disks get the encryption that the settings ask for. Turning encryption on or off deletes the volume.",
	},
}

type EncryptOptions struct {
	Confirmation
	DowntimeOptions
}
