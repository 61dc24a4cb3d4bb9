package verb

import (
	"slices"
	"strings"
)

// Reset deletes what is on a node.
var Reset = Verb{
	Kind: "server.reset", Title: "Reset", Doing: "Resetting", Noun: "reset", Alias: "wipe", StopsNode: true, Wipes: true, ForNodes: true,
	Short:   "Delete the data of nodes, or some of their volumes",
	Options: ResetOptions{},
	Does: []string{
		"The pods of the node move to other nodes. A control plane leaves etcd if its data of etcd goes. Then Talos deletes its volumes and reboots.",
		"Without its machine config (volume STATE), the server is no node any more. It keeps its place in the cluster here: install it again, or take it out.",
		"If the machine config stays, the node comes back with empty volumes, and takes pods again.",
	},
	Takes: "the volumes that you choose, else all that Talos keeps: the machine config, what pods keep on the disk, images, logs, and on a control plane its copy of etcd. Your own volumes, swap and the partitions of machine.disks stay, unless you name them.",
	Guards: []string{
		guardsOfAway[0], guardsOfAway[1],
		"A control plane without which etcd has no quorum, or ends, is not reset, unless you accept that.",
		"A server that comes back with its data is a failure, and is told.",
	},
	Cancelled: []Leaves{{nil, "nothing: it is a node as before, and takes pods again."}, {[]string{"reset the server"}, "a server whose data is deleted all the same, once it was told to."}},
	Resumes:   "If the server is wiped by now, it goes on from there. Otherwise it begins anew.",
}

// ResetOptions are what a reset deletes.
type ResetOptions struct {
	Sure
	Volumes    string `json:"volumes,omitempty" doc:"volumes to delete, with commas between them: EPHEMERAL,u-data. Without it: all volumes of Talos. none: only the disks that you name"`
	Disks      string `json:"disks,omitempty" doc:"other disks to wipe, by WWID or serial:NUMBER, with commas between them"`
	WholeDisk  bool   `json:"wholeDisk,omitempty" doc:"wipe the whole system disk, Talos too: the server does not boot from it any more"`
	Pods       string `json:"pods,omitempty" enum:"ask,leave,stop" default:"ask" doc:"pods that cannot leave the node: ask what to do (ask), leave them until it stops (leave), or move no pod at all (stop)"`
	LoseQuorum bool   `json:"loseQuorum,omitempty" doc:"accept that etcd has no quorum without it. If it is the last control plane, the cluster and all its data are lost"`
}

// MovesPods says whether pods are moved to other nodes first.
func (o ResetOptions) MovesPods() bool { return o.Pods != "stop" }

// LeavesPods says whether pods that cannot leave stay without a question.
func (o ResetOptions) LeavesPods() bool { return o.Pods == "leave" }

// LosesQuorum says whether it is accepted that etcd has no quorum.
func (o ResetOptions) LosesQuorum() bool { return o.LoseQuorum }

// LeavesEtcd says whether its member of etcd goes for certain. Other resets remove it if they delete the volume with its data, which only
// the node knows.
func (o ResetOptions) LeavesEtcd() bool { return o.Forgets() }

// Named are the volumes that were chosen.
func (o ResetOptions) Named() []string { return listOf(o.Volumes) }

// NamedDisks are the disks that were chosen.
func (o ResetOptions) NamedDisks() []string { return listOf(o.Disks) }

// Forgets says whether the machine config goes, and with it the node.
func (o ResetOptions) Forgets() bool {
	return o.WholeDisk || o.Volumes == "" || slices.Contains(o.Named(), "STATE")
}

func listOf(text string) (all []string) {
	for name := range strings.SplitSeq(text, ",") {
		if name = strings.TrimSpace(name); name != "" {
			all = append(all, name)
		}
	}
	return all
}
