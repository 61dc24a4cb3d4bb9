package rollout

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A cluster may have gates: what has to be so between two nodes of a roll-out. All of them have to say yes, each for a time of its own, before the
// first node, after each that came back, and at the end. Nodes that go together come back together then.

// unseen is how long a gate may go unwatched before its yes counts anew: this program may have been away.
const unseen = time.Minute

// unwatched is after how long without a look the time in which gates have to open begins anew.
const unwatched = 10 * time.Minute

// pass says whether all gates are open. If one says no for too long, a person is asked.
func (w *walk) pass(ctx context.Context, away []int) (open bool, err error) {
	if w.r.Gates.Open && w.c.ops.Now().Sub(w.r.Gates.Looked) <= unseen {
		return true, nil
	}
	gates, err := w.c.ops.Store.Gates(ctx, w.in.Cluster.ID)
	if err != nil {
		return false, err
	}
	gates = slices.DeleteFunc(gates, func(g fleet.Gate) bool { return slices.Contains(w.r.Gates.Left, g.Name) })
	if len(gates) == 0 {
		return true, nil
	}
	if len(away) > 0 { // they are not ready, and their pods neither
		return false, nil
	}

	g := &w.r.Gates
	if w.c.ops.Now().Sub(g.Looked) > unwatched { // it was paused, or waited for a maintenance window
		g.Began = time.Time{}
	}
	if g.Began.IsZero() {
		if g.Began = w.c.ops.Now(); !g.Known || len(w.r.In(TurnDone)) == 0 {
			if g.Pods, err = w.c.UnreadyPods(ctx, w.in.Cluster); err != nil {
				return false, err
			}
			g.Known = true
		}
	}
	seen := w.c.LookAtGates(ctx, w.in.Cluster, gates, g.Pods)
	if i := slices.IndexFunc(seen, func(s Seen) bool { return w.r.Asked == gateKey(s.Gate) }); i >= 0 {
		return false, w.decideGate(ctx, seen[i])
	}
	shut := w.c.stillShut(g, seen, w.c.ops.Now())
	if len(shut) == 0 {
		w.run.Log(ctx, "gates say yes: %s", says(seen))
		g.Open, g.Began, g.Yes = true, time.Time{}, nil
		return true, w.save(ctx)
	}
	for _, s := range shut {
		if !s.Yes && w.c.ops.Now().Sub(g.Began) >= w.c.ops.Paced(s.Gate.Timeout) {
			return false, w.decideGate(ctx, s)
		}
	}
	w.against = "gate " + shut[0].Gate.Name + ": " + shut[0].Saw
	return false, w.save(ctx)
}

// stillShut notes since when each gate says yes, and gives those that have not done so for their time: the ones that say no first.
func (c *Controller) stillShut(g *Gated, seen []Seen, now time.Time) (shut []Seen) {
	if g.Yes == nil || now.Sub(g.Looked) > unseen {
		g.Yes = map[string]time.Time{}
	}
	g.Looked = now
	var young []Seen
	for _, s := range seen {
		since, was := g.Yes[s.Gate.Name]
		switch {
		case !s.Yes:
			delete(g.Yes, s.Gate.Name)
			shut = append(shut, s)
			continue
		case !was:
			since = now
			g.Yes[s.Gate.Name] = now
		}
		if now.Sub(since) < c.ops.Paced(s.Gate.StableFor) {
			s.Saw = fmt.Sprintf("yes, and has to stay so for %s (%s)", fleet.FormatDuration(s.Gate.StableFor), s.Saw)
			young = append(young, s)
		}
	}
	return append(shut, young...)
}

func says(seen []Seen) string {
	var all []string
	for _, s := range seen {
		all = append(all, s.Gate.Name+" ("+s.Saw+")")
	}
	return strings.Join(all, ", ")
}

func gateKey(g fleet.Gate) string { return "gate " + g.Name }

// decideGate asks how to go on where a gate has said no for too long.
func (w *walk) decideGate(ctx context.Context, s Seen) error {
	answer, ok := w.run.Answer()
	if !ok || w.r.Asked != gateKey(s.Gate) {
		w.r.Asked = gateKey(s.Gate)
		if err := w.run.Note(StateKey, w.r); err != nil {
			return err
		}
		return workflow.Ask(w.gateQuestion(s))
	}

	w.r.Asked, w.r.Gates.Began = "", w.c.ops.Now()
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case answerRetry:
		w.against = "gate " + s.Gate.Name
		return w.save(ctx)
	case answerSkip:
		w.r.Gates.Left = append(w.r.Gates.Left, s.Gate.Name)
		w.run.Warn(ctx, "it goes on without gate %s", s.Gate.Name)
		w.against = "the other gates"
		return w.save(ctx)
	}
	if err := w.save(ctx); err != nil {
		return err
	}
	return fleet.Errorf(fleet.Refused, "ended at gate %s: %s", s.Gate.Name, s.Saw).
		WithHint("see what the gates say now: %s. To go on with the nodes that are left: %s", fleet.Command("gate test", w.in.Cluster.Name), operation.RetryCommand(w.run))
}

func (w *walk) gateQuestion(s Seen) fleet.Question {
	q := fleet.Question{Title: fmt.Sprintf("How to go on, while gate %s says no?", s.Gate.Name), Answers: []string{answerRetry, answerSkip, answerStop}}
	text := []string{q.Title, fmt.Sprintf("It wants that %s.", s.Gate.Description()), fleet.AsSentence("It saw: " + s.Saw)}
	if left := w.r.In(TurnWaits); len(left) > 0 {
		text = append(text, fmt.Sprintf("These have not begun: %s.", fleet.JoinTruncated(w.r.Names(left), mostNames)))
	}
	q.Text = strings.Join(append(text, fmt.Sprintf("Answer %s to wait for it for another %s; %s to go on without this gate; %s to end this here.", answerRetry, fleet.FormatDuration(s.Gate.Timeout), answerSkip, answerStop)), " ")
	return q
}
