package verb

import "time"

// Replace replaces a node with another server.
var Replace = Verb{
	Kind: "server.replace", Title: "Replace", ProgressTitle: "Replacing", Noun: "replacement", StopsNode: true, Wipes: true, NodesOnly: true,
	Short:   "Replace a running or lost node with another server",
	Options: ReplaceOptions{},
	Does: []string{
		"The new server inherits the old one's role, config, patches and labels. It is installed and joins the cluster under its own name.",
		"Once it is Ready (and a voting etcd member, for a control plane), the old node is drained, removed from the cluster and wiped.",
		"If the new server keeps the old name or address, the old node is removed first, once the install needs no more input. A lost node is removed immediately.",
	},
	Loses: "all data on the old node (local pod data, images, logs), and the contents of the new server's disk: its install prompts before deleting data.",
	Guards: []string{
		downtimeGuards[0],
		"A control plane is replaced only while all others are healthy, so that etcd keeps quorum.",
		"Settings specific to the old hardware, such as disks and network interfaces, are not copied. The plan lists them.",
		"A reachable server cannot be declared lost.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing: the old node is unchanged."},
		{[]string{"assign the new server"}, "the new server stays in the cluster, possibly partly installed. The old node is unchanged."},
		{[]string{"reset the server", "delete its node"}, "the old server is still wiped if the request was already sent. Retry to continue."},
	},
	RetryHelp: "Resumes the replacement and the new server's install.",
	Duration:  20 * time.Minute,
	Page: Page{
		Label: "Replace server", Heading: "Replace %s", Common: true, WorksWhenOff: true, Keywords: "with another swap hardware broken lost",
		Summary: "Installs another server with the same role and config. The old node is removed from the cluster and wiped.",
	},
}

// ReplaceOptions names the new server and what it inherits.
type ReplaceOptions struct {
	Confirmation
	With        string `json:"with,omitempty" of:"free server" doc:"the new server; must be unassigned, or assigned to this cluster" label:"New server" page:"main"`
	KeepName    bool   `json:"keepName,omitempty" doc:"reuse the old node's name; the old node is removed first" label:"Keep node name" hint:"The old node is removed first."`
	KeepAddress bool   `json:"keepAddress,omitempty" doc:"reuse the old node's private address; the old node is removed first" label:"Keep private address" hint:"The old node is removed first."`
	Lost        bool   `json:"lost,omitempty" doc:"the old server is permanently lost: remove it from the cluster without contacting it. Its disk is not wiped" label:"Server is permanently lost" hint:"It is only detached. Its disk is not wiped."`
	Pods        string `json:"pods,omitempty" enum:"ask,leave,stop" default:"ask" doc:"how to handle pods that cannot be evicted: prompt (ask), leave them until the old node stops (leave), or skip the drain (stop)" label:"Unevictable pods"`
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
