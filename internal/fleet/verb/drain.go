package verb

import "time"

// Drain evicts the pods of a node.
var Drain = Verb{
	Kind: "server.drain", Title: "Drain", ProgressTitle: "Draining", Noun: "drain", Routine: true, KeepsState: true, NodesOnly: true,
	Short:   "Move the pods of nodes to others, and keep new ones away",
	Options: DrainOptions{},
	Does: []string{
		"The node takes no new pods, and its pods move to other nodes where possible. The server runs on.",
		"The node takes pods again when you uncordon it.",
	},
	Loses:         "nothing on its disks. Pods that move lose what they keep outside of volumes.",
	Guards:        downtimeGuards[:1],
	CancelEffects: []CancelEffect{{nil, "nothing: the node takes pods again. Pods that have moved stay where they are."}},
	RetryHelp:     "It starts over.",
	Duration:      2 * time.Minute,
	Page: Page{
		Common: true, Keywords: "evict maintenance pods",
		Summary: "Its pods move to other nodes, and it takes no new ones until you uncordon it. The server keeps running.",
	},
	FollowUp: FollowUp{Command: "server uncordon", Title: "Uncordon when your work is done", Meaning: "A drained node takes no new pods until then.", CordonedOnly: true},
}

type DrainOptions struct {
	Confirmation
	Pods string `json:"pods,omitempty" enum:"ask,leave" default:"ask" doc:"pods that cannot leave the node: ask what to do (ask), or leave them where they are (leave)" label:"Pods that cannot leave"`
}

// MovesPods always returns true.
func (o DrainOptions) MovesPods() bool { return true }

// LeavesStuckPods reports whether pods that cannot be evicted stay without a question.
func (o DrainOptions) LeavesStuckPods() bool { return o.Pods == "leave" }

// AllowsQuorumLoss returns true to skip the quorum check, because the etcd member keeps running.
func (o DrainOptions) AllowsQuorumLoss() bool { return true }
