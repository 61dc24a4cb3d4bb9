package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// scheduler holds the state of one Advance call.
type scheduler struct {
	Spec
	c              *Controller
	run            *workflow.Run
	req            operation.Request
	state          State
	control        Control
	maxUnavailable int           // workers that may be down at once
	waitingFor     string        // what blocks the next node
	pollInterval   time.Duration // when to check waitingFor again; 0 means soon
}

// Advance updates the status of the active nodes and starts the next ones. It returns a pause until the roll-out is finished.
func (c *Controller) Advance(ctx context.Context, run *workflow.Run, spec Spec) error {
	sc := scheduler{Spec: spec, c: c, run: run}
	var err error
	if sc.req, err = c.ops.RequestOf(ctx, run); err != nil {
		return err
	}
	var known bool
	if sc.state, known, err = StateKey.Lookup(run); err != nil || !known {
		return fleet.Errorf(fleet.Refused, "the remaining nodes are not recorded").WithHint("%s", operation.RetryCommand(run))
	}
	if sc.control, err = c.ControlOf(ctx, run.ID()); err != nil {
		return err
	}
	if sc.maxUnavailable, err = MaxUnavailable(sc.req.Options, sc.state.countReachable()); err != nil {
		return err
	}

	for {
		if err := sc.refreshNodes(ctx); err != nil {
			return err
		}
		failed, active, pending := sc.state.IndexesWithStatus(NodeFailed), sc.state.IndexesWithStatus(NodeActive), sc.state.IndexesWithStatus(NodePending)
		if len(active) == 0 {
			if err := c.ops.UnlockPodMoves(ctx, run, sc.req.Cluster); err != nil {
				return err
			}
		}
		progressed, err := false, error(nil)
		switch {
		case len(failed) > 0 && len(active) == 0:
			progressed, err = true, sc.handleFailedNode(ctx, &sc.state.Nodes[failed[0]])
		case len(active)+len(pending) == 0:
			if len(sc.state.IndexesWithStatus(NodeDone)) > 0 { // otherwise nothing has changed
				if open, err := sc.pollGates(ctx, active); err != nil {
					return err
				} else if !open {
					return sc.pause(active)
				}
			}
			if progressed, err = sc.finishRound(ctx); err == nil && !progressed {
				sc.reportSkipped(ctx)
				return nil
			}
		case len(pending) > 0 && len(active) == 0 && sc.control.StoppedBy != "":
			return sc.stop(ctx)
		case len(pending) > 0 && len(failed) == 0 && sc.control.PausedBy+sc.control.StoppedBy == "":
			progressed, err = sc.startNext(ctx, active, pending)
		}
		if err != nil {
			return err
		}
		if !progressed {
			return sc.pause(active)
		}
	}
}

// pause returns the pause that describes what the roll-out waits for.
func (sc *scheduler) pause(active []int) error {
	switch {
	case len(active) > 0:
		interval := sc.c.ops.Paced(operation.WakeFallbackInterval)
		if len(active) < sc.maxUnavailable && len(sc.state.IndexesWithStatus(NodePending)) > 0 { // the next node may start alongside them
			interval = sc.c.ops.Paced(operation.ChildPollInterval)
		}
		for _, i := range active {
			if sc.state.Nodes[i].QuestionLogged {
				return workflow.Wait("your input on "+sc.state.Nodes[i].Name, interval)
			}
		}
		return workflow.Wait(fleet.JoinTruncated(sc.state.Names(active), maxNamesInSentence)+" to finish", interval)
	case sc.control.PausedBy != "":
		return sc.c.ops.Wait(sc.control.pauseReason(), pausedPollInterval)
	}
	return workflow.Wait(sc.waitingFor, cmp.Or(sc.pollInterval, sc.c.ops.Paced(operation.ChildPollInterval)))
}

func (sc *scheduler) save(ctx context.Context) error { return StateKey.Set(ctx, sc.run, sc.state) }

