package operations

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// rolloutData is how far an operation is that goes through the nodes of a cluster.
type rolloutData struct {
	ID      string
	Paused  string // by whom
	Window  string // maintenance window that it waits for, "" for none
	Stops   string // who wants that
	Over    bool
	Nodes   []rolledNode
	Waiting []page.Option // nodes that can be left out
	States  page.Shares
	Squares []page.SquareGroup // all of them, where there are many
}

type rolledNode struct {
	Name, Href string
	Status     page.Status
}

// nodesListed is how many nodes have a line each; of more, only those that are not just waiting or done.
const nodesListed = 24

func (s *Site) rolloutData(ctx context.Context, op fleet.Operation) (d rolloutData, err error) {
	if !verb.ByKind(op.Kind).IsRollout() {
		return d, nil
	}
	r, err := s.Rollouts.State(ctx, op.ID)
	if err != nil {
		return d, err
	}
	wish, err := s.Rollouts.ControlOf(ctx, op.ID)
	if err != nil {
		return d, err
	}
	children, err := s.Store.Operations(ctx, store.OperationFilter{ParentID: op.ID})
	if err != nil {
		return d, err
	}
	steps := map[string]fleet.Operation{}
	for _, c := range children {
		steps[c.ID] = c
	}

	d = rolloutData{ID: op.ID, Paused: wish.PausedBy, Stops: wish.StoppedBy, Over: op.State.IsFinal()}
	if op.Actor == fleet.PolicyActor && wish.PausedBy+wish.StoppedBy+wish.WindowOverriddenBy == "" && op.State == fleet.Waiting && !slices.ContainsFunc(r.Nodes, func(n rollout.Node) bool { return n.Status == rollout.NodeActive }) {
		d.Window = op.WaitingFor
	}
	squares := page.SquareGroup{Name: "In their order"}
	for _, n := range r.Nodes {
		row := rolledNode{Name: n.Name, Href: "/servers/" + n.ServerID, Status: rolledStatus(n, steps[n.OperationID])}
		if n.OperationID != "" {
			row.Href = "/operations/" + n.OperationID
		}
		d.States.Add(page.Share{Tone: row.Status.Tone, Label: row.Status.Label})
		squares.Squares = append(squares.Squares, page.Square{Href: row.Href, Title: n.Name + ": " + row.Status.Label, Tone: row.Status.Tone})
		if n.Status == rollout.NodePending {
			d.Waiting = append(d.Waiting, page.Option{Value: n.Name, Name: n.Name})
		}
		if len(r.Nodes) <= nodesListed || n.Status != rollout.NodePending && n.Status != rollout.NodeDone {
			d.Nodes = append(d.Nodes, row)
		}
	}
	if len(r.Nodes) > nodesListed {
		d.Squares = []page.SquareGroup{squares}
	}
	return d, nil
}

func rolledStatus(n rollout.Node, op fleet.Operation) page.Status {
	switch n.Status {
	case rollout.NodeDone:
		return page.Status{Tone: page.Ok, Label: "Done"}
	case rollout.NodeFailed:
		return page.Status{Tone: page.Broken, Label: "Failed", Detail: n.Reason}
	case rollout.NodeSkipped:
		return page.Status{Tone: page.Attention, Label: "Left out", Detail: n.Reason}
	case rollout.NodeActive:
		if op.State == fleet.Asking {
			return page.Status{Tone: page.Attention, Label: "Asks you", Detail: op.Question.Title}
		}
		return page.Status{Tone: page.Working, Label: "Under way", Detail: op.Step}
	}
	return page.Status{Label: "Waits"}
}

// PauseRollout has a roll-out begin with no other node.
func (s *Site) PauseRollout(w http.ResponseWriter, r *http.Request) error {
	return s.wish(w, r, s.Rollouts.Pause, "Paused: no other node is begun with")
}

// ResumeRollout has a paused roll-out go on.
func (s *Site) ResumeRollout(w http.ResponseWriter, r *http.Request) error {
	return s.wish(w, r, s.Rollouts.Resume, "Resumed")
}

// StopRollout has a roll-out end when the nodes that are away are back.
func (s *Site) StopRollout(w http.ResponseWriter, r *http.Request) error {
	return s.wish(w, r, s.Rollouts.Stop, "It stops when the nodes that are away are back")
}

// LeaveOut has a roll-out leave out a node.
func (s *Site) LeaveOut(w http.ResponseWriter, r *http.Request) error {
	node := strings.TrimSpace(r.PostFormValue("node"))
	return s.wish(w, r, func(ctx context.Context, actor, id string) error {
		return s.Rollouts.LeaveOut(ctx, actor, id, node, r.PostFormValue("why"))
	}, node+" is left out")
}

func (s *Site) wish(w http.ResponseWriter, r *http.Request, do func(ctx context.Context, actor, id string) error, done string) error {
	id := r.PathValue("id")
	if err := do(r.Context(), access.Actor(r.Context()), id); err != nil {
		return s.RejectForm(w, r, s.Operation, err)
	}
	return s.RedirectDone(w, r, "/operations/"+id, done)
}
