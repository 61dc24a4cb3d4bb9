package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// drainSteps returns the steps that move a node's pods to other nodes.
func (o *Operations) drainSteps() []workflow.Step {
	return []workflow.Step{
		{Name: "cordon the node", Do: o.RequestStep(o.cordonIfDraining)},
		{Name: "move its pods", Do: o.RequestStep(o.evictPods)},
		{Name: "wait for its volumes", Do: o.RequestStep(o.waitForVolumeDetach)},
	}
}

const (
	drainPollInterval     = 5 * time.Second
	blockedTimeout        = 5 * time.Minute // how long blocked pods are waited for before a person is asked
	volumeDetachTimeout   = 5 * time.Minute
	apiUnreachableTimeout = 15 * time.Minute
)

// forfeitEtcdLeadership hands etcd's leadership to another member, which saves an election of a second or two. A failure is only logged.
func (o *Operations) forfeitEtcdLeadership(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !operation.HasVote(req) {
		return run.NotNeeded(nil)
	}
	to := ""
	err := o.ChangeNode(ctx, &req.Cluster, req.Server, func(ctx context.Context, node *talos.Node) (err error) {
		to, err = node.ForfeitEtcdLeadership(ctx)
		return err
	})
	switch {
	case err != nil && strings.Contains(err.Error(), "only one member"): // Talos has no code for this
		run.Log(ctx, "etcd has no other member")
	case err != nil:
		run.Log(ctx, "etcd will elect another leader automatically: %s", talos.ErrorText(err))
	case to != "":
		run.Log(ctx, "%s is now the etcd leader", to)
	}
	return nil
}

func (o *Operations) cordonIfDraining(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !o.needsDrain(req) {
		return run.NotNeeded(nil)
	}
	return o.cordonForOperation(ctx, run, req)
}

// cordonForOperation cordons the node in the operation's name. It records the node first, so that the cordon can always be released.
func (o *Operations) cordonForOperation(ctx context.Context, run *workflow.Run, req operation.Request) error {
	state, err := downtimeKey.Get(run)
	if err != nil {
		return err
	}
	state.Node = req.Server.Hostname()
	if err := downtimeKey.Set(ctx, run, state); err != nil {
		return err
	}

	return o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) error {
		held, err := k.CordonFor(ctx, state.Node, run.ID())
		if err != nil {
			return err
		}
		if state.CordonedByOther = !held; state.CordonedByOther {
			run.Log(ctx, "node %s was already cordoned, and stays cordoned", state.Node)
			return downtimeKey.Set(ctx, run, state)
		}
		run.Log(ctx, "node %s is now cordoned", state.Node)
		return nil
	})
}

// releaseCordon removes the cordon that this operation has set, and returns the node to the load balancers.
func (o *Operations) releaseCordon(ctx context.Context, run *workflow.Run) error {
	o.restoreTraffic(ctx, run)
	state, err := downtimeKey.Get(run)
	if err != nil || state.Node == "" {
		return err
	}
	return o.withKubernetes(ctx, run.Operation().ClusterID, func(k *kube.Cluster) error {
		release := func() error { return k.UncordonFor(ctx, state.Node, run.ID()) }
		if state.KeepCordon { // the cordon may no longer carry our ID
			release = func() error { return k.Uncordon(ctx, state.Node) }
		}
		err := release()
		if fleet.KindOf(err) == fleet.NotFound {
			return nil
		}
		if err == nil && (state.KeepCordon || !state.CordonedByOther) {
			run.Log(ctx, "node %s is now uncordoned", state.Node)
		}
		return err
	})
}

// withKubernetes calls do with the cluster's API, and pauses the operation while the API is unreachable.
func (o *Operations) withKubernetes(ctx context.Context, clusterID string, do func(*kube.Cluster) error) error {
	k, err := o.Kubernetes(ctx, clusterID)
	if err == nil {
		defer k.Close()
		err = do(k)
	}
	if fleet.KindOf(err) != fleet.Unavailable {
		return err
	}
	return o.WaitAtMost("the Kubernetes API to respond ("+talos.ErrorText(err)+")", drainPollInterval, apiUnreachableTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable}).WithHint("check the control planes: %s", fleet.Command("cluster health", clusterID))
}

