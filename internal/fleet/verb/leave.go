package verb

import "time"

// Leave wipes a node and removes it from its cluster, which frees the server.
var Leave = Verb{
	Kind: "server.leave", Title: "Wipe and take out", ProgressTitle: "Wiping and taking out", Noun: "removal", StopsNode: true, Wipes: true, NodesOnly: true,
	Short:   "Take nodes out of their cluster, and delete what is on them",
	Options: LeaveOptions{},
	Does: []string{
		"The pods of the node move to other nodes. A control plane leaves etcd. Then Talos deletes the machine config and all data of the node, and reboots.",
		"When that is proven, the node is deleted from Kubernetes, and the server belongs to no cluster any more. You can install it in another one.",
		"If the endpoint of the cluster is an address of the node, the cluster gets the address of another control plane.",
		"A server that is lost for good is not contacted: it is only removed from etcd, from Kubernetes and from the records here.",
	},
	Loses: "all data of the node: what pods keep on its disk, images, logs, and on a control plane its copy of etcd. Your own volumes, swap and the partitions of machine.disks stay.",
	Guards: []string{
		downtimeGuards[0],
		"The last control plane of a cluster cannot leave, nor can a control plane that etcd needs for its quorum.",
		"A server that comes back with its data is not free: the operation fails and says so.",
		"A server that still answers cannot be given up as lost.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing: it is a node as before, and takes pods again."},
		{[]string{"move the endpoint"}, "a node as before, which takes pods again. If the endpoint has changed, the new one stays."},
		{[]string{"reset the server"}, "a server that is still wiped, if the order was already sent. Try it again to take it out of the records."},
		{[]string{"delete its node"}, "a server that is no node any more. Try it again to take it out of the records."},
	},
	RetryHelp: "If the server is wiped by now, it continues from there. Otherwise it starts over.",
	Duration:  5 * time.Minute,
	Page: Page{
		Label: "Wipe and remove", Common: true, WorksWhenOff: true, Keywords: "delete leave take out decommission lost",
		Summary: "It leaves its cluster, and Talos deletes its data. You keep the server, free for another use.",
	},
	FollowUp: FollowUp{Command: "server install", Title: "Use it in another cluster", Meaning: "The server is free, and stays yours."},
}

type LeaveOptions struct {
	Confirmation
	Pods string `json:"pods,omitempty" enum:"ask,leave,stop" default:"ask" doc:"pods that cannot leave the node: ask what to do (ask), leave them until it stops (leave), or move no pod at all (stop)" label:"Pods that cannot leave"`
	Lost bool   `json:"lost,omitempty" doc:"the server is lost for good and does not answer: take it out of the cluster without it. Its disk is not wiped" label:"The server is broken and never comes back" hint:"It only leaves the cluster. Its disk is not wiped." summary:"It is removed from etcd, from Kubernetes and from its cluster. The server is not contacted, and must never start again with its disk."`
}

// MovesPods reports whether pods are evicted first.
func (o LeaveOptions) MovesPods() bool { return !o.Lost && o.Pods != "stop" }

// LeavesStuckPods reports whether pods that cannot be evicted stay without a question.
func (o LeaveOptions) LeavesStuckPods() bool { return o.Pods == "leave" }

// AllowsQuorumLoss returns false: this operation must never break the quorum.
func (o LeaveOptions) AllowsQuorumLoss() bool { return false }

// IsLost reports whether the user declared the server permanently lost.
func (o LeaveOptions) IsLost() bool { return o.Lost }

// LeavesEtcd returns true: the node's etcd member does not come back.
func (o LeaveOptions) LeavesEtcd() bool { return true }