// refreshNodes updates the started nodes from their child operations.
func (sc *scheduler) refreshNodes(ctx context.Context) error {
	changed := false
	for _, i := range sc.state.IndexesWithStatus(NodeActive, NodeFailed) {
		n := &sc.state.Nodes[i]
		op, err := sc.c.ops.Store.Operation(ctx, n.OperationID)
		if err != nil {
			return err
		}
		before := *n
		switch n.Status, n.QuestionLogged = NodeActive, op.State == fleet.Asking; op.State {
		case fleet.Succeeded:
			n.Status, n.Reason, sc.state.Gates.Open = NodeDone, "", false
			sc.run.Log(ctx, "%s is done", n.Name)
			if op.Outcome != "" {
				sc.run.SetOutcome(op.Outcome + " (" + n.Name + ")")
			}
		case fleet.Failed, fleet.Cancelled:
			n.Status, n.Reason = NodeFailed, fmt.Sprintf("its %s %s", sc.Verb.Noun, operation.DescribeOutcome(op))
			n.ImageFailed = sc.mayHaveNewImage(*n, op)
		case fleet.Asking:
			if !before.QuestionLogged {
				sc.run.Warn(ctx, "%s needs input: %s To answer: %s", n.Name, op.Question.Text, fleet.Command("operation approve", op.ID))
			}
		}
		if *n != before {
			changed = true
		}
	}
	finished := len(sc.state.IndexesWithStatus(NodeDone, NodeSkipped))
	sc.run.Progress(ctx, int64(finished), int64(len(sc.state.Nodes)), "nodes")
	if !changed {
		return nil
	}
	return sc.save(ctx)
}

// startNext starts the next node if it may be down together with the active ones.
func (sc *scheduler) startNext(ctx context.Context, active, pending []int) (progressed bool, err error) {
	n := &sc.state.Nodes[pending[0]]
	if why, skip := sc.control.SkipReasons[n.ServerID]; skip {
		return true, sc.skipNode(ctx, n, why)
	}
	s, err := sc.c.ops.Store.Server(ctx, n.ServerID)
	if fleet.KindOf(err) == fleet.NotFound || err == nil && (!s.IsNode() || s.Assignment.ClusterID != sc.req.Cluster.ID) {
		return true, sc.skipNode(ctx, n, "it is no longer a node of "+sc.req.Cluster.Name)
	}
	if err != nil {
		return false, err
	}

	if isPolicyApply(sc.req) && len(active) == 0 {
		if skipped, err := sc.checkPolicyApply(ctx, s, pending); err != nil || skipped {
			return skipped, err
		}
	}
	if allowed, err := sc.isAllowedByWindow(ctx); err != nil || !allowed {
		return false, err
	}
	isControlPlane := s.Assignment.Role == fleet.ControlPlane
	if sc.maxUnavailable > 1 && !isControlPlane { // before the gates, because each wait for them resets the timeouts of other waits
		if err := sc.c.ops.WaitForFailedNode(ctx, sc.run, sc.req.Cluster); err != nil {
			return false, err
		}
	}
	if open, err := sc.pollGates(ctx, active); err != nil || !open {
		return false, err
	}
	switch allowed, err := sc.canStartAlongside(ctx, n, s, active); {
	case err != nil || !allowed:
		return false, err
	case isControlPlane:
		if n, s, err = sc.chooseNonLeader(ctx, pending, s); err != nil {
			return false, err
		}
	case sc.maxUnavailable > 1:
		if err := sc.c.ops.LockPodMoves(ctx, sc.run, sc.req); err != nil {
			return false, err
		}
	}

	id, err := sc.run.StartChild(ctx, workflow.Request{
		Kind: sc.Verb.Kind, Key: sc.state.Round + s.ID, ServerID: s.ID, ClusterID: sc.req.Cluster.ID, Input: sc.Options(sc.req.Options),
	})
	if fleet.KindOf(err) == fleet.Conflict {
		sc.waitingFor = "another operation on " + s.Name + " to finish"
		if len(active) > 0 {
			return false, nil
		}
		return false, sc.c.ops.UnlockPodMoves(ctx, sc.run, sc.req.Cluster) // that operation may be waiting for the lock
	}
	if err != nil {
		return false, err
	}
	n.Status, n.OperationID = NodeActive, id
	sc.state.Window.NodesStarted++
	return true, sc.save(ctx)
}

