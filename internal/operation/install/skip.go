package install

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	stepWaitKubernetes = "wait for Kubernetes"
	stepLabel          = "label the node"
)

// nodeSkips are for the last steps of what makes a server a node.
func (o *Operations) nodeSkips() map[string]workflow.Skipping {
	return map[string]workflow.Skipping{
		stepWaitKubernetes: {
			NotDone: "Nobody waits for the node to be Ready. The server counts as not Ready, until its node is seen to be.",
			Instead: o.leaveUnready,
		},
		stepLabel: {
			NotDone: "The node gets none of its labels and taints now. They are put on once it is seen to be Ready; until then its taints keep no pods away.",
			Instead: o.leaveUnlabelled,
		},
	}
}

// leaveUnready is instead of waitKubernetes: the server may be broken, and tried again.
func (o *Operations) leaveUnready(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	return o.SetServerState(ctx, s, fleet.Configured)
}

// leaveUnlabelled is instead of labelNode.
func (o *Operations) leaveUnlabelled(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if err := o.Store.Disarm(ctx, s.ID); err != nil { // as labelNode does
		return err
	}
	return o.SetServerState(ctx, s, joinedAs(run))
}

// joinedAs is what a server is at the end of what makes it a node: nobody knows that it is Ready if that was skipped.
// Package reconcile looks after both.
func joinedAs(run *workflow.Run) fleet.State {
	unseen := slices.ContainsFunc(run.Operation().Steps, func(s fleet.OperationStep) bool {
		return s.Name == stepWaitKubernetes && s.State == fleet.Skipped
	})
	if unseen {
		return fleet.Unhealthy
	}
	return fleet.Ready
}
