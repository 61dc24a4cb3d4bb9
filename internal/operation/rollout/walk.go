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

// walk is one look of a roll-out at its nodes.
type walk struct {
	Series
	c       *Controller
	run     *workflow.Run
	in      operation.Request
	r       State
	wish    Wish
	most    int           // workers that are away at the same time
	against string        // the next node begins only after that
	again   time.Duration // when it is looked at that again; 0: soon
}

// Advance begins with one node after the other, and looks after those that are under way.
func (c *Controller) Advance(ctx context.Context, run *workflow.Run, sr Series) error {
	w := walk{Series: sr, c: c, run: run}
	var err error
	if w.in, err = c.ops.RequestOf(ctx, run); err != nil {
		return err
	}
	if known, err := run.Get(StateKey, &w.r); err != nil || !known {
		return fleet.Errorf(fleet.Refused, "it is not written down which nodes are left").WithHint("%s", operation.RetryCommand(run))
	}
	if w.wish, err = c.WishOf(ctx, run.ID()); err != nil {
		return err
	}
	if w.most, err = MaxAway(w.in.Options, len(w.r.Nodes)); err != nil {
		return err
	}

	for {
		if err := w.follow(ctx); err != nil {
			return err
		}
		failed, away, left := w.r.In(TurnFailed), w.r.In(TurnIsOn), w.r.In(TurnWaits)
		if len(away) == 0 {
			if err := c.ops.UnlockPodMoves(ctx, run, w.in.Cluster); err != nil {
				return err
			}
		}
		goesOn, err := false, error(nil)
		switch {
		case len(failed) > 0 && len(away) == 0:
			goesOn, err = true, w.decide(ctx, &w.r.Nodes[failed[0]])
		case len(away)+len(left) == 0:
			if len(w.r.In(TurnDone)) > 0 { // else nothing has changed
				if open, err := w.pass(ctx, away); err != nil || !open {
					return cmp.Or(err, w.wait(away))
				}
			}
			if goesOn, err = w.end(ctx); err == nil && !goesOn {
				return nil
			}
		case len(left) > 0 && len(away) == 0 && w.wish.Stops != "":
			return w.stop(ctx)
		case len(left) > 0 && len(failed) == 0 && w.wish.Paused+w.wish.Stops == "":
			goesOn, err = w.begin(ctx, away, left)
		}
		if err != nil {
			return err
		}
		if !goesOn {
			return w.wait(away)
		}
	}
}

// wait says what the roll-out waits for.
func (w *walk) wait(away []int) error {
	switch {
	case len(away) > 0:
		again := w.c.ops.Paced(operation.WakeFallbackInterval)
		if len(away) < w.most && len(w.r.In(TurnWaits)) > 0 { // the next one may begin beside them
			again = w.c.ops.Paced(operation.ChildPollInterval)
		}
		for _, i := range away {
			if w.r.Nodes[i].Asked {
				return workflow.Wait("an answer to the question of "+w.r.Nodes[i].Name, again)
			}
		}
		return workflow.Wait(fleet.JoinTruncated(w.r.Names(away), mostNames)+" to be done", again)
	case w.wish.Paused != "":
		return workflow.Wait("somebody to resume it: "+w.wish.Paused+" has paused it", w.c.ops.Paced(pausedLook))
	}
	return workflow.Wait(w.against, cmp.Or(w.again, w.c.ops.Paced(operation.ChildPollInterval)))
}

func (w *walk) save(ctx context.Context) error { return w.run.Set(ctx, StateKey, w.r) }

// follow looks what has become of the nodes that were begun with.
func (w *walk) follow(ctx context.Context) error {
	changed := false
	for _, i := range w.r.In(TurnIsOn, TurnFailed) {
		n := &w.r.Nodes[i]
		op, err := w.c.ops.Store.Operation(ctx, n.Operation)
		if err != nil {
			return err
		}
		was := *n
		switch n.Turn, n.Asked = TurnIsOn, op.State == fleet.Asking; op.State {
		case fleet.Succeeded:
			n.Turn, n.Why, w.r.Gates.Open = TurnDone, "", false
			w.run.Log(ctx, "%s is done", n.Name)
		case fleet.Failed, fleet.Cancelled:
			n.Turn, n.Why = TurnFailed, fmt.Sprintf("its %s %s", w.Each.Noun, operation.DescribeOutcome(op))
		case fleet.Asking:
			if !was.Asked {
				w.run.Warn(ctx, "%s asks: %s To answer: %s", n.Name, op.Question.Text, fleet.Command("operation approve", op.ID))
			}
		}
		if *n != was {
			changed = true
		}
	}
	over := len(w.r.In(TurnDone, TurnLeft))
	w.run.Progress(ctx, int64(over), int64(len(w.r.Nodes)), "nodes")
	if !changed {
		return nil
	}
	return w.save(ctx)
}