// evictPods diverts the node's traffic, evicts its pods, and waits until all that can leave have left.
func (o *Operations) evictPods(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !o.needsDrain(req) {
		return run.NotNeeded(nil)
	}
	return o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) error {
		if err := o.divertTraffic(ctx, run, k, req.Server.Hostname()); err != nil {
			return err
		}
		overdue := o.Now().Sub(run.StepStarted()) > o.Paced(blockedTimeout)
		result, err := k.EvictPods(ctx, req.Server.Hostname(), o.Now(), overdue)
		switch {
		case err != nil:
			return err
		case len(result.Terminating) > 0:
			return o.Wait(formatPods(result.Terminating)+" to leave node "+req.Server.Hostname(), drainPollInterval)
		case len(result.LastReplicas) > 0:
			return o.Wait("another replica to be ready before evicting the last one: "+formatPods(result.LastReplicas),
				drainPollInterval)
		case len(result.Stuck) > 0:
			return o.handleStuckPods(ctx, run, req, result.Stuck)
		case len(result.Skipped) > 0:
			run.Log(ctx, "these pods stay until the node stops: %s", formatPods(result.Skipped))
		}
		return nil
	})
}

// waitForVolumeDetach waits until the evicted pods' volumes are detached. It continues after a timeout, because the component
// that detaches them may be the broken one.
func (o *Operations) waitForVolumeDetach(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !o.needsDrain(req) {
		return run.NotNeeded(nil)
	}
	return o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) error {
		volumes, err := k.UnusedAttachedVolumes(ctx, req.Server.Hostname())
		if err != nil || len(volumes) == 0 {
			return err
		}
		list := strings.Join(volumes, ", ")
		if o.Now().Sub(run.StepStarted()) < o.Paced(volumeDetachTimeout) {
			return o.Wait("volumes to be detached: "+list, drainPollInterval)
		}
		run.Warn(ctx, "still attached to the node after %s: %s. Their pods may not start elsewhere until it is back", fleet.FormatDuration(volumeDetachTimeout), list)
		return nil
	})
}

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
	AskAt     time.Time `json:"askAt,omitzero"`  // when to ask a person about them
	Asked     bool      `json:"asked,omitempty"`
	Staying   []string  `json:"stay,omitempty"` // pods that stay until the node stops
}

const stuckPodsKey workflow.Key[stuckPodsState] = "stuck pods"

// handleStuckPods waits for pods that cannot be evicted, then asks a person what to do. The wait restarts whenever one of them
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
			return fleet.Errorf(fleet.Refused, "drain aborted: %s cannot be evicted from node %s", formatPods(stuck), req.Server.Hostname()).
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
	return o.Wait(formatPodsWithReasons(stuck), drainPollInterval)
}

// markStaying lets the given pods stay on the node. It ignores pods that were not stuck when the decision was requested.
func (s *stuckPodsState) markStaying(ctx context.Context, run *workflow.Run, all []kube.DrainPod) {
	all = slices.DeleteFunc(slices.Clone(all), func(pod kube.DrainPod) bool { return !slices.Contains(s.Undecided, pod.String()) })
	s.Staying = append(s.Staying, podNames(all)...)
	if len(all) > 0 {
		run.Warn(ctx, "these pods stay until the node stops them: %s", formatPodsWithReasons(all))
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
		entry := fleet.QuestionPod{Name: pod.String(), Reason: pod.SkipReason + pod.BlockReason}
		if pod.Budget != "" {
			entry.Command = fmt.Sprintf("kubectl -n %s edit pdb %s", pod.Namespace, pod.Budget)
		}
		q.Pods, budgetCommand = append(q.Pods, entry), cmp.Or(budgetCommand, entry.Command)
	}

	text := []string{q.Title, "Blocked: " + formatPodsWithReasons(stuck) + "."}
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
	leave := "These pods run until " + node + " stops. They are down until they can start again."
	if _, drainsOnly := req.Options.(verb.DrainOptions); drainsOnly {
		leave = "These pods keep running on " + node + ", which stays cordoned."
	}
	return []fleet.QuestionChoice{
		{Answer: answerWait, Label: "Wait for " + fleet.FormatDuration(blockedTimeout), Meaning: "Each pod is evicted as soon as possible. If one is still blocked, you are asked again."},
		{Answer: answerGiveUp, Label: "Abort", Meaning: fmt.Sprintf("The %s stops, and %s is uncordoned. You can retry later.", verb.ByKind(req.Kind).Noun, node)},
		{Answer: answerLeave, Label: "Continue anyway", Meaning: leave},
	}
}

