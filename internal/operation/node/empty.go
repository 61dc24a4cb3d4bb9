package node

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// emptying are the steps that move the pods of a node to others.
func (o *Operations) emptying() []workflow.Step {
	return []workflow.Step{
		{Name: "cordon the node", Do: o.cordonOwn},
		{Name: "move its pods", Do: o.movePods},
		{Name: "wait for its volumes", Do: o.waitVolumes},
	}
}

const (
	emptyLook   = 5 * time.Second  // how often pods and volumes are looked at
	patience    = 5 * time.Minute  // that pods which cannot leave are waited for before a person is asked
	detachTime  = 5 * time.Minute  // that volumes may take
	apiPatience = 15 * time.Minute // that the Kubernetes API may be silent
)

// handOver saves the cluster the second or two that an election takes. That it fails matters to nobody.
func (o *Operations) handOver(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil || !operation.HasVote(in) {
		return err
	}
	to := ""
	node, err := o.Connect(ctx, in.Server)
	if err == nil {
		defer node.Close()
		err = talos.Look(ctx, func(ctx context.Context) error {
			to, err = node.ForfeitLeadership(ctx)
			return err
		})
	}
	switch {
	case err != nil:
		run.Log(ctx, "etcd elects another leader by itself: %s", talos.ErrorText(err))
	case to != "":
		run.Log(ctx, "%s leads etcd now", to)
	}
	return nil
}

// cordonOwn cordons a node whose pods move.
func (o *Operations) cordonOwn(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil || !o.moves(in) {
		return err
	}
	return o.hold(ctx, run, in)
}

// hold writes down on which node our cordon is before it is there.
func (o *Operations) hold(ctx context.Context, run *workflow.Run, in operation.Request) error {
	a, err := awayOf(run)
	if err != nil {
		return err
	}
	a.Node = in.Server.Hostname()
	if err := run.Set(ctx, awayKey, a); err != nil {
		return err
	}

	return o.withKubernetes(ctx, in.Cluster.ID, func(k *kube.Cluster) error {
		held, err := k.CordonFor(ctx, a.Node, run.ID())
		if err != nil {
			return err
		}
		if a.Foreign = !held; a.Foreign {
			run.Log(ctx, "node %s was cordoned before, and stays so", a.Node)
			return run.Set(ctx, awayKey, a)
		}
		run.Log(ctx, "node %s takes no new pods", a.Node)
		return nil
	})
}

// uncordonOwn gives the cordon back.
func (o *Operations) uncordonOwn(ctx context.Context, run *workflow.Run) error {
	a, err := awayOf(run)
	if err != nil || a.Node == "" {
		return err
	}
	return o.withKubernetes(ctx, run.Operation().ClusterID, func(k *kube.Cluster) error {
		release := func() error { return k.UncordonFor(ctx, a.Node, run.ID()) }
		if a.Leaves { // our name may not be on the cordon any more
			release = func() error { return k.Uncordon(ctx, a.Node) }
		}
		err := release()
		if fleet.KindOf(err) == fleet.NotFound {
			return nil
		}
		return err
	})
}

// withKubernetes does something with the API of a cluster, and waits for it while it is silent.
func (o *Operations) withKubernetes(ctx context.Context, clusterID string, do func(*kube.Cluster) error) error {
	k, err := o.Kubernetes(ctx, clusterID)
	if err == nil {
		defer k.Close()
		err = do(k)
	}
	if fleet.KindOf(err) != fleet.Unavailable {
		return err
	}
	return workflow.Wait("the Kubernetes API to answer ("+talos.ErrorText(err)+")", o.Paced(emptyLook)).Within(o.Paced(apiPatience)).
		Because(fleet.Cause{Code: fleet.CodeAPIUnreachable}).WithHint("look at the control planes: %s", fleet.Command("cluster health", clusterID))
}

// movePods asks the guests of a node to leave, and waits until those have gone that can.
func (o *Operations) movePods(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil || !o.moves(in) {
		return err
	}
	return o.withKubernetes(ctx, in.Cluster.ID, func(k *kube.Cluster) error {
		hasty := o.Now().Sub(run.StepStarted()) > o.Paced(patience)
		p, err := k.EvictPods(ctx, in.Server.Hostname(), o.Now(), hasty)
		switch {
		case err != nil:
			return err
		case len(p.Terminating) > 0:
			return workflow.Wait(some(p.Terminating)+" to leave node "+in.Server.Hostname(), o.Paced(emptyLook))
		case len(p.LastReplicas) > 0:
			return workflow.Wait("another pod to be ready before the last of its kind leaves: "+some(p.LastReplicas), o.Paced(emptyLook))
		case len(p.Stuck) > 0:
			return o.decide(ctx, run, in, p.Stuck)
		case len(p.Skipped) > 0:
			run.Log(ctx, "these stay until the node stops: %s", some(p.Skipped))
		}
		return nil
	})
}

