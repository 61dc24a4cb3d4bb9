package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Answers to the question about pods that cannot be evicted.
const (
	answerWait   = "wait"
	answerLeave  = "leave"
	answerGiveUp = "give-up"
)

// stuckPodsState tracks the decision about pods that cannot be evicted. It covers only the pods stuck at that moment; others
// still wait for their budgets.
type stuckPodsState struct {
	Undecided []string  `json:"stuck,omitempty"` // stuck pods that wait for a decision
	AskAt     time.Time `json:"askAt,omitzero"`  // when to ask the user about them
	Asked     bool      `json:"asked,omitempty"`
	Staying   []string  `json:"stay,omitempty"` // pods that stay until the node stops
}

const stuckPodsKey workflow.Key[stuckPodsState] = "stuck pods"

// handleStuckPods waits for pods that cannot be evicted, then asks the user what to do. The wait restarts whenever one of them
// leaves. A nil result means that the remaining pods stay until the node stops.
func (o *Operations) handleStuckPods(ctx context.Context, run *workflow.Run, req operation.Request, stuck []kube.DrainPod) error {
	state, err := stuckPodsKey.Get(run)
	if err != nil {
		return err
	}
	keepWaiting := false
	if answer, ok := run.Answer(); ok && state.Asked {
		if state.Asked = false; len(state.Undecided) == 0 { // an earlier release asked without recording the pods
			state.Undecided = podNames(stuck)
		}
		switch strings.ToLower(strings.TrimSpace(answer)) {
		case answerGiveUp:
			pods, node := kube.FormatPods(stuck), req.Server.Hostname()
			return fleet.Errorf(fleet.Refused, "drain aborted: %s cannot be evicted from node %s", pods, node).
				WithCause(fleet.Cause{Code: fleet.CodePods}).WithHint("when that is fixed: %s", operation.RetryCommand(run))
		case answerLeave:
			state.markStaying(ctx, run, stuck)
		default:
			keepWaiting = true
		}
	}

	stuck = slices.DeleteFunc(stuck, func(pod kube.DrainPod) bool { return slices.Contains(state.Staying, pod.String()) })
	if names := podNames(stuck); keepWaiting || !slices.Equal(names, state.Undecided) {
		state.Undecided, state.AskAt = names, o.Now()
		if keepWaiting || slices.ContainsFunc(stuck, func(pod kube.DrainPod) bool { return !pod.Permanent }) {
			state.AskAt = state.AskAt.Add(o.Paced(blockedTimeout))
		}
	}
	due := len(stuck) > 0 && !o.Now().Before(state.AskAt)
	if due && !req.Options.(disruptionOptions).LeavesStuckPods() {
		state.Asked = true
		if err := stuckPodsKey.SetBuffered(run, state); err != nil { // saved with the question, so that an earlier answer does not count
			return err
		}
		return workflow.Ask(stuckPodsQuestion(req, stuck))
	}
	if due {
		state.markStaying(ctx, run, stuck)
	}
	if err := stuckPodsKey.Set(ctx, run, state); err != nil || due || len(stuck) == 0 {
		return err
	}
	if run.Operation().Step == inspectNodeStep { // wait behind the cordon, which may be what an operator needs
		return nil
	}
	return o.Wait(kube.FormatPodsWithReasons(stuck), drainPollInterval)
}

// markStaying lets the given pods stay on the node. It ignores pods that were not stuck when the decision was requested.
func (s *stuckPodsState) markStaying(ctx context.Context, run *workflow.Run, all []kube.DrainPod) {
	all = slices.DeleteFunc(slices.Clone(all), func(pod kube.DrainPod) bool { return !slices.Contains(s.Undecided, pod.String()) })
	s.Staying = append(s.Staying, podNames(all)...)
	if len(all) > 0 {
		run.Warn(ctx, "these pods stay until the node stops them: %s", kube.FormatPodsWithReasons(all))
	}
}

func podNames(all []kube.DrainPod) (names []string) {
	for _, pod := range all {
		names = append(names, pod.String())
	}
	return names
}

// stuckPodsQuestion explains which pods cannot be evicted, why, and who can change that.
func stuckPodsQuestion(req operation.Request, stuck []kube.DrainPod) fleet.Question {
	node := req.Server.Hostname()
	q := fleet.Question{
		Title:   fmt.Sprintf("%d pods cannot be evicted from node %s. How do you want to continue?", len(stuck), node),
		Answers: []string{answerWait, answerLeave, answerGiveUp},
		Choices: stuckPodsChoices(req),
	}
	if len(stuck) == 1 {
		q.Title = fmt.Sprintf("1 pod cannot be evicted from node %s. How do you want to continue?", node)
	}

	budgetCommand := ""
	for _, pod := range stuck {
		entry := fleet.QuestionPod{Name: pod.String(), Reason: pod.Reason()}
		if pod.Budget != "" {
			entry.Command = fmt.Sprintf("kubectl -n %s edit pdb %s", pod.Namespace, pod.Budget)
		}
		q.Pods, budgetCommand = append(q.Pods, entry), cmp.Or(budgetCommand, entry.Command)
	}

	text := []string{q.Title, "Blocked: " + kube.FormatPodsWithReasons(stuck) + "."}
	if budgetCommand != "" {
		text = append(text, "Add replicas, or change the PodDisruptionBudget: "+budgetCommand+".")
	}
	q.Text = strings.Join(append(text, fmt.Sprintf(
		"Answer %s to wait another %s; %s to let them run until the node stops them; %s to abort and uncordon the node.",
		answerWait, fleet.FormatDuration(blockedTimeout), answerLeave, answerGiveUp)), " ")
	return q
}

func stuckPodsChoices(req operation.Request) []fleet.QuestionChoice {
	node := req.Server.Hostname()
	wait := "Each pod is evicted as soon as possible. If one is still blocked, you are asked again."
	abort := fmt.Sprintf("The %s stops, and %s is uncordoned. You can retry later.", verb.ByKind(req.Kind).Noun, node)
	leave := "These pods run until " + node + " stops. They are down until they can start again."
	if _, drainsOnly := req.Options.(verb.DrainOptions); drainsOnly {
		leave = "These pods keep running on " + node + ", which stays cordoned."
	}
	return []fleet.QuestionChoice{
		{Answer: answerWait, Label: "Wait for " + fleet.FormatDuration(blockedTimeout), Meaning: wait},
		{Answer: answerGiveUp, Label: "Abort", Meaning: abort},
		{Answer: answerLeave, Label: "Continue anyway", Meaning: leave},
	}
}
