package rollout

import (
	"context"
	"encoding/json"
	"slices"
	"time"
)

// Node is a node of a roll-out, and how far it is.
type Node struct {
	Server    string `json:"server"` // id
	Name      string `json:"name"`
	Turn      Turn   `json:"turn,omitempty"`
	Operation string `json:"operation,omitempty"` // that is done to it, by id
	Why       string `json:"why,omitempty"`       // it is left out, or has failed
	Asked     bool   `json:"asked,omitempty"`     // the log has said that its operation asks
	Network   bool   `json:"network,omitempty"`   // its network changes
}

// Turn is how far a roll-out is with a node.
type Turn string

// A node waits, is under way, and then is done, failed or was left out.
const (
	TurnWaits  Turn = ""
	TurnIsOn   Turn = "under way"
	TurnDone   Turn = "done"
	TurnFailed Turn = "failed"
	TurnLeft   Turn = "left out"
)

// StateKey is the value of an operation that has its nodes, as a Rollout.
const StateKey = "nodes"

// State is what a roll-out remembers.
type State struct {
	Round string `json:"round"`           // each has operations of its own
	Nodes []Node `json:"nodes"`           // in their order
	More  bool   `json:"more,omitempty"`  // another round follows: versions are upgraded minor by minor
	Asked string `json:"asked,omitempty"` // the operation that has failed, or the gate that says no, about which a person is asked
	Gates Gated  `json:"gates,omitzero"`
	Night Night  `json:"night,omitzero"`
}

// Night is a maintenance window in which a policy has nodes begin.
type Night struct {
	From  time.Time `json:"from,omitzero"`
	Nodes int       `json:"nodes,omitempty"` // that have begun in it
}

// Gated is how far a roll-out is with the gates of its cluster.
type Gated struct {
	Open   bool                 `json:"open,omitempty"`  // all have said yes for their time since the last node came back
	Pods   int                  `json:"pods,omitempty"`  // that were unready before it began
	Known  bool                 `json:"known,omitempty"` // somebody has counted them
	Began  time.Time            `json:"began,omitzero"`  // since when it waits for them
	Looked time.Time            `json:"looked,omitzero"` // the last time
	Yes    map[string]time.Time `json:"yes,omitempty"`   // since when each says yes, by name
	Left   []string             `json:"left,omitempty"`  // those without which a person has it go on
}

// In are the nodes with one of these turns, as indexes.
func (r *State) In(turns ...Turn) (all []int) {
	for i, n := range r.Nodes {
		if slices.Contains(turns, n.Turn) {
			all = append(all, i)
		}
	}
	return all
}

// Names are those of some nodes.
func (r *State) Names(indexes []int) (names []string) {
	for _, i := range indexes {
		names = append(names, r.Nodes[i].Name)
	}
	return names
}

// State reads how far a roll-out is with its nodes; none if it has not begun, or is another operation.
func (c *Controller) State(ctx context.Context, id string) (r State, err error) {
	data, err := c.ops.Store.OperationValue(ctx, id, StateKey)
	if err != nil || len(data) == 0 {
		return r, err
	}
	return r, json.Unmarshal(data, &r)
}
