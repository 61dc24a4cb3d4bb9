package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// lossState holds the losses that the plan did not name; see kube.Impact.Losses.
type lossState struct {
	Asked    []string `json:"asked,omitempty"`
	Accepted []string `json:"accepted,omitempty"`
}

const lossKey workflow.Key[lossState] = "losses"

// checkWorkloads assesses a drained node again, just before it stops. Pods and volumes may have come since the plan, and
// budgets may have been spent since the drain.
func (o *Operations) checkWorkloads(ctx context.Context, run *workflow.Run, req operation.Request, stop kube.Stop) error {
	if !needsDrain(req) {
		return nil
	}
	drained, err := drainedKey.Get(run)
	if err != nil {
		return err
	}
	stop.Drained = drained
	return o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) error {
		impact, err := o.assessAndCheckLosses(ctx, run, req, k, stop)
		if blocked := lists.Filter(impact.Pods, kube.DrainPod.IsBlocked); err == nil && len(blocked) > 0 {
			return o.handleStuckPods(ctx, run, req, blocked)
		}
		return err
	})
}

// assessAndCheckLosses asks before an operation loses a volume or a workload that its confirmed plan did not name.
func (o *Operations) assessAndCheckLosses(
	ctx context.Context, run *workflow.Run, req operation.Request, k *kube.Cluster, stop kube.Stop,
) (kube.Impact, error) {
	if stop.Fate < kube.LosesDisks {
		return k.AssessNode(ctx, stop)
	}
	snapshot, err := k.DrainSnapshot(ctx)
	if err != nil {
		return kube.Impact{}, err
	}
	impact := snapshot.Assess(stop)
	state, err := takeLossAnswer(ctx, run, req)
	if err != nil {
		return impact, err
	}
	confirmed, err := operation.ConfirmedLosses(run)
	if err != nil {
		return impact, err
	}

	accepted := slices.Concat(confirmed, state.Accepted)
	state.Asked = lists.Filter(impact.Losses(), func(loss string) bool { return !slices.Contains(accepted, loss) })
	if len(state.Asked) == 0 {
		return impact, nil
	}
	if err := lossKey.SetBuffered(run, state); err != nil { // saved with the question, so that no earlier answer counts
		return impact, err
	}
	return impact, workflow.Ask(lossQuestion(req, impact, state.Asked))
}

// takeLossAnswer applies the answer to a lossQuestion, if there is one.
func takeLossAnswer(ctx context.Context, run *workflow.Run, req operation.Request) (lossState, error) {
	state, err := lossKey.Get(run)
	answer, isAnswered := run.Answer()
	if err != nil || !isAnswered || len(state.Asked) == 0 {
		return state, err
	}
	asked := state.Asked
	state.Asked = nil
	if !strings.EqualFold(strings.TrimSpace(answer), req.Server.Name) {
		return state, fleet.Errorf(fleet.Refused, "%s is kept: it is needed by %s", req.Server.Name, strings.Join(asked, ", ")).
			WithCause(fleet.Cause{Code: fleet.CodeWorkloads}).
			WithHint("move or delete them, then: %s", operation.RetryCommand(run))
	}
	run.Warn(ctx, "accepted the loss of %s", strings.Join(asked, ", "))
	state.Accepted = append(state.Accepted, asked...)
	return state, lossKey.Set(ctx, run, state)
}

func lossQuestion(req operation.Request, impact kube.Impact, unconfirmed []string) fleet.Question {
	name := req.Server.Name
	q := fleet.Question{
		Title:   fmt.Sprintf("Workloads depend on %s. Continue anyway?", name),
		Answers: []string{answerGiveUp, name},
		Detail: "The confirmed plan did not name " + strings.Join(unconfirmed, ", ") + "." +
			operation.JoinSentences(impact.Warnings()),
		Choices: []fleet.QuestionChoice{
			{Answer: answerGiveUp, Label: "Abort", Meaning: name + " keeps running, and is uncordoned. You can retry later."},
			{Answer: name, Label: "Continue anyway", Meaning: "Data on its disks is lost, and these workloads stay down."},
		},
	}
	q.Text = fmt.Sprintf("%s %s To continue, answer %s. To abort, answer %s", q.Title, q.Detail, name, answerGiveUp)
	return q
}
