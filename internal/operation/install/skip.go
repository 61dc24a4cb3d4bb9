package install

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	stepWaitKubernetes = operation.WaitForKubernetesStep
	stepLabel          = "label the node"
)

// joinSkipRules allows skipping the last steps of the operations that make a server a node.
func (o *Operations) joinSkipRules() map[string]workflow.SkipRule {
	return map[string]workflow.SkipRule{
		stepWaitKubernetes: {
			Consequence: "The manager does not wait for the node. The server counts as not Ready until its node is Ready.",
			Fallback:    o.ServerStep(o.onSkipWaitReady),
		},
		stepLabel: {
			Consequence: "The node's labels and taints are set later, once it registers with Kubernetes. " +
				"If a rule taints it, it has config drift until the next apply.",
			Fallback: o.ServerStep(o.onSkipLabel),
		},
	}
}

// onSkipWaitReady replaces waitForNodeReady. It still sets Configured, because the server may be Broken if this is a retry.
func (o *Operations) onSkipWaitReady(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	return o.SetServerState(ctx, s, fleet.Configured)
}

// onSkipLabel replaces labelNode.
func (o *Operations) onSkipLabel(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if err := o.Store.RevokeConfigCode(ctx, s.ID); err != nil { // as labelNode does
		return err
	}
	return o.setFinalState(ctx, run, s)
}

func (o *Operations) setFinalState(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if run.Operation().Outcome == operation.NoCNIOutcome {
		return o.Store.SetStateWithReason(ctx, s.ID, s.State, fleet.Unhealthy, fleet.NoCNIReason)
	}
	return o.SetServerState(ctx, s, finalState(run))
}

// finalState returns the server's state at the end of the operation: Ready, or Unhealthy if the wait for that was skipped
// or no CNI is installed. Package reconcile takes over in both cases.
func finalState(run *workflow.Run) fleet.State {
	skipped := slices.ContainsFunc(run.Operation().Steps, func(s fleet.OperationStep) bool {
		return s.Name == stepWaitKubernetes && s.State == fleet.Skipped
	})
	if skipped || run.Operation().Outcome == operation.NoCNIOutcome {
		return fleet.Unhealthy
	}
	return fleet.Ready
}