// begin starts with the next node, if it may be away beside those that are.
func (w *walk) begin(ctx context.Context, away, left []int) (begun bool, err error) {
	n := &w.r.Nodes[left[0]]
	if why, leaves := w.wish.Leaves[n.Server]; leaves {
		return true, w.leave(ctx, n, why)
	}
	s, err := w.c.ops.Store.Server(ctx, n.Server)
	if fleet.KindOf(err) == fleet.NotFound || err == nil && (!s.IsNode() || s.Assignment.ClusterID != w.in.Cluster.ID) {
		return true, w.leave(ctx, n, "it is no node of "+w.in.Cluster.Name+" any more")
	}
	if err != nil {
		return false, err
	}

	if may, err := w.mayWork(ctx); err != nil || !may {
		return false, err
	}
	plane := s.Assignment.Role == fleet.ControlPlane
	if w.most > 1 && !plane { // before the gates: each time that these are waited for, the time of other waits begins anew
		if err := w.c.ops.WaitForFailedNode(ctx, w.run, w.in.Cluster); err != nil {
			return false, err
		}
	}
	if open, err := w.pass(ctx, away); err != nil || !open {
		return false, err
	}
	switch may, err := w.mayBeside(ctx, n, s, away); {
	case err != nil || !may:
		return false, err
	case plane:
		if n, s, err = w.leaderLast(ctx, left, s); err != nil {
			return false, err
		}
	case w.most > 1:
		if err := w.c.ops.LockPodMoves(ctx, w.run, w.in); err != nil {
			return false, err
		}
	}

	id, err := w.run.Start(ctx, workflow.New{
		Kind: w.Each.Kind, Key: w.r.Round + s.ID, ServerID: s.ID, ClusterID: w.in.Cluster.ID, Input: w.Options(w.in.Options),
	})
	if fleet.KindOf(err) == fleet.Conflict {
		w.against = "another operation on " + s.Name + " to end"
		if len(away) > 0 {
			return false, nil
		}
		return false, w.c.ops.UnlockPodMoves(ctx, w.run, w.in.Cluster) // which that one may wait for
	}
	if err != nil {
		return false, err
	}
	n.Turn, n.Operation = TurnIsOn, id
	w.r.Night.Nodes++
	return true, w.save(ctx)
}

// mayBeside says whether a node may be away while others are: only workers, as many as was said, and in one location. A change of the
// network goes to one node alone first.
func (w *walk) mayBeside(ctx context.Context, n *Node, s fleet.Server, away []int) (bool, error) {
	if len(away) == 0 {
		return true, nil
	}
	proven := slices.ContainsFunc(w.r.Nodes, func(o Node) bool { return o.Network && o.Turn == TurnDone })
	if len(away) >= w.most || s.Assignment.Role == fleet.ControlPlane || n.Network && !proven {
		return false, nil
	}
	other, err := w.c.ops.Store.Server(ctx, w.r.Nodes[away[0]].Server)
	return err == nil && other.Assignment.Role != fleet.ControlPlane && other.Location == s.Location, err
}

// leaderLast chooses the next control plane: one that does not lead etcd, if there is one, so that there are fewer elections.
func (w *walk) leaderLast(ctx context.Context, left []int, next fleet.Server) (*Node, fleet.Server, error) {
	n := &w.r.Nodes[left[0]]
	if len(left) == 1 {
		return n, next, nil
	}
	planes, err := w.c.ops.Store.ControlPlanes(ctx, w.in.Cluster, fleet.NodeStates...)
	if err != nil {
		return n, next, err
	}
	look := w.c.ops.Etcd.Inspect(ctx, w.in.Cluster, planes)
	if !slices.ContainsFunc(look.Members, func(m etcd.Member) bool { return m.Leader && m.ServerID == next.ID }) {
		return n, next, nil
	}
	other, err := w.c.ops.Store.Server(ctx, w.r.Nodes[left[1]].Server)
	if err != nil || !other.IsNode() || w.wish.Leaves[other.ID] != "" {
		return n, next, nil //nolint:nilerr // the leader goes first then: that is no harm
	}
	return &w.r.Nodes[left[1]], other, nil
}

