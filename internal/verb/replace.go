package verb

// Replace has another server take the place of a node.
var Replace = Verb{
	Kind: "server.replace", Title: "Replace", Doing: "Replacing", Noun: "replacement", StopsNode: true, Wipes: true, ForNodes: true,
	Short:   "Have another server take the place of a node, living or lost",
	Options: ReplaceOptions{},
	Does: []string{
		"The new server gets the role, the config, the patches and the labels of the old one. It is installed, and joins the cluster under a name of its own.",
		"When it is Ready, and votes in etcd if it is a control plane, the pods of the old node move to other nodes. The old node leaves the cluster, and its data is deleted.",
		"If the new server is to keep the old name or address, the old one goes first, once the install of the new one has nothing left to ask. A lost one goes at once.",
	},
	Takes: "all data of the old node: what pods keep on its disk, images, logs. And what is on the disk of the new server: its install asks before it deletes something.",
	Guards: []string{
		guardsOfAway[0],
		"A control plane is replaced only while all others are well, so that etcd keeps its quorum.",
		"What is true of the old machine alone, such as its disks and its network cards, is not taken over. The plan names it.",
		"With --lost, a server that answers is refused.",
	},
	Cancelled: []Leaves{
		{nil, "nothing: the old server is a node as before."},
		{[]string{"assign the new server"}, "the new server in the cluster, as far as its install has come. The old one is a node as before."},
		{[]string{"reset the server", "delete its node"}, "the old server is deleted all the same, once it was told to. Try it again: it goes on where it was."},
	},
	Resumes: "It goes on where it was, and so does the install of the new server.",
}

// ReplaceOptions are who takes the place of a node, and what it takes over.
type ReplaceOptions struct {
	Sure
	With        string `json:"with,omitempty" of:"free server" doc:"server that takes its place: one that belongs to no cluster, or that you have assigned to this one"`
	KeepName    bool   `json:"keepName,omitempty" doc:"the new node gets the name of the old one: then the old one leaves first"`
	KeepAddress bool   `json:"keepAddress,omitempty" doc:"the new node gets the private address of the old one: then the old one leaves first"`
	Lost        bool   `json:"lost,omitempty" doc:"the old server is lost for good and does not answer: take it out of the cluster without it. Its disk is not wiped"`
	Pods        string `json:"pods,omitempty" enum:"ask,leave,stop" default:"ask" doc:"pods that cannot leave the old node: ask what to do (ask), leave them until it stops (leave), or move no pod at all (stop)"`
}

// OldFirst says whether the old server goes before the new one comes: no two nodes have one name or address, and a lost control plane
// that still counts in etcd keeps others from joining.
func (o ReplaceOptions) OldFirst() bool { return o.Lost || o.KeepName || o.KeepAddress }

// MovesPods says whether pods are moved to other nodes first.
func (o ReplaceOptions) MovesPods() bool { return !o.Lost && o.Pods != "stop" }

// LeavesPods says whether pods that cannot leave stay without a question.
func (o ReplaceOptions) LeavesPods() bool { return o.Pods == "leave" }

// LosesQuorum says that the quorum is never lost by it.
func (o ReplaceOptions) LosesQuorum() bool { return false }

// LeavesEtcd says that the member of the old server does not come back.
func (o ReplaceOptions) LeavesEtcd() bool { return true }

// IsLost says that nothing is asked of the old server.
func (o ReplaceOptions) IsLost() bool { return o.Lost }
