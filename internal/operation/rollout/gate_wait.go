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

// A cluster's gates are conditions that must hold between the nodes of a roll-out. All must pass, each for its own duration,
// before the first node, after each node has come back, and at the end. With gates, nodes that go down together must all be back
// before the next ones start.

// maxGateResultAge is how long a passed gate counts without a new check. The manager may have been down in between.
const maxGateResultAge = time.Minute

// gateTimeoutResetGap is the gap between two checks after which the gates' timeouts start over.
const gateTimeoutResetGap = 10 * time.Minute

// pollGates checks the gates, saves their state, and reports whether all are open. If one fails for too long, it asks a person.
func (sc *scheduler) pollGates(ctx context.Context, active []int) (open bool, err error) {
	if sc.state.Gates.Open && sc.c.ops.Now().Sub(sc.state.Gates.CheckedAt) <= maxGateResultAge {
		return true, nil
	}
	gates, err := sc.c.ops.Store.Gates(ctx, sc.req.Cluster.ID)
	if err != nil {
		return false, err
	}
	gates = slices.DeleteFunc(gates, func(g fleet.Gate) bool { return slices.Contains(sc.state.Gates.Skipped, g.Name) })
	if len(gates) == 0 {
		return true, nil
	}
	if len(active) > 0 { // these nodes and their pods are not ready
		return false, nil
	}

	g := &sc.state.Gates
	if sc.c.ops.Now().Sub(g.CheckedAt) > gateTimeoutResetGap { // it was paused, or waited for a maintenance window
		g.WaitingSince = time.Time{}
	}
	if g.WaitingSince.IsZero() {
		if g.WaitingSince = sc.c.ops.Now(); !g.PodsCounted || len(sc.state.IndexesWithStatus(NodeDone)) == 0 {
			if g.UnreadyBefore, err = sc.c.CountUnreadyPods(ctx, sc.req.Cluster); err != nil {
				return false, err
			}
			g.PodsCounted = true
		}
	}
	results := sc.c.CheckGates(ctx, sc.req.Cluster, gates, g.UnreadyBefore)
	if i := slices.IndexFunc(results, func(result GateResult) bool { return sc.state.AskingAbout == gateKey(result.Gate) }); i >= 0 {
		return false, sc.handleGateTimeout(ctx, results[i])
	}
	blocking := sc.c.blockingGates(g, results, sc.c.ops.Now())
	if len(blocking) == 0 {
		sc.run.Log(ctx, "gates pass: %s", formatGateResults(results))
		g.Open, g.WaitingSince, g.PassingSince = true, time.Time{}, nil
		return true, sc.save(ctx)
	}
	for _, result := range blocking {
		if !result.Passed && sc.c.ops.Now().Sub(g.WaitingSince) >= sc.c.ops.PacedTimeout(result.Gate.Timeout) {
			return false, sc.handleGateTimeout(ctx, result)
		}
	}
	sc.waitingFor = "gate " + blocking[0].Gate.Name + ": " + blocking[0].Detail
	return false, sc.save(ctx)
}

// blockingGates records since when each gate has passed. It returns the failing gates, followed by the ones that have not yet
// passed for long enough.
func (c *Controller) blockingGates(g *GateState, results []GateResult, now time.Time) (blocking []GateResult) {
	if g.PassingSince == nil || now.Sub(g.CheckedAt) > maxGateResultAge {
		g.PassingSince = map[string]time.Time{}
	}
	g.CheckedAt = now
	var unstable []GateResult
	for _, result := range results {
		since, wasPassing := g.PassingSince[result.Gate.Name]
		switch {
		case !result.Passed:
			delete(g.PassingSince, result.Gate.Name)
			blocking = append(blocking, result)
			continue
		case !wasPassing:
			since = now
			g.PassingSince[result.Gate.Name] = now
		}
		if now.Sub(since) < c.ops.Paced(result.Gate.StableFor) {
			result.Detail = fmt.Sprintf("passes, and must keep passing for %s (%s)", fleet.FormatDuration(result.Gate.StableFor), result.Detail)
			unstable = append(unstable, result)
		}
	}
	return append(blocking, unstable...)
}

func formatGateResults(results []GateResult) string {
	var all []string
	for _, result := range results {
		all = append(all, result.Gate.Name+" ("+result.Detail+")")
	}
	return strings.Join(all, ", ")
}

func gateKey(g fleet.Gate) string { return "gate " + g.Name }

// handleGateTimeout asks a person how to continue after a gate has failed for too long, and acts on the answer.
func (sc *scheduler) handleGateTimeout(ctx context.Context, result GateResult) error {
	answer, ok := sc.run.Answer()
	if !ok || sc.state.AskingAbout != gateKey(result.Gate) {
		sc.state.AskingAbout = gateKey(result.Gate)
		if err := StateKey.SetBuffered(sc.run, sc.state); err != nil {
			return err
		}
		return workflow.Ask(sc.gateQuestion(result))
	}

	sc.state.AskingAbout, sc.state.Gates.WaitingSince = "", sc.c.ops.Now()
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case answerRetry:
		sc.waitingFor = "gate " + result.Gate.Name
		return sc.save(ctx)
	case answerSkip:
		sc.state.Gates.Skipped = append(sc.state.Gates.Skipped, result.Gate.Name)
		sc.run.Warn(ctx, "continuing without gate %s", result.Gate.Name)
		sc.waitingFor = "the other gates"
		return sc.save(ctx)
	}
	if err := sc.save(ctx); err != nil {
		return err
	}
	return fleet.Errorf(fleet.Refused, "stopped at gate %s: %s", result.Gate.Name, result.Detail).
		WithHint("check the gates: %s. To continue with the remaining nodes: %s", fleet.Command("gate test", sc.req.Cluster.Name), operation.RetryCommand(sc.run))
}

func (sc *scheduler) gateQuestion(result GateResult) fleet.Question {
	timeout := fleet.FormatDuration(result.Gate.Timeout)
	q := fleet.Question{
		Title: fmt.Sprintf("Gate %s is failing. How do you want to continue?", result.Gate.Name), Answers: []string{answerRetry, answerSkip, answerStop},
		Detail: fmt.Sprintf("It requires that %s. %s%s", result.Gate.Description(), fleet.AsSentence("Result: "+result.Detail), sc.describePending()),
		Choices: []fleet.QuestionChoice{
			{Answer: answerRetry, Label: "Wait for " + timeout, Meaning: "The rollout continues when the gate passes. If it still fails, you are asked again."},
			stopChoice,
			{Answer: answerSkip, Label: "Skip gate", Meaning: "It is not checked again during this rollout."},
		},
	}
	q.Text = fmt.Sprintf("%s %s Answer %s to wait another %s; %s to continue without this gate; %s to end the rollout.", q.Title, q.Detail, answerRetry, timeout, answerSkip, answerStop)
	return q
}
