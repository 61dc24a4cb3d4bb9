package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) drainWork() operation.Definition {
	return operation.Definition{
		Verb: verb.Drain, Precheck: mayEmpty, Confirmation: o.askDrain, RetryPoint: o.again, OnFail: o.uncordonOwn, OnCancel: o.uncordonOwn,
		Steps: operation.FixedSteps(slices.Concat(
			[]workflow.Step{{Name: firstStep, Do: o.lookFirst}}, o.emptying(), []workflow.Step{{Name: "leave it cordoned", Do: o.leaveCordoned}},
		)...),
	}
}

// mayEmpty refuses a server that Kubernetes knows nothing of.
func mayEmpty(_ context.Context, in operation.Request) error {
	if in.Server.IsNode() && !in.Cluster.BootstrappedAt.IsZero() {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s runs as no node of a cluster here", in.Server.Name).
		WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("see what it is: %s", fleet.Command("server show", in.Server.Name))
}

func (o *Operations) askDrain(ctx context.Context, in operation.Request) (fleet.Question, error) {
	q := fleet.Question{Title: fmt.Sprintf("Drain node %s?", in.Server.Hostname()), Answers: []string{in.Server.Name}}
	guests, err := o.guests(ctx, in)
	if err != nil {
		return q, err
	}
	q.Text = q.Title + " " + partings(guests, "These stay on it")
	return q, nil
}

// leaveCordoned makes our cordon one that only a person ends.
func (o *Operations) leaveCordoned(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	a, err := awayOf(run)
	if err != nil {
		return err
	}
	a.Leaves = !a.Foreign // who cancels this from now on means that cordon, too
	if err := run.Set(ctx, awayKey, a); err != nil {
		return err
	}
	return o.withKubernetes(ctx, in.Cluster.ID, func(k *kube.Cluster) error {
		if err := k.Cordon(ctx, in.Server.Hostname()); err != nil {
			return err
		}
		stayed, err := k.PodsToEvict(ctx, in.Server.Hostname(), false)
		if err != nil {
			return err
		}
		reportStayed(ctx, run, stayed)
		run.Log(ctx, "node %s takes no pods until somebody uncordons it: %s", in.Server.Hostname(), fleet.Command("server uncordon", in.Server.Name))
		return o.noteCordon(ctx, in, true)
	})
}

// reportStayed has a drain end with the number of pods that are still on the node.
func reportStayed(ctx context.Context, run *workflow.Run, stayed []kube.DrainPod) {
	switch len(stayed) {
	case 0:
		run.SetOutcome("") // an earlier attempt may have left some
		return
	case 1:
		run.SetOutcome("Drained, 1 pod stayed")
	default:
		run.SetOutcome(fmt.Sprintf("Drained, %d pods stayed", len(stayed)))
	}
	run.Warn(ctx, "still on the node: %s", why(stayed))
}
