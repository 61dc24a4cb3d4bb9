package node

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) uncordonDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Uncordon, Precheck: checkIsKubernetesNode,
		Steps: operation.FixedSteps(workflow.Step{Name: "uncordon the node", Do: o.RequestStep(o.uncordon)}),
	}
}

func (o *Operations) uncordon(ctx context.Context, run *workflow.Run, req operation.Request) error {
	return o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) error {
		if err := k.Uncordon(ctx, req.Server.Hostname()); err != nil {
			return err
		}
		run.Log(ctx, "node %s is now uncordoned", req.Server.Hostname())
		return o.recordCordon(ctx, req, false)
	})
}