// canStartAlongside reports whether a node may go down while others are. Only workers in one location may, up to the limit. A
// network change and a new image go to a single node first.
func (sc *scheduler) canStartAlongside(ctx context.Context, n *Node, s fleet.Server, active []int) (bool, error) {
	if len(active) == 0 {
		return true, nil
	}
	proven := slices.ContainsFunc(sc.state.Nodes, func(o Node) bool { return o.ChangesNetwork && o.Status == NodeDone })
	if len(active) >= sc.maxUnavailable || s.Assignment.Role == fleet.ControlPlane || n.ChangesNetwork && !proven {
		return false, nil
	}
	if sc.state.isFirstWithImage(*n) || sc.state.isFirstWithImage(sc.state.Nodes[active[0]]) {
		return false, nil
	}
	other, err := sc.c.ops.Store.Server(ctx, sc.state.Nodes[active[0]].ServerID)
	return err == nil && other.Assignment.Role != fleet.ControlPlane && other.Location == s.Location, err
}

// chooseNonLeader picks the next control plane. It prefers one that does not lead etcd, to avoid elections.
func (sc *scheduler) chooseNonLeader(ctx context.Context, pending []int, next fleet.Server) (*Node, fleet.Server, error) {
	n := &sc.state.Nodes[pending[0]]
	if len(pending) == 1 {
		return n, next, nil
	}
	planes, err := sc.c.ops.Store.ControlPlanes(ctx, sc.req.Cluster, fleet.NodeStates...)
	if err != nil {
		return n, next, err
	}
	view := sc.c.ops.Etcd.Inspect(ctx, sc.req.Cluster, planes)
	if !slices.ContainsFunc(view.Members, func(m etcd.Member) bool { return m.Leader && m.ServerID == next.ID }) {
		return n, next, nil
	}
	other, err := sc.c.ops.Store.Server(ctx, sc.state.Nodes[pending[1]].ServerID)
	if err != nil || !other.IsNode() || sc.control.SkipReasons[other.ID] != "" || isPolicyApply(sc.req) && other.ManualApplyReason() != "" {
		return n, next, nil //nolint:nilerr // the leader goes first then: that is no harm
	}
	return &sc.state.Nodes[pending[1]], other, nil
}

func (sc *scheduler) skipNode(ctx context.Context, n *Node, why string) error {
	n.Status, n.Reason = NodeSkipped, why
	sc.run.Warn(ctx, "skipped %s: %s", n.Name, why)
	return sc.save(ctx)
}

// Answers to the question about a failed node or gate.
const (
	answerRetry = "retry"
	answerSkip  = "skip"
	answerStop  = "stop"
)

// handleFailedNode asks a person how to continue after a node has failed, because the next node may have the same problem.
func (sc *scheduler) handleFailedNode(ctx context.Context, n *Node) error {
	answer, ok := sc.run.Answer()
	if !ok || sc.state.AskingAbout != n.OperationID {
		sc.state.AskingAbout = n.OperationID
		if err := StateKey.SetBuffered(sc.run, sc.state); err != nil {
			return err
		}
		return workflow.Ask(sc.failedNodeQuestion(ctx, n))
	}

	sc.state.AskingAbout = "" // save first: asking again is safer than retrying silently
	if err := sc.save(ctx); err != nil {
		return err
	}
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case answerRetry:
		if err := sc.c.ops.Retry(ctx, sc.run.Operation().Actor, n.OperationID); err != nil && fleet.KindOf(err) != fleet.Conflict {
			return err
		}
		n.Status = NodeActive
		return sc.save(ctx)
	case answerSkip:
		if !sc.state.blocksOthers(*n) {
			return sc.skipNode(ctx, n, n.Reason)
		}
	}
	return fleet.Errorf(fleet.Refused, "stopped at %s: %s", n.Name, n.Reason).
		WithHint("see why: %s. To continue with the remaining nodes: %s", fleet.Command("operation show", n.OperationID), operation.RetryCommand(sc.run))
}

