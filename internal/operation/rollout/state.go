package rollout

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Node is a node of a roll-out and its progress.
type Node struct {
	ServerID       string     `json:"server"`
	Name           string     `json:"name"`
	Hostname       string     `json:"hostname,omitempty"` // "" unless the node has a name of its own
	Status         NodeStatus `json:"turn,omitempty"`
	OperationID    string     `json:"operation,omitempty"` // its child operation
	Reason         string     `json:"why,omitempty"`       // why it was left out or has failed
	QuestionLogged bool       `json:"asked,omitempty"`     // the log already shows its operation's question
	ChangesNetwork bool       `json:"network,omitempty"`
	NewImage       string     `json:"image,omitempty"`       // see Change
	ImageFailed    bool       `json:"imageFailed,omitempty"` // its operation failed after it had begun to install NewImage
}

// NodeName returns the node's name if it differs from its server's, or else "".
func (n Node) NodeName() string {
	if n.Hostname == n.Name {
		return ""
	}
	return n.Hostname
}

// NodeStatus is a node's progress in a roll-out.
type NodeStatus string

// A node is pending, then active, and ends as done, failed or skipped.
const (
	NodePending NodeStatus = ""
	NodeActive  NodeStatus = "under way"
	NodeDone    NodeStatus = "done"
	NodeFailed  NodeStatus = "failed"
	NodeSkipped NodeStatus = "left out"
)

// StateKey is the key of the operation value that holds a roll-out's State.
const StateKey workflow.Key[State] = "nodes"

// State is the stored progress of a roll-out.
type State struct {
	Round             string      `json:"round"`           // each round starts its own child operations
	Nodes             []Node      `json:"nodes"`           // in roll-out order
	NeedsAnotherRound bool        `json:"more,omitempty"`  // versions are upgraded one minor at a time
	AskingAbout       string      `json:"asked,omitempty"` // the failed operation or gate that a person is asked about
	Gates             GateState   `json:"gates,omitzero"`
	Window            WindowUsage `json:"night,omitzero"`
}

// WindowUsage counts the nodes that a policy's roll-out has started in one maintenance window.
type WindowUsage struct {
	From         time.Time `json:"from,omitzero"`
	NodesStarted int       `json:"nodes,omitempty"`
}

// GateState is a roll-out's progress with its cluster's gates.
type GateState struct {
	Open          bool                 `json:"open,omitempty"`  // all have passed for long enough since the last node came back
	UnreadyBefore int                  `json:"pods,omitempty"`  // unready pods before the roll-out
	PodsCounted   bool                 `json:"known,omitempty"` // UnreadyBefore is set
	WaitingSince  time.Time            `json:"began,omitzero"`
	CheckedAt     time.Time            `json:"looked,omitzero"`
	PassingSince  map[string]time.Time `json:"yes,omitempty"`  // by gate name
	Skipped       []string             `json:"left,omitempty"` // gates that a person chose to skip
}

func (s *State) IndexesWithStatus(statuses ...NodeStatus) (all []int) {
	for i, n := range s.Nodes {
		if slices.Contains(statuses, n.Status) {
			all = append(all, i)
		}
	}
	return all
}

// IsSkipped reports whether the rollout has skipped a server.
func (s *State) IsSkipped(serverID string) bool {
	return slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.ServerID == serverID && n.Status == NodeSkipped })
}

// countReachable returns the base of a max unavailable in percent. Nodes that are down must not raise it.
func (s *State) countReachable() int {
	return len(slices.DeleteFunc(slices.Clone(s.Nodes), func(n Node) bool { return n.Reason == unreachableReason }))
}

// Names returns the names of the nodes at the indexes.
func (s *State) Names(indexes []int) (names []string) {
	for _, i := range indexes {
		names = append(names, s.Nodes[i].Name)
	}
	return names
}

// State reads a roll-out's progress. It is empty if the roll-out has not started, or the operation is not a roll-out.
func (c *Controller) State(ctx context.Context, id string) (State, error) {
	state, _, err := StateKey.Read(ctx, c.ops.Store, id)
	return state, err
}
