package verb

import "time"

// Drain evicts the pods of a node.
var Drain = Verb{
	Kind: "server.drain", Title: "Drain", ProgressTitle: "Draining", Noun: "drain", Routine: true, KeepsState: true, NodesOnly: true,
	Short:   "Cordon nodes and evict their pods",
	Options: DrainOptions{},
	Does: []string{
		"Cordons the node and evicts its pods where possible. The server keeps running.",
		"The node is unschedulable until you uncordon it.",
	},
	Loses:         "nothing on its disks. Evicted pods lose any data outside volumes.",
	Guards:        downtimeGuards[:1],
	CancelEffects: []CancelEffect{{nil, "nothing: the node is uncordoned. Evicted pods do not move back."}},
	RetryHelp:     "Starts over.",
	Duration:      2 * time.Minute,
	Page: Page{
		Common: true, Keywords: "evict maintenance pods",
		Summary: "Evicts the node's pods and marks it unschedulable until you uncordon it. The server keeps running.",
	},
	FollowUp: FollowUp{Command: "server uncordon", Title: "Uncordon after maintenance", Meaning: "A drained node accepts no new pods until then.", CordonedOnly: true},
}

type DrainOptions struct {
	Confirmation
	Pods string `json:"pods,omitempty" enum:"ask,leave" default:"ask" doc:"how to handle pods that cannot be evicted: prompt (ask), or leave them running (leave)" label:"Unevictable pods"`
}

// MovesPods always returns true.
func (o DrainOptions) MovesPods() bool { return true }

// LeavesStuckPods reports whether pods that cannot be evicted stay without a question.
func (o DrainOptions) LeavesStuckPods() bool { return o.Pods == "leave" }

// AllowsQuorumLoss returns true to skip the quorum check, because the etcd member keeps running.
func (o DrainOptions) AllowsQuorumLoss() bool { return true }
