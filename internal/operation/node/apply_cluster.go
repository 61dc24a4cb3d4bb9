package node

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
)

// The nodes of a cluster get their machine configs one after the other, each in an apply operation of its own. Workers come
// first, so that a harmful config is discovered where it does the least damage.
func (o *Operations) applyClusterDefinition() operation.Definition {
	series := rollout.Spec{
		Verb: verb.Apply, CompareStep: "compare the nodes",
		UpToDateText: "already run the saved machine config", RecompareOnRetry: true,
		Preview: rollout.TypedPreview(o.previewApply),
		Options: rollout.TypedOptions(verb.ApplyClusterOptions.NodeOptions),
	}
	return operation.Definition{
		Verb: verb.ApplyCluster, RetryPoint: o.rollouts.RetryPointFunc(series), OnCancel: cancelChildren, Steps: operation.FixedSteps(o.rollouts.Steps(series, "configure one after the other")...),
		Precheck: func(ctx context.Context, req operation.Request) error { return o.rollouts.Precheck(ctx, req, series) },
		Confirmation: func(ctx context.Context, req operation.Request) (fleet.Question, error) {
			return o.applyClusterQuestion(ctx, req, series)
		},
	}
}

// applyClusterQuestion also names the upgrade that the nodes need besides.
func (o *Operations) applyClusterQuestion(ctx context.Context, req operation.Request, series rollout.Spec) (fleet.Question, error) {
	q, err := o.rollouts.ConfirmationQuestion(ctx, req, series, fmt.Sprintf("Apply the machine config to %%s of %s?", req.Cluster.Name), o.addPodPreviews)
	if err != nil {
		return q, err
	}
	nodes, err := o.rollouts.SelectServers(ctx, req)
	if err != nil {
		return q, err
	}
	note, err := o.pendingUpgradeNote(ctx, nodes)
	switch {
	case note == "":
	case q.Text == "": // there is nothing to apply
		q.Title += " However, " + note
	default:
		q.Text += " Also, " + note
	}
	return q, err
}

// previewApply describes what changes on a node. A node that already has its config is not rebooted.
func (o *Operations) previewApply(ctx context.Context, _ any, req applyRequest) (change rollout.Change, err error) {
	if s := req.Server; req.Actor == fleet.PolicyActor && (s.DriftedFields == 0 || s.ManualApplyReason() != "") {
		return rollout.Change{UpToDate: s.DriftedFields == 0, Summary: "Left unchanged: it " + s.ManualApplyReason() + "."}, nil
	}
	plan, err := o.planApply(ctx, req)
	if err != nil {
		return change, err
	}
	change.UpToDate, change.GoesDown, change.Summary = plan.isNoop() || plan.runsWanted && plan.bootsWanted, plan.reboots, plan.summary()
	if plan.FatalReason != "" {
		change.Summary += " Left unchanged: " + plan.FatalReason + "."
	}
	change.Warnings = formatWarnings(plan.warnings)
	if plan.reboots {
		change.Warnings = append(change.Warnings, "Requires a reboot.")
	}
	change.Summary += operation.JoinSentences(change.Warnings)
	if change.ChangesNetwork = plan.changesNetwork(); change.ChangesNetwork {
		change.Notes, change.Warnings = append(change.Notes, plan.networkNote()), append(change.Warnings, plan.networkNote())
	}
	return change, nil
}
