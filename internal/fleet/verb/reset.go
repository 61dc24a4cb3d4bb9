package verb

import (
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Reset deletes a node's data.
var Reset = Verb{
	Kind: "server.reset", Title: "Reset", ProgressTitle: "Resetting", Noun: "reset", Alias: "wipe", StopsNode: true, Wipes: true, NodesOnly: true,
	Short:   "Delete the data of nodes, or some of their volumes",
	Options: ResetOptions{},
	Does: []string{
		"The pods of the node move to other nodes. A control plane leaves etcd if its etcd data is deleted. Then Talos deletes its volumes and reboots.",
		"Without its machine config (volume STATE), the server is no node any more. It keeps its place in the cluster here: install it again, or take it out.",
		"If the machine config stays, the node comes back with empty volumes, and takes pods again.",
	},
	Loses: "the volumes that you choose, else all that Talos keeps: the machine config, what pods keep on the disk, images, logs, and on a control plane its copy of etcd. Your own volumes, swap and the partitions of machine.disks stay, unless you name them.",
	Guards: []string{
		downtimeGuards[0], downtimeGuards[1],
		"A control plane that etcd needs for its quorum, or its last member, is not reset, unless you accept that.",
		"If the server comes back with its data, the operation fails and says so.",
	},
	CancelEffects: []CancelEffect{{nil, "nothing: it is a node as before, and takes pods again."}, {[]string{"reset the server"}, "a server whose data is still deleted, if the order was already sent."}},
	RetryHelp:     "If the server is wiped by now, it continues from there. Otherwise it starts over.",
	Duration:      5 * time.Minute,
	Page: Page{
		Keywords: "wipe erase volumes disks",
		Summary:  "Its pods move to other nodes. Then Talos deletes the volumes that you choose, and reboots.",
	},
}

// ResetOptions selects what a reset deletes.
type ResetOptions struct {
	Confirmation
	Volumes    string `json:"volumes,omitempty" doc:"volumes to delete, with commas between them: EPHEMERAL,u-data. Without it: all volumes of Talos. none: only the disks that you name" label:"Delete" page:"main" of:"volumes"`
	Disks      string `json:"disks,omitempty" doc:"other disks to wipe, by WWID or serial:NUMBER, with commas between them" label:"Wipe other disks, too" of:"disks"`
	WholeDisk  bool   `json:"wholeDisk,omitempty" doc:"wipe the whole system disk, Talos too: the server does not boot from it any more" label:"Wipe the whole system disk" loses:"Talos itself: the server no longer boots from this disk."`
	Pods       string `json:"pods,omitempty" enum:"ask,leave,stop" default:"ask" doc:"pods that cannot leave the node: ask what to do (ask), leave them until it stops (leave), or move no pod at all (stop)" label:"Pods that cannot leave"`
	LoseQuorum bool   `json:"loseQuorum,omitempty" doc:"accept that etcd has no quorum without it. If it is the last control plane, the cluster and all its data are lost" label:"Accept that etcd loses its quorum" loses:"The quorum of etcd. If this is the last control plane, the cluster and all its data."`
}

// MovesPods reports whether pods are evicted first.
func (o ResetOptions) MovesPods() bool { return o.Pods != "stop" }

// LeavesStuckPods reports whether pods that cannot be evicted stay without a question.
func (o ResetOptions) LeavesStuckPods() bool { return o.Pods == "leave" }

// AllowsQuorumLoss reports whether the user accepts that etcd loses its quorum.
func (o ResetOptions) AllowsQuorumLoss() bool { return o.LoseQuorum }

// LeavesEtcd reports whether the etcd member is certain to be removed. Other resets remove it only if they delete its data
// volume, which only the node knows.
func (o ResetOptions) LeavesEtcd() bool { return o.DeletesConfig() }

func (o ResetOptions) VolumeNames() []string { return fleet.SplitList(o.Volumes, ",") }

func (o ResetOptions) DiskNames() []string { return fleet.SplitList(o.Disks, ",") }

// DeletesConfig reports whether the reset deletes the machine config, so that the server is no longer a node.
func (o ResetOptions) DeletesConfig() bool {
	return o.WholeDisk || o.Volumes == "" || slices.Contains(o.VolumeNames(), "STATE")
}
