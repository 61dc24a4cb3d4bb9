package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) drainDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Drain, Precheck: checkIsKubernetesNode, Confirmation: o.drainQuestion, RetryPoint: o.downtimeRetryPoint, OnFail: o.releaseCordon, OnCancel: o.releaseCordon,
		Steps: operation.FixedSteps(slices.Concat(
			[]workflow.Step{{Name: inspectNodeStep, Do: o.RequestStep(o.askAboutBlockedPods)}},
			o.drainSteps(),
			[]workflow.Step{{Name: "leave it cordoned", Do: o.RequestStep(o.makeCordonPermanent)}},
		)...),
	}
}

// checkIsKubernetesNode refuses a server that is not a node of a bootstrapped cluster.
func checkIsKubernetesNode(_ context.Context, req operation.Request) error {
	if req.Server.IsNode() && !req.Cluster.BootstrappedAt.IsZero() {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s is not a running node of a known cluster", req.Server.Name).
		WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("check its state: %s", fleet.Command("server show", req.Server.Ref()))
}

func (o *Operations) drainQuestion(ctx context.Context, req operation.Request) (fleet.Question, error) {
	q := fleet.Question{Title: fmt.Sprintf("Drain node %s?", req.Server.Hostname()), Answers: []string{req.Server.Name}}
	pods, err := o.previewPods(ctx, req, stopOf(req))
	if o.isOff(ctx, req.Server) {
		pods = "Its server is powered off, so its pods are deleted and their volumes are released. " +
			"It has the taint node.kubernetes.io/out-of-service until it is back."
	}
	q.Text = q.Title + " " + pods
	return q, err
}

// makeCordonPermanent turns the operation's cordon into one that only a person removes.
func (o *Operations) makeCordonPermanent(ctx context.Context, run *workflow.Run, req operation.Request) error {
	state, err := downtimeKey.Get(run)
	if err != nil {
		return err
	}
	state.KeepCordon = !state.CordonedByOther // a cancellation from now on removes that cordon too
	if err := downtimeKey.Set(ctx, run, state); err != nil {
		return err
	}
	return o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) error {
		if err := o.cordonPermanently(ctx, run, req, k); err != nil {
			return err
		}
		stayed, err := k.AssessNode(ctx, stopOf(req))
		if err != nil {
			return err
		}
		reportRemainingPods(ctx, run, stayed.Pods)
		return nil
	})
}

// reportRemainingPods sets the drain's outcome to the number of pods still on the node.
func reportRemainingPods(ctx context.Context, run *workflow.Run, remaining []kube.DrainPod) {
	switch len(remaining) {
	case 0:
		run.SetOutcome("") // an earlier attempt may have left some
		return
	case 1:
		run.SetOutcome("Drained, 1 pod stayed")
	default:
		run.SetOutcome(fmt.Sprintf("Drained, %d pods stayed", len(remaining)))
	}
	run.Warn(ctx, "still on the node: %s", kube.FormatPodsWithReasons(remaining))
}
