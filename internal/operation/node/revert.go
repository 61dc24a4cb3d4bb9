package node

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) revertWork() operation.Definition {
	return operation.Definition{Verb: verb.Revert, Precheck: o.mayEndTrial, Steps: operation.FixedSteps(workflow.Step{Name: "take the config back", Do: o.takeBack})}
}

// takeBack gives the node what it would take back by itself.
func (o *Operations) takeBack(ctx context.Context, run *workflow.Run) error {
	return o.endTrial(ctx, run, func(_, before []byte) []byte { return before }, "%s runs again what it ran before")
}
