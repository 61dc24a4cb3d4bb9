package node

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) uncordonWork() operation.Definition {
	return operation.Definition{Verb: verb.Uncordon, Precheck: mayEmpty, Steps: operation.FixedSteps(workflow.Step{Name: "uncordon the node", Do: o.uncordon})}
}

func (o *Operations) uncordon(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	return o.withKubernetes(ctx, in.Cluster.ID, func(k *kube.Cluster) error {
		if err := k.Uncordon(ctx, in.Server.Hostname()); err != nil {
			return err
		}
		run.Log(ctx, "node %s takes pods", in.Server.Hostname())
		return o.noteCordon(ctx, in, false)
	})
}