// waitVolumes waits until the volumes of the pods that left are detached. Not for ever: what detaches them may be what is broken.
func (o *Operations) waitVolumes(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil || !o.moves(in) {
		return err
	}
	return o.withKubernetes(ctx, in.Cluster.ID, func(k *kube.Cluster) error {
		volumes, err := k.UnusedAttachedVolumes(ctx, in.Server.Hostname())
		if err != nil || len(volumes) == 0 {
			return err
		}
		list := strings.Join(volumes, ", ")
		if o.Now().Sub(run.StepStarted()) < o.Paced(detachTime) {
			return workflow.Wait("volumes to be detached: "+list, o.Paced(emptyLook))
		}
		run.Warn(ctx, "still attached to the node after %s: %s. Their pods may have to wait elsewhere until it is back", fleet.FormatDuration(detachTime), list)
		return nil
	})
}

// Answers to what becomes of pods that cannot leave.
const (
	answerWait   = "wait"
	answerLeave  = "leave"
	answerGiveUp = "give-up"
)

// decision is what becomes of pods that cannot leave. It is made about those that are stuck at that moment: others wait for their budgets.
type decision struct {
	Stuck []string  `json:"stuck,omitempty"` // about whom nobody has decided yet
	AskAt time.Time `json:"askAt,omitzero"`  // when a person is asked about them
	Asked bool      `json:"asked,omitempty"`
	Stay  []string  `json:"stay,omitempty"` // until the node stops them
}

const decisionKey = "stuck pods"

// decide waits for pods that cannot leave, then asks a person what becomes of them. Whenever one of them has left, the others have their time anew.
// No error: all that are left stay until the node stops them.
func (o *Operations) decide(ctx context.Context, run *workflow.Run, in operation.Request, stuck []kube.DrainPod) error {
	var d decision
	if _, err := run.Get(decisionKey, &d); err != nil {
		return err
	}
	later := false
	if answer, ok := run.Answer(); ok && d.Asked {
		if d.Asked = false; len(d.Stuck) == 0 { // an earlier release has asked, and did not write down about whom
			d.Stuck = podNames(stuck)
		}
		switch strings.ToLower(strings.TrimSpace(answer)) {
		case answerGiveUp:
			return fleet.Errorf(fleet.Refused, "given up: %s cannot leave node %s", some(stuck), in.Server.Hostname()).
				WithCause(fleet.Cause{Code: fleet.CodePods}).WithHint("when they can: %s", operation.RetryCommand(run))
		case answerLeave:
			d.stay(ctx, run, stuck)
		default:
			later = true
		}
	}

	stuck = slices.DeleteFunc(stuck, func(g kube.DrainPod) bool { return slices.Contains(d.Stay, g.String()) })
	if names := podNames(stuck); later || !slices.Equal(names, d.Stuck) {
		d.Stuck, d.AskAt = names, o.Now()
		if later || slices.ContainsFunc(stuck, func(g kube.DrainPod) bool { return !g.Permanent }) {
			d.AskAt = d.AskAt.Add(o.Paced(patience))
		}
	}
	due := len(stuck) > 0 && !o.Now().Before(d.AskAt)
	if due && !in.Options.(taking).LeavesPods() {
		d.Asked = true
		if err := run.Note(decisionKey, d); err != nil { // with the question: an answer to an earlier one is none to this
			return err
		}
		return workflow.Ask(questionOf(in, stuck))
	}
	if due {
		d.stay(ctx, run, stuck)
	}
	if err := run.Set(ctx, decisionKey, d); err != nil || due || len(stuck) == 0 {
		return err
	}
	return workflow.Wait(why(stuck), o.Paced(emptyLook))
}

// stay has those of some pods stay that it was decided about.
func (d *decision) stay(ctx context.Context, run *workflow.Run, all []kube.DrainPod) {
	all = slices.DeleteFunc(slices.Clone(all), func(g kube.DrainPod) bool { return !slices.Contains(d.Stuck, g.String()) })
	d.Stay = append(d.Stay, podNames(all)...)
	if len(all) > 0 {
		run.Warn(ctx, "these stay until the node stops them: %s", why(all))
	}
}

func podNames(all []kube.DrainPod) (names []string) {
	for _, g := range all {
		names = append(names, g.String())
	}
	return names
}

// questionOf says which pods cannot leave, why, and who can change that.
func questionOf(in operation.Request, stuck []kube.DrainPod) fleet.Question {
	q := fleet.Question{
		Title:   fmt.Sprintf("What is to become of the pods that cannot leave node %s?", in.Server.Hostname()),
		Answers: []string{answerWait, answerLeave, answerGiveUp},
	}
	text := []string{q.Title, "These are stuck: " + why(stuck) + "."}
	for _, g := range stuck {
		if g.Budget != "" {
			text = append(text, fmt.Sprintf("Whoever runs them can start more of them, or change the budget: kubectl -n %s edit pdb %s.", g.Namespace, g.Budget))
			break
		}
	}
	q.Text = strings.Join(append(text, fmt.Sprintf(
		"Answer %s to look again for %s; %s to let them run until the node stops them; %s to end this here: then the node takes pods again.",
		answerWait, fleet.FormatDuration(patience), answerLeave, answerGiveUp)), " ")
	return q
}

