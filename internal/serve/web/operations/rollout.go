package operations

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// rolloutData is the progress of an operation that goes through the nodes of a cluster, and what people have told it.
type rolloutData struct {
	Control rollout.Control
	Nodes   []runNode
	Pending []page.Option // nodes that can still be left out
	Active  bool          // a node is under way
}

// loadRollout returns the zero value if op is not a roll-out, or has not chosen its nodes yet.
func (s *Site) loadRollout(ctx context.Context, op fleet.Operation) (d rolloutData, err error) {
	if !verb.ByKind(op.Kind).IsRollout() {
		return d, nil
	}
	state, err := s.Rollouts.State(ctx, op.ID)
	if err != nil {
		return d, err
	}
	if d.Control, err = s.Rollouts.ControlOf(ctx, op.ID); err != nil {
		return d, err
	}
	children, err := s.loadListedChildren(ctx, state)
	if err != nil {
		return d, err
	}

	for _, n := range state.Nodes {
		skipReason := d.Control.SkipReasons[n.ServerID]
		d.Nodes = append(d.Nodes, rolloutNode(n, children[n.OperationID], skipReason, op.State.IsFinal()))
		d.Active = d.Active || n.Status == rollout.NodeActive
		if n.Status == rollout.NodePending && skipReason == "" && !op.State.IsFinal() {
			d.Pending = append(d.Pending, page.Option{Value: n.ServerID, Name: n.Name})
		}
	}
	return d, nil
}

// loadListedChildren reads the operations of the nodes that may get a row, by ID.
func (s *Site) loadListedChildren(ctx context.Context, state rollout.State) (map[string]fleet.Operation, error) {
	var ids []string
	for _, n := range state.Nodes {
		if n.OperationID != "" && (len(state.Nodes) <= page.MaxNodeRows || n.Status != rollout.NodeDone) {
			ids = append(ids, n.OperationID)
		}
	}
	all, err := s.Store.OperationsByID(ctx, ids)
	children := map[string]fleet.Operation{}
	for _, op := range all {
		children[op.ID] = op
	}
	return children, err
}

// rolloutNode returns a node's row. child is zero if it was not read, or does not exist.
func rolloutNode(n rollout.Node, child fleet.Operation, skipReason string, over bool) runNode {
	name := n.Name
	if n.NodeName() != "" {
		name += " (node " + n.NodeName() + ")"
	}
	node := runNode{Name: name, Href: "/servers/" + n.ServerID}
	if child.ID != "" && n.Status != rollout.NodePending { // a pending node's child is from the previous round
		node = newRunNode(name, child)
	}

	switch {
	case n.Status == rollout.NodeSkipped, n.Status == rollout.NodePending && skipReason != "":
		node.Status = page.Status{Tone: page.Attention, Label: "Skipped", Detail: cmp.Or(n.Reason, skipReason)}
	case n.Status == rollout.NodeDone:
		node.Href, node.Status, node.Done = operationURL(n.OperationID), page.Status{Tone: page.Ok, Label: "Done"}, true
	case node.OperationID != "": // the child is more current than the roll-out's state
	case over:
		node.Status.Label = "Not started"
	default:
		node.Status.Label = "Pending"
	}
	return node
}

// updateHeading adds the nodes' progress and the roll-out's buttons to the heading of op.
func (d rolloutData) updateHeading(h *heading, op fleet.Operation) {
	if verb.ByKind(op.Kind).IsRollout() && canCancel(op) {
		h.Buttons = d.buttons(op)
	}
	if len(d.Nodes) > 0 && !repeatsNodes(op) {
		h.setBar(statusesOf(d.Nodes))
		if d.Active {
			h.Status.Detail = ""
		}
		h.Status.Detail = describeProgress(d.Nodes, "node") + " " + h.Status.Detail
	}

	switch {
	case op.State == fleet.Succeeded && len(d.Nodes) > 0:
		if h.Status = finalStatus(d.Nodes); op.Outcome != "" {
			h.Status.Tone, h.Status.Label = page.Attention, op.Outcome
		}
	case op.State.IsFinal():
	case d.Control.StoppedBy != "":
		h.Status.Detail += " Stopping after the nodes in progress, as " + d.Control.StoppedBy + " requested."
	case d.Control.PausedBy != "":
		h.Status = page.Status{Tone: page.Attention, Label: "Paused", Detail: "No more nodes start until you resume: " + d.Control.PausedBy + " paused it. " + describeProgress(d.Nodes, "node")}
	}
}

// repeatsNodes reports whether op goes through the nodes once for each component. Its steps then show its progress better.
func repeatsNodes(op fleet.Operation) bool { return op.Kind == verb.KubernetesUpgradeVerb().Kind }

// listsNodes reports whether the page lists the nodes. Between two components, they would all look finished.
func (d rolloutData) listsNodes(op fleet.Operation) bool {
	if repeatsNodes(op) && op.State != fleet.Succeeded {
		return countDone(d.Nodes) < len(d.Nodes)
	}
	return len(d.Nodes) > 0
}

func (d rolloutData) buttons(op fleet.Operation) (all []button) {
	at, c := operationURL(op.ID), d.Control
	if c.PausedBy+c.StoppedBy != "" {
		all = append(all, button{Label: "Resume", URL: at + "/resume", Primary: true})
	} else {
		all = append(all, button{Label: "Pause", URL: at + "/pause"})
	}
	if op.Actor == fleet.PolicyActor && op.State == fleet.Waiting && !d.Active && c.PausedBy+c.StoppedBy+c.WindowOverriddenBy == "" { // it waits for its window
		all = slices.Insert(all, 0, button{Label: "Continue now", URL: at + "/resume", Primary: true})
	}
	if c.StoppedBy == "" {
		all = append(all, button{Label: "Stop after current nodes", URL: at + "/stop"})
	}
	return all
}
