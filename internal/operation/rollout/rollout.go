// Package rollout applies an operation to the nodes of a cluster, one after the other: workers first, then control planes. It chooses
// the next node, waits for gates and maintenance windows, and asks a person when a node fails.
//
// It does nothing to a node itself. Each node gets a child operation, which moves its pods and waits until it is healthy again.
package rollout

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Controller runs roll-outs, and lets people pause, resume and stop them. It keeps all state in the store.
type Controller struct{ ops *operation.Runner }

// New returns a controller that starts child operations through ops.
func New(ops *operation.Runner) *Controller { return &Controller{ops} }

// Spec describes what a roll-out does to each node.
type Spec struct {
	Verb verb.Verb
	// Options derives the options for one node from the options of the roll-out.
	Options func(whole any) any
	// Preview returns what the operation would change on one node.
	Preview          func(ctx context.Context, whole any, in operation.Request) (Change, error)
	CompareStep      string // name of the step that chooses the nodes
	UpToDateText     string // ends the sentence "The nodes of prod …" if no node needs anything
	InstallStep      string // the step from which a node may have its Change.NewImage on the disk
	RecompareOnRetry bool   // all nodes are compared again, because finished nodes then need nothing
	// RunsNewImage reports whether a node has booted the Change.NewImage of its operation. It is required with InstallStep.
	RunsNewImage func(ctx context.Context, child fleet.Operation, s fleet.Server) (bool, error)
}

// TypedOptions adapts f to Spec.Options. W is the type of the rollout's options, and O that of a node's.
func TypedOptions[W, O any](f func(W) O) func(any) any {
	return func(whole any) any { return f(whole.(W)) }
}

// TypedPreview adapts f to Spec.Preview, with the same type parameters as TypedOptions.
func TypedPreview[W, O any](
	f func(context.Context, W, operation.TypedRequest[O]) (Change, error),
) func(context.Context, any, operation.Request) (Change, error) {
	return func(ctx context.Context, whole any, req operation.Request) (Change, error) {
		return f(ctx, whole.(W), operation.Typed[O](req))
	}
}

// Steps returns a roll-out's two steps: the first chooses the nodes, and the second, named advanceStep, works through them.
func (c *Controller) Steps(spec Spec, advanceStep string) []workflow.Step {
	return []workflow.Step{
		{Name: spec.CompareStep, Do: func(ctx context.Context, run *workflow.Run) error { return c.chooseNodes(ctx, run, spec) }},
		{Name: advanceStep, Do: func(ctx context.Context, run *workflow.Run) error { return c.Advance(ctx, run, spec) }},
	}
}

// RetryPointFunc returns the function that resumes a stopped roll-out with its remaining nodes.
func (c *Controller) RetryPointFunc(spec Spec) operation.RetryFunc {
	return func(ctx context.Context, op fleet.Operation, _ fleet.Server) (string, []workflow.Edit, error) {
		if !operation.HasReachedStep(op, spec.CompareStep) { // it has not been confirmed yet
			return "", nil, nil
		}
		state, err := c.State(ctx, op.ID)
		if err != nil {
			return "", nil, err
		}
		if err := c.checkFirstNodes(ctx, op, spec, state); err != nil {
			return "", nil, err
		}
		if err := c.ClearPauseAndStop(ctx, op.ID); err != nil {
			return "", nil, err
		}
		if spec.RecompareOnRetry || len(state.Nodes) == 0 {
			return spec.CompareStep, workflow.Clear(StateKey), nil
		}
		state.Round, state.AskingAbout, state.Gates = fleet.NewID(), "", GateState{UnreadyBefore: state.Gates.UnreadyBefore, PodsCounted: state.Gates.PodsCounted}
		for _, i := range state.IndexesWithStatus(NodeActive, NodeFailed) {
			state.Nodes[i].Status, state.Nodes[i].OperationID, state.Nodes[i].Reason = NodePending, "", ""
		}
		return "", []workflow.Edit{StateKey.To(state)}, nil
	}
}