// leave goes on without a node.
func (w *walk) leave(ctx context.Context, n *Node, why string) error {
	n.Turn, n.Why = TurnLeft, why
	w.run.Warn(ctx, "%s is left out: %s", n.Name, why)
	return w.save(ctx)
}

// What a person can answer when a node has failed.
const (
	answerRetry = "retry"
	answerSkip  = "skip"
	answerStop  = "stop"
)

// decide asks how to go on after a node that has failed: what was wrong with it may be wrong with the next one.
func (w *walk) decide(ctx context.Context, n *Node) error {
	answer, ok := w.run.Answer()
	if !ok || w.r.Asked != n.Operation {
		w.r.Asked = n.Operation
		if err := w.run.Note(StateKey, w.r); err != nil {
			return err
		}
		return workflow.Ask(w.question(ctx, n))
	}

	w.r.Asked = "" // first: it is asked again rather than tried again without a word
	if err := w.save(ctx); err != nil {
		return err
	}
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case answerRetry:
		if err := w.c.ops.Retry(ctx, w.run.Operation().Actor, n.Operation); err != nil && fleet.KindOf(err) != fleet.Conflict {
			return err
		}
		n.Turn = TurnIsOn
		return w.save(ctx)
	case answerSkip:
		return w.leave(ctx, n, n.Why)
	}
	return fleet.Errorf(fleet.Refused, "ended at %s: %s", n.Name, n.Why).
		WithHint("see what stopped it: %s. To go on with the nodes that are left: %s", fleet.Command("operation show", n.Operation), operation.RetryCommand(w.run))
}

func (w *walk) question(ctx context.Context, n *Node) fleet.Question {
	q := fleet.Question{Title: fmt.Sprintf("How to go on after %s?", n.Name), Answers: []string{answerRetry, answerSkip, answerStop}}
	text := []string{q.Title, fleet.AsSentence(n.Why)}
	if op, err := w.c.ops.Store.Operation(ctx, n.Operation); err == nil && op.Hint != "" {
		text = append(text, fleet.AsSentence(op.Hint))
	}
	if left := w.r.In(TurnWaits); len(left) > 0 {
		text = append(text, fmt.Sprintf("These have not begun: %s.", fleet.JoinTruncated(w.r.Names(left), mostNames)))
	}
	q.Text = strings.Join(append(text, fmt.Sprintf("Answer %s to try %s again; %s to go on with the others; %s to end this here.", answerRetry, n.Name, answerSkip, answerStop)), " ")
	return q
}

// stop ends a roll-out that somebody wanted to end after the nodes that were away.
func (w *walk) stop(ctx context.Context) error {
	left := w.r.Names(w.r.In(TurnWaits))
	w.run.Log(ctx, "these were not begun with: %s", fleet.JoinTruncated(left, mostNames))
	if err := w.save(ctx); err != nil { // with the log: whoever is cancelled writes nothing more
		return err
	}
	if err := w.c.ops.Engine.Cancel(ctx, w.run.ID(), w.wish.Stops); err != nil {
		return err
	}
	return workflow.ErrFenced
}

// end says who was left out, and whether there is another round to go.
func (w *walk) end(ctx context.Context) (goesOn bool, err error) {
	if out := w.r.Names(w.r.In(TurnLeft)); len(out) > 0 {
		w.run.Warn(ctx, "left out: %s", strings.Join(out, ", "))
	}
	if !w.r.More {
		return false, nil
	}
	due, _, err := w.c.Scan(ctx, w.in, w.Series)
	if err != nil {
		return false, err
	}
	w.r.Round, w.r.More = fleet.NewID(), false
	for _, p := range due {
		i := slices.IndexFunc(w.r.Nodes, func(n Node) bool { return n.Server == p.Order.Server.ID && n.Turn == TurnDone })
		if i >= 0 {
			w.r.Nodes[i].Turn, w.r.More = TurnWaits, w.r.More || p.More
		}
	}
	if goesOn = len(w.r.In(TurnWaits)) > 0; goesOn {
		w.run.Log(ctx, "all have come to the version between, and go on to the next")
	}
	return goesOn, w.save(ctx)
}
