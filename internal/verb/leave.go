package verb

// Leave takes a node out of its cluster, and makes its server free for another use.
var Leave = Verb{
	Kind: "server.leave", Title: "Wipe and take out", Doing: "Wiping and taking out", Noun: "removal", StopsNode: true, Wipes: true, ForNodes: true,
	Short:   "Take nodes out of their cluster, and delete what is on them",
	Options: LeaveOptions{},
	Does: []string{
		"The pods of the node move to other nodes. A control plane leaves etcd. Then Talos deletes the machine config and all data of the node, and reboots.",
		"When that is proven, the node is deleted from Kubernetes, and the server belongs to no cluster any more. You can install it in another one.",
		"If the endpoint of the cluster is an address of the node, the cluster gets that of another control plane.",
		"With --lost, nothing is asked of the server: it only loses its place in etcd, in Kubernetes and in the records here.",
	},
	Takes: "all data of the node: what pods keep on its disk, images, logs, and on a control plane its copy of etcd. Your own volumes, swap and the partitions of machine.disks stay.",
	Guards: []string{
		guardsOfAway[0],
		"The last control plane of a cluster does not leave, and none without which etcd has no quorum.",
		"A server that comes back with its data is not free: the operation fails and says so.",
		"With --lost, a server that answers is refused.",
	},
	Cancelled: []Leaves{
		{nil, "nothing: it is a node as before, and takes pods again."},
		{[]string{"move the endpoint"}, "a node as before, which takes pods again. If the cluster has got another endpoint, it keeps that."},
		{[]string{"reset the server"}, "a server that is deleted all the same, once it was told to. Try it again to take it out of the records."},
		{[]string{"delete its node"}, "a server that is no node any more. Try it again to take it out of the records."},
	},
	Resumes: "If the server is wiped by now, it goes on from there. Otherwise it begins anew.",
}

// LeaveOptions are how a node leaves.
type LeaveOptions struct {
	Sure
	Pods string `json:"pods,omitempty" enum:"ask,leave,stop" default:"ask" doc:"pods that cannot leave the node: ask what to do (ask), leave them until it stops (leave), or move no pod at all (stop)"`
	Lost bool   `json:"lost,omitempty" doc:"the server is lost for good and does not answer: take it out of the cluster without it. Its disk is not wiped"`
}

// MovesPods says whether pods are moved to other nodes first.
func (o LeaveOptions) MovesPods() bool { return !o.Lost && o.Pods != "stop" }

// LeavesPods says whether pods that cannot leave stay without a question.
func (o LeaveOptions) LeavesPods() bool { return o.Pods == "leave" }

// LosesQuorum says that the quorum is never lost by it.
func (o LeaveOptions) LosesQuorum() bool { return false }

// IsLost says whether the server is said to be lost for good.
func (o LeaveOptions) IsLost() bool { return o.Lost }

// LeavesEtcd says that its member of etcd does not come back.
func (o LeaveOptions) LeavesEtcd() bool { return true }
