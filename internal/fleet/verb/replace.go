package verb

import "time"

// Replace replaces a node with another server.
var Replace = Verb{
	Kind: "server.replace", Title: "Replace", ProgressTitle: "Replacing", Noun: "replacement", StopsNode: true, Wipes: true, NodesOnly: true,
	Short:   "Replace a running or lost node with another server",
	Options: ReplaceOptions{},
	Does: []string{
		"The new server gets the role, the config, the patches and the labels of the old one. It is installed, and joins the cluster under a name of its own.",
		"When it is Ready, and votes in etcd if it is a control plane, the pods of the old node move to other nodes. The old node leaves the cluster, and its data is deleted.",
		"If the new server keeps the old name or address, the old one goes first, once the install of the new one has nothing left to ask. A lost one goes at once.",
	},
	Loses: "all data of the old node: what pods keep on its disk, images, logs. And what is on the disk of the new server: its install asks before it deletes something.",
	Guards: []string{
		downtimeGuards[0],
		"A control plane is replaced only while all others are healthy, so that etcd keeps its quorum.",
		"Settings specific to the old hardware, such as disks and network cards, are not copied. The plan lists them.",
		"A server that still answers cannot be given up as lost.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing: the old server is a node as before."},
		{[]string{"assign the new server"}, "the new server in the cluster, as far as its install has come. The old one is a node as before."},
		{[]string{"reset the server", "delete its node"}, "the old server is still wiped, if the order was already sent. Try it again: it continues where it stopped."},
	},
	RetryHelp: "It continues where it stopped, and so does the install of the new server.",
	Duration:  20 * time.Minute,
	Page: Page{
		Label: "Replace with another server", Heading: "Replace %s", Common: true, WorksWhenOff: true, Keywords: "swap hardware broken lost",
		Summary: "Another server gets its role and settings, and is installed. The old node leaves the cluster, and its data is deleted.",
	},
}

// ReplaceOptions names the new server and what it inherits.
type ReplaceOptions struct {
	Confirmation
	With        string `json:"with,omitempty" of:"free server" doc:"the new server: it must be in no cluster, or assigned to this one" label:"New server" page:"main"`
	KeepName    bool   `json:"keepName,omitempty" doc:"the new node gets the name of the old one: then the old one leaves first" label:"Keep the node name" hint:"The old node leaves first."`
	KeepAddress bool   `json:"keepAddress,omitempty" doc:"the new node gets the private address of the old one: then the old one leaves first" label:"Keep the private address" hint:"The old node leaves first."`
	Lost        bool   `json:"lost,omitempty" doc:"the old server is lost for good and does not answer: take it out of the cluster without it. Its disk is not wiped" label:"The server is broken and never comes back" hint:"It only leaves the cluster. Its disk is not wiped."`
	Pods        string `json:"pods,omitempty" enum:"ask,leave,stop" default:"ask" doc:"pods that cannot leave the old node: ask what to do (ask), leave them until it stops (leave), or move no pod at all (stop)" label:"Pods that cannot leave"`
}

// RemovesOldFirst reports whether the old server must leave before the new one joins. Two nodes cannot share a name or address,
// and a lost control plane that etcd still counts blocks new members.
func (o ReplaceOptions) RemovesOldFirst() bool { return o.Lost || o.KeepName || o.KeepAddress }

// MovesPods reports whether pods are evicted first.
func (o ReplaceOptions) MovesPods() bool { return !o.Lost && o.Pods != "stop" }

// LeavesStuckPods reports whether pods that cannot be evicted stay without a question.
func (o ReplaceOptions) LeavesStuckPods() bool { return o.Pods == "leave" }

// AllowsQuorumLoss returns false: this operation must never break the quorum.
func (o ReplaceOptions) AllowsQuorumLoss() bool { return false }

// LeavesEtcd returns true: the old server's etcd member does not come back.
func (o ReplaceOptions) LeavesEtcd() bool { return true }

// IsLost reports whether the old server is lost, and so is never contacted.
func (o ReplaceOptions) IsLost() bool { return o.Lost }
