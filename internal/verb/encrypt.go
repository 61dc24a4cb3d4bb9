package verb

// Encrypt has the disks of a node encrypted as its settings say.
var Encrypt = Verb{
	Kind: "server.encrypt", Title: "Encrypt the disks", Doing: "Encrypting the disks", Noun: "disk encryption", Part: "disks", StopsNode: true, Wipes: true, ForNodes: true,
	Short:   "Encrypt the disks of nodes as the settings say, or change their keys",
	Options: EncryptOptions{},
	Does: []string{
		"The disks of the node are compared with its settings. If only keys differ, it gets them step by step, and reboots after each: one key always opens the disk.",
		"If a volume is to be encrypted that is not, or the other way round, Talos deletes it and makes it anew. For the volume STATE, the node gets its machine config once more.",
		"Its pods move to other nodes first. A control plane leaves etcd if its data is deleted, and joins it again.",
	},
	Takes: "what is on the volumes that are made anew. For EPHEMERAL, that is what pods keep on the disk, images, logs, and on a control plane its copy of etcd.",
	Guards: []string{
		guardsOfAway[0], guardsOfAway[1], guardsOfAway[2],
		"The last copy of etcd is never deleted.",
		"What the node could not open at its next boot is refused: a key that its hardware cannot make, or keys of which none is left.",
	},
	Cancelled: []Leaves{
		{nil, "nothing: the disks are as before, and the node takes pods again."},
		{[]string{"change the keys"}, "a node that opens its disks with an old key, a new one, or both."},
		{[]string{"make the volumes anew"}, "a node whose volumes are deleted all the same, once it was told to. It may wait for its machine config: try it again."},
	},
	Resumes: "The disks are compared again, and what is left is done.",
}

// EncryptOptions are how a node is taken away to have its disks encrypted.
type EncryptOptions struct {
	Sure
	Away
}
