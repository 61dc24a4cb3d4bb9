package verb

import "time"

// Leave wipes a node and removes it from its cluster, which frees the server.
var Leave = Verb{
	Kind: "server.leave", Title: "Remove", ProgressTitle: "Wiping and taking out", Noun: "removal", StopsNode: true, Wipes: true, NodesOnly: true,
	Short:   "Wipe nodes and detach them from their cluster; you keep the servers",
	Options: LeaveOptions{},
	Does: []string{
		"Drains the node. A control plane leaves etcd. Talos then deletes the machine config and all node data, and reboots.",
		"Once the wipe is verified, the node is deleted from Kubernetes and the server is unassigned. You can install it in another cluster.",
		"If the cluster endpoint points to this node, it moves to another control plane.",
		"A permanently lost server is not contacted: it is only removed from etcd, Kubernetes and the cluster's records.",
	},
	Loses: "all node data: local pod data, images, logs, and on a control plane its copy of etcd. " +
		"User volumes, swap and machine.disks partitions are kept. A lost server's disk is not wiped.",
	Guards: []string{
		downtimeGuards[0],
		"You cannot remove the last control plane, or one that etcd needs for quorum.",
		"If the server comes back with its data, it stays assigned and the operation fails.",
		"A reachable server cannot be declared lost.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing: the node is unchanged, and is uncordoned."},
		{[]string{"move the endpoint"}, "the node stays in the cluster and is uncordoned. An endpoint change is not reverted."},
		{[]string{"reset the server"}, "the server is still wiped if the request was already sent. Retry to unassign it."},
		{[]string{"delete its node"}, "the server is no longer a node. Retry to unassign it."},
	},
	RetryHelp: "Continues if the server is already wiped. Otherwise starts over.",
	Duration:  5 * time.Minute,
	Page: Page{
		RemovalMode: KeepServer,
		Summary:     "Detaches the node from its cluster and wipes its data. You keep the server, unassigned.",
	},
	FollowUp: FollowUp{Command: "server install", Title: "Reuse the server", Meaning: "It is unassigned and can join another cluster."},
}

type LeaveOptions struct {
	Confirmation
	Pods string `json:"pods,omitempty" enum:"ask,leave,stop" default:"ask" doc:"how to handle pods that cannot be evicted: prompt (ask), leave them until the node stops (leave), or skip the drain (stop)" label:"Unevictable pods"`
	Lost bool   `json:"lost,omitempty" doc:"remove a permanently lost server from the cluster without contacting it. Its disk is not wiped" label:"Server is permanently lost" hint:"It is not contacted, drained or wiped." summary:"It is removed from etcd, Kubernetes and its cluster. The server is not contacted, and must never boot from its disk again."`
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
