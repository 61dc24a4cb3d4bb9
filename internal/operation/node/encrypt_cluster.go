package node

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

func (o *Operations) encryptClusterDefinition() operation.Definition {
	series := rollout.Spec{
		Verb: verb.Encrypt, CompareStep: "compare the nodes", UpToDateText: "already have the configured disk encryption", RecompareOnRetry: true, Preview: o.previewEncrypt,
		Options: rollout.TypedOptions(verb.EncryptClusterOptions.NodeOptions),
	}
	return operation.Definition{
		Verb: verb.EncryptCluster, RetryPoint: o.rollouts.RetryPointFunc(series), OnCancel: cancelChildren, Steps: operation.FixedSteps(o.rollouts.Steps(series, "encrypt one after the other")...),
		Precheck: func(ctx context.Context, req operation.Request) error { return o.rollouts.Precheck(ctx, req, series) },
		Confirmation: func(ctx context.Context, req operation.Request) (fleet.Question, error) {
			return o.rollouts.ConfirmationQuestion(ctx, req, series, fmt.Sprintf("Change the disk encryption on %%s of %s?", req.Cluster.Name), o.addPodPreviews)
		},
	}
}

// previewEncrypt describes what happens to a node's disks.
func (o *Operations) previewEncrypt(ctx context.Context, _ any, req operation.Request) (change rollout.Change, err error) {
	plan, err := o.planEncryption(ctx, req)
	if err != nil || len(plan.changes) == 0 {
		change.UpToDate = err == nil
		return change, err
	}
	change.GoesDown, change.Summary = true, plan.describe()
	change.DeletesData = stopOfEncryption(req, plan.volumesToRecreate()).Fate == kube.LosesDisks
	return change, o.checkEncryptPlan(ctx, req, plan)
}