const maxPodsListed = 5

// formatPods names the first maxPodsListed pods.
func formatPods(all []kube.DrainPod) string {
	return joinPods(all, func(pod kube.DrainPod) string { return "pod " + pod.String() })
}

// formatPodsWithReasons is like formatPods and adds why each pod does not leave.
func formatPodsWithReasons(all []kube.DrainPod) string {
	return joinPods(all, func(pod kube.DrainPod) string {
		if pod.SkipReason+pod.BlockReason == "" {
			return "pod " + pod.String()
		}
		return "pod " + pod.String() + " (" + pod.SkipReason + pod.BlockReason + ")"
	})
}

func joinPods(all []kube.DrainPod, format func(kube.DrainPod) string) string {
	names := lists.Map(all, format)
	return fleet.JoinTruncated(names, maxPodsListed)
}

// podsToEvict lists the pods that would have to leave the node now.
func (o *Operations) podsToEvict(ctx context.Context, req operation.Request) (all []kube.DrainPod, err error) {
	if err := o.checkNodeNameIfUp(ctx, req); err != nil {
		return nil, err
	}
	k, err := o.Kubernetes(ctx, req.Cluster.ID)
	if err == nil {
		defer k.Close()
		all, err = k.PodsToEvict(ctx, req.Server.Hostname(), true)
	}
	return all, wrapPodListError(req, err)
}

// wrapPodListError adds a hint to an Unavailable error from listing a node's pods.
func wrapPodListError(req operation.Request, err error) error {
	if fleet.KindOf(err) != fleet.Unavailable {
		return err
	}
	return fleet.Errorf(fleet.Unavailable, "cannot list the pods to evict from the Kubernetes API: %w", err).
		WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable}).WithHint("check the control planes: %s. To skip the drain: %s", fleet.Command("cluster health", req.Cluster.Name), commandWithFlag(req, "--pods=stop"))
}

// previewPods describes what will happen to the node's pods, for the confirmation question.
func (o *Operations) previewPods(ctx context.Context, req operation.Request) (string, error) {
	if !o.needsDrain(req) {
		return podsStopText, nil
	}
	pods, err := o.podsToEvict(ctx, req)
	if err != nil {
		return "", err
	}
	return describeDrain(pods, stopWithNodeText), nil
}

// addPodPreviews appends the result of previewPods to each node of a roll-out that will go down.
func (o *Operations) addPodPreviews(ctx context.Context, req operation.Request, due []rollout.PlannedNode) error {
	if err := o.checkNodeNames(ctx, due); err != nil {
		return err
	}
	var snapshot *kube.DrainSnapshot
	for i := range due {
		p := &due[i]
		switch {
		case !p.GoesDown:
		case !o.needsDrain(p.Request):
			p.Summary = strings.TrimSpace(p.Summary + " " + podsStopText)
		default:
			if snapshot == nil {
				k, err := o.Kubernetes(ctx, req.Cluster.ID)
				if err == nil {
					snapshot, err = k.DrainSnapshot(ctx)
					k.Close()
				}
				if err != nil {
					return wrapPodListError(p.Request, err)
				}
			}
			p.Summary = strings.TrimSpace(p.Summary + " " + describeDrain(snapshot.PodsToEvict(p.Request.Server.Hostname()), stopWithNodeText))
		}
	}
	return nil
}

const stopWithNodeText = "These pods stop with it"

const podsStopText = "It is not drained: its pods stop, and start again when it is back."

// describeDrain describes which pods will move, stay, or block the drain. stayingIntro introduces the list of pods that stay.
func describeDrain(pods []kube.DrainPod, stayingIntro string) string {
	var stay, blocked []kube.DrainPod
	for _, pod := range pods {
		if pod.SkipReason != "" {
			stay = append(stay, pod)
		} else if pod.BlockReason != "" {
			blocked = append(blocked, pod)
		}
	}

	text := []string{"No pods need to move."}
	if move := len(pods) - len(stay) - len(blocked); move > 0 {
		text = []string{fmt.Sprintf("Of its pods, %d will move to other nodes.", move)}
	}
	if len(stay) > 0 {
		text = append(text, stayingIntro+": "+formatPodsWithReasons(stay)+".")
	}
	if len(blocked) > 0 {
		text = append(text, "Cannot be evicted now: "+formatPodsWithReasons(blocked)+".")
	}
	return strings.Join(text, " ")
}