// mostNamed is how many pods a sentence names.
const mostNamed = 5

// some names pods, or the first of them.
func some(all []kube.DrainPod) string {
	return listed(all, func(g kube.DrainPod) string { return "pod " + g.String() })
}

// why names pods, each with why it does not leave.
func why(all []kube.DrainPod) string {
	return listed(all, func(g kube.DrainPod) string {
		if g.SkipReason+g.BlockReason == "" {
			return "pod " + g.String()
		}
		return "pod " + g.String() + " (" + g.SkipReason + g.BlockReason + ")"
	})
}

func listed(all []kube.DrainPod, say func(kube.DrainPod) string) string {
	names := make([]string, len(all))
	for i, g := range all {
		names[i] = say(g)
	}
	return fleet.JoinTruncated(names, mostNamed)
}

// guests are the pods that would have to leave a node, as Kubernetes has them now.
func (o *Operations) guests(ctx context.Context, in operation.Request) (all []kube.DrainPod, err error) {
	if err := o.checkNameIfUp(ctx, in); err != nil {
		return nil, err
	}
	k, err := o.Kubernetes(ctx, in.Cluster.ID)
	if err == nil {
		defer k.Close()
		all, err = k.PodsToEvict(ctx, in.Server.Hostname(), true)
	}
	return all, podsUnknown(in, err)
}

// podsUnknown says what helps if Kubernetes does not say which pods have to leave.
func podsUnknown(in operation.Request, err error) error {
	if fleet.KindOf(err) != fleet.Unavailable {
		return err
	}
	return fleet.Errorf(fleet.Unavailable, "the Kubernetes API does not say which pods have to move: %w", err).
		WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable}).WithHint("look at the control planes: %s. To move no pod: %s", fleet.Command("cluster health", in.Cluster.Name), ordered(in, "--pods=stop"))
}

// foretell says what becomes of the pods of a node, for the question before it is taken away.
func (o *Operations) foretell(ctx context.Context, in operation.Request) (string, error) {
	if !o.moves(in) {
		return podsStop, nil
	}
	guests, err := o.guests(ctx, in)
	if err != nil {
		return "", err
	}
	return partings(guests, stopWithIt), nil
}

// foretellAll is foretell for the nodes of a roll-out that are away for a while.
func (o *Operations) foretellAll(ctx context.Context, in operation.Request, due []rollout.Planned) error {
	if err := o.checkNames(ctx, due); err != nil {
		return err
	}
	var all *kube.DrainSnapshot
	for i := range due {
		p := &due[i]
		switch {
		case !p.Away:
		case !o.moves(p.Order):
			p.What = strings.TrimSpace(p.What + " " + podsStop)
		default:
			if all == nil {
				k, err := o.Kubernetes(ctx, in.Cluster.ID)
				if err == nil {
					all, err = k.DrainSnapshot(ctx)
					k.Close()
				}
				if err != nil {
					return podsUnknown(p.Order, err)
				}
			}
			p.What = strings.TrimSpace(p.What + " " + partings(all.PodsToEvict(p.Order.Server.Hostname()), stopWithIt))
		}
	}
	return nil
}

const stopWithIt = "These stop with it"

const podsStop = "Its pods stop: none is moved to another node, and they start again when it is back."

// partings describes which pods will move, stay, or block the drain. staying introduces the list of pods that stay.
func partings(guests []kube.DrainPod, staying string) string {
	var stay, kept []kube.DrainPod
	for _, g := range guests {
		if g.SkipReason != "" {
			stay = append(stay, g)
		} else if g.BlockReason != "" {
			kept = append(kept, g)
		}
	}

	text := []string{"No pod has to move."}
	if move := len(guests) - len(stay) - len(kept); move > 0 {
		text = []string{fmt.Sprintf("Of its pods, %d will move to other nodes.", move)}
	}
	if len(stay) > 0 {
		text = append(text, staying+": "+why(stay)+".")
	}
	if len(kept) > 0 {
		text = append(text, "These cannot leave now: "+why(kept)+".")
	}
	return strings.Join(text, " ")
}

// awayIn reads what an operation remembers of the node that it takes away.
func (o *Operations) awayIn(ctx context.Context, id string) (a away, err error) {
	data, err := o.Store.OperationValue(ctx, id, awayKey)
	if err != nil || len(data) == 0 {
		return a, err
	}
	return a, json.Unmarshal(data, &a)
}
