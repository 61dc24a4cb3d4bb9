package node

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) cordonDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Cordon, Precheck: checkIsKubernetesNode,
		Steps: operation.FixedSteps(workflow.Step{Name: "cordon the node", Do: o.RequestStep(o.cordon)}),
	}
}

func (o *Operations) cordon(ctx context.Context, run *workflow.Run, req operation.Request) error {
	return o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) error { return o.cordonPermanently(ctx, run, req, k) })
}

// cordonPermanently sets a cordon that only a person removes.
func (o *Operations) cordonPermanently(ctx context.Context, run *workflow.Run, req operation.Request, k *kube.Cluster) error {
	if err := k.Cordon(ctx, req.Server.Hostname()); err != nil {
		return err
	}
	run.Log(ctx, "node %s is cordoned until you uncordon it: %s", req.Server.Hostname(), fleet.Command("server uncordon", req.Server.Ref()))
	return o.recordCordon(ctx, req, true)
}

// recordCordon records that a node was cordoned or uncordoned. The checkup would find out only after a minute or two, and pages
// would show "Ready" until then.
func (o *Operations) recordCordon(ctx context.Context, req operation.Request, cordoned bool) error {
	open, err := o.Store.OpenFaults(ctx, req.Cluster.ID)
	if err != nil {
		return err
	}
	fault := health.CordonFault(req.Server.ID, req.Server.Hostname(), fleet.Command("server uncordon", req.Server.Ref()))
	fault.ClusterID, fault.Since, fault.Stage = req.Cluster.ID, o.Now(), fleet.StageConfirmed

	i := slices.IndexFunc(open, fault.SameAs)
	switch {
	case cordoned && i < 0:
		return o.Store.UpdateFaults(ctx, req.Cluster.ID, []fleet.Fault{fault}, nil, nil)
	case cordoned: // the checkup may have seen but not yet confirmed it
		fault.ID = open[i].ID
		return o.Store.UpdateFaults(ctx, req.Cluster.ID, nil, []fleet.Fault{fault}, nil)
	case i >= 0:
		return o.Store.UpdateFaults(ctx, req.Cluster.ID, nil, nil, []string{open[i].ID})
	}
	return nil
}
