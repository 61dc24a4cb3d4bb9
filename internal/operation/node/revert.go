package node

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) revertDefinition() operation.Definition {
	return operation.Definition{Verb: verb.Revert, Precheck: o.checkTrialActive, Steps: operation.FixedSteps(workflow.Step{Name: "take the config back", Do: o.revertConfig})}
}

// revertConfig ends a trial early by applying the node's previous config.
func (o *Operations) revertConfig(ctx context.Context, run *workflow.Run) error {
	return o.finishTrial(ctx, run, func(_, before []byte) []byte { return before }, "%s reverted to its previous config")
}