func (sc *scheduler) failedNodeQuestion(ctx context.Context, n *Node) fleet.Question {
	q := fleet.Question{
		Title: fmt.Sprintf("How do you want to continue after %s?", n.Name), Answers: []string{answerRetry, answerSkip, answerStop},
		Detail: fleet.AsSentence(n.Reason) + sc.describePending(), FailedID: n.OperationID,
		Choices: []fleet.QuestionChoice{
			{Answer: answerRetry, Label: "Retry " + n.Name, Meaning: "If it succeeds, the rollout continues."},
			stopChoice,
			{Answer: answerSkip, Label: "Skip " + n.Name, Meaning: "It is left as it is, and the rollout continues. Other nodes may fail in the same way."},
		},
	}
	hint := ""
	if op, err := sc.c.ops.Store.Operation(ctx, n.OperationID); err == nil && op.Hint != "" {
		retryAlone := fleet.Command("operation retry", op.ID).Command // would leave the rollout waiting for its answer
		hint = " " + fleet.AsSentence(strings.ReplaceAll(op.Hint, retryAlone, "answer "+answerRetry))
	}
	pending, skip := sc.describePending(), "; "+answerSkip+" to continue with the others"
	if sc.state.blocksOthers(*n) {
		q.Answers, q.Choices = []string{answerRetry, answerStop}, q.Choices[:2]
		q.Detail, pending, skip = q.Detail+" "+firstNodeFailedNote, pending+" "+firstNodeFailedNote, ""
	}
	q.Text = fmt.Sprintf("%s %s%s%s Answer %s to retry %s%s; %s to end the rollout.",
		q.Title, fleet.AsSentence(n.Reason), hint, pending, answerRetry, n.Name, skip, answerStop)
	return q
}

var stopChoice = fleet.QuestionChoice{Answer: answerStop, Label: "Stop rollout", Meaning: "No other node is changed. You can continue later."}

// describePending returns a sentence that names the nodes that have not started, with a leading space, or "".
func (sc *scheduler) describePending() string {
	pending := sc.state.IndexesWithStatus(NodePending)
	if len(pending) == 0 {
		return ""
	}
	return fmt.Sprintf(" Not started: %s.", fleet.JoinTruncated(sc.state.Names(pending), maxNamesInSentence))
}

// stop ends a roll-out that a person asked to stop after its active nodes.
func (sc *scheduler) stop(ctx context.Context) error {
	pending := sc.state.Names(sc.state.IndexesWithStatus(NodePending))
	sc.run.Log(ctx, "not started: %s", fleet.JoinTruncated(pending, maxNamesInSentence))
	if err := sc.save(ctx); err != nil { // flushes the log; a cancelled operation writes nothing more
		return err
	}
	if err := sc.c.ops.Engine.Cancel(ctx, sc.run.ID(), sc.control.StoppedBy); err != nil {
		return err
	}
	return workflow.ErrFenced
}

// reportSkipped keeps a rollout that skipped nodes from ending as plainly done.
func (sc *scheduler) reportSkipped(ctx context.Context) {
	if skipped := sc.state.Names(sc.state.IndexesWithStatus(NodeSkipped)); len(skipped) > 0 {
		sc.run.Warn(ctx, "skipped: %s", strings.Join(skipped, ", "))
		all := len(sc.state.Nodes)
		sc.run.SetOutcome(fmt.Sprintf("%d of %d done, %d skipped", all-len(skipped), all, len(skipped)))
	}
}

// finishRound prepares the next round, if there is one.
func (sc *scheduler) finishRound(ctx context.Context) (anotherRound bool, err error) {
	if !sc.state.NeedsAnotherRound {
		return false, nil
	}
	planned, unreachable, err := sc.c.PlanConfirmed(ctx, sc.run, sc.req, sc.Spec)
	if err != nil {
		return false, err
	}
	sc.state.SkipUnreachable(unreachable)
	sc.state.Round, sc.state.NeedsAnotherRound = fleet.NewID(), false
	for _, p := range planned {
		i := slices.IndexFunc(sc.state.Nodes, func(n Node) bool { return n.ServerID == p.Request.Server.ID && n.Status == NodeDone })
		if i >= 0 {
			sc.state.Nodes[i].Status, sc.state.NeedsAnotherRound = NodePending, sc.state.NeedsAnotherRound || p.NeedsAnotherRound
			sc.state.Nodes[i].NewImage, sc.state.Nodes[i].ImageFailed = p.NewImage, false
		}
	}
	if anotherRound = len(sc.state.IndexesWithStatus(NodePending)) > 0; anotherRound {
		sc.run.Log(ctx, "all nodes run the intermediate version: continuing with the next")
	}
	return anotherRound, sc.save(ctx)
}
