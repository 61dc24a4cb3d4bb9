package verb

import (
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Reset deletes a node's data.
var Reset = Verb{
	Kind: "server.reset", Title: "Reset", ProgressTitle: "Resetting", Noun: "reset", Alias: "wipe", StopsNode: true, Wipes: true, NodesOnly: true,
	Short:   "Wipe nodes or selected volumes; the servers stay assigned to their cluster",
	Options: ResetOptions{},
	Does: []string{
		"Drains the node. A control plane leaves etcd if its etcd data is deleted. Then Talos deletes its volumes and reboots.",
		"Without its machine config (the STATE volume), the server is no longer a node. It stays assigned to the cluster: reinstall or detach it.",
		"If the machine config is kept, the node comes back with empty volumes and is uncordoned.",
	},
	Loses: "the selected volumes, or by default all Talos data: the machine config, local pod data, images, logs, and on a control plane its copy of etcd. User volumes, swap and machine.disks partitions are kept unless you select them.",
	Guards: []string{
		downtimeGuards[0], downtimeGuards[1],
		"The last etcd member, or one needed for quorum, is not reset unless you allow it.",
		"If the server comes back with its data, the operation fails.",
	},
	CancelEffects: []CancelEffect{{nil, "nothing: the node is unchanged, and is uncordoned."}, {[]string{"reset the server"}, "the data is still deleted if the request was already sent."}},
	RetryHelp:     "Continues if the server is already wiped. Otherwise starts over.",
	Duration:      5 * time.Minute,
	Page: Page{
		Label: "Reset volumes", Heading: "Reset %s", Keywords: "wipe erase volumes disks",
		Summary: "Drains the node. Talos then deletes the selected volumes and reboots.",
	},
}

// ResetOptions selects what a reset deletes.
type ResetOptions struct {
	Confirmation
	Volumes    string `json:"volumes,omitempty" doc:"comma-separated volumes to delete, such as EPHEMERAL,u-data. Defaults to all Talos volumes; none wipes only the specified disks" label:"Volumes to delete" page:"main" of:"volumes"`
	Disks      string `json:"disks,omitempty" doc:"comma-separated additional disks to wipe, by WWID or serial:NUMBER" label:"Wipe additional disks" of:"disks"`
	WholeDisk  bool   `json:"wholeDisk,omitempty" doc:"wipe the whole system disk, including Talos; the server no longer boots from it" label:"Wipe the whole system disk" loses:"Talos itself: the server no longer boots from this disk."`
	Pods       string `json:"pods,omitempty" enum:"ask,leave,stop" default:"ask" doc:"how to handle pods that cannot be evicted: prompt (ask), leave them until the node stops (leave), or skip the drain (stop)" label:"Unevictable pods"`
	LoseQuorum bool   `json:"loseQuorum,omitempty" doc:"allow etcd to lose quorum. If it is the last control plane, the cluster and all its data are lost" label:"Allow quorum loss" loses:"etcd quorum. If this is the last control plane, the cluster and all its data."`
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
