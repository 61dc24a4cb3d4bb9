package rollout

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	missingTimeout      = 5 * time.Minute // until the rollout asks
	missingPollInterval = 5 * time.Second
	unreachableReason   = "it was unreachable"
)

const missingKey workflow.Key[missingNodes] = "missing"

// missingNodes is a rollout's stored wait for nodes that were confirmed, and have become unreachable since.
type missingNodes struct {
	Since   time.Time `json:"since,omitzero"`
	Asked   []string  `json:"asked,omitempty"`   // the names in the open question
	Skipped []string  `json:"skipped,omitempty"` // by earlier answers
}

// PlanConfirmed is PlanNodes for a running rollout, which never drops a node on its own. It returns only the unreachable nodes that
// the confirmed plan named or a user skipped. It waits for the others, and then asks.
func (c *Controller) PlanConfirmed(ctx context.Context, run *workflow.Run, req operation.Request, spec Spec) (planned, unreachable []PlannedNode, err error) {
	m, err := takeMissingAnswer(ctx, run)
	if err != nil {
		return nil, nil, err
	}
	all, err := c.previewNodes(ctx, req, spec)
	if err != nil {
		return nil, nil, err
	}
	planned, unreachable = splitPreviews(all)
	missing, err := c.findMissing(ctx, run, unreachable, m.Skipped)
	switch {
	case err != nil:
		return nil, nil, err
	case len(missing) > 0:
		return nil, nil, c.waitOrAsk(ctx, run, m, missing)
	case !m.Since.IsZero():
		err = missingKey.Set(ctx, run, missingNodes{Skipped: m.Skipped})
	}
	return planned, unreachable, err
}

// findMissing returns the names of the unreachable nodes that nobody agreed to skip.
func (c *Controller) findMissing(ctx context.Context, run *workflow.Run, unreachable []PlannedNode, skipped []string) (names []string, err error) {
	confirmed, err := operation.ConfirmedUnreachable(run)
	if err != nil {
		return nil, err
	}
	state, err := StateKey.Get(run)
	if err != nil {
		return nil, err
	}
	control, err := c.ControlOf(ctx, run.ID())
	agreed := slices.Concat(confirmed, skipped)
	for _, p := range unreachable {
		if s := p.Request.Server; !slices.Contains(agreed, s.Name) && !state.IsSkipped(s.ID) && control.SkipReasons[s.ID] == "" {
			names = append(names, s.Name)
		}
	}
	return names, err
}

func (c *Controller) waitOrAsk(ctx context.Context, run *workflow.Run, m missingNodes, missing []string) error {
	if err := c.CheckPauseAndStop(ctx, run); err != nil {
		return err
	}
	names := fleet.JoinTruncated(missing, maxNamesInPlan)
	if m.Since.Before(run.StepStarted()) {
		m.Since = c.ops.Now()
	}
	if c.ops.Now().Sub(m.Since) < c.ops.PacedTimeout(missingTimeout) {
		return cmp.Or[error](missingKey.Set(ctx, run, m), c.ops.Wait(names+" to be reachable", missingPollInterval))
	}

	q := fleet.Question{
		Title: "Continue without " + fleet.FormatCount(len(missing), "node") + "?", Detail: "In the confirmed plan, but unreachable now: " + names + ".",
		Answers: []string{answerRetry, answerSkip, answerStop},
		Choices: []fleet.QuestionChoice{
			{Answer: answerRetry, Label: "Retry", Meaning: "The rollout continues when all nodes are reachable."},
			stopChoice,
			{Answer: answerSkip, Label: "Skip", Meaning: "Unreachable nodes stay unchanged, and the rollout continues."},
		},
	}
	q.Text = q.Title + " " + q.Detail + " Answer retry to keep waiting, skip to continue with the others, or stop to end the rollout."
	m.Asked = missing
	// This is stored with the question, which clears an earlier answer.
	if err := missingKey.SetBuffered(run, m); err != nil {
		return err
	}
	return workflow.Ask(q)
}

// takeMissingAnswer returns the stored wait, after applying the answer to its question if there is one.
func takeMissingAnswer(ctx context.Context, run *workflow.Run) (m missingNodes, err error) {
	if m, err = missingKey.Get(run); err != nil || len(m.Asked) == 0 {
		return m, err
	}
	next := missingNodes{Skipped: m.Skipped}
	switch answer, _ := run.Answer(); strings.ToLower(strings.TrimSpace(answer)) {
	case answerSkip:
		next.Skipped = append(next.Skipped, m.Asked...)
	case answerStop:
		return m, fleet.Errorf(fleet.Refused, "stopped at unreachable nodes: %s", fleet.JoinTruncated(m.Asked, maxNamesInSentence)).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Servers: m.Asked}).WithHint("%s", operation.RetryCommand(run))
	}
	return next, missingKey.Set(ctx, run, next)
}

// SkipUnreachable lists nodes as skipped, also if they finished an earlier round.
func (s *State) SkipUnreachable(unreachable []PlannedNode) {
	for _, p := range unreachable {
		server := p.Request.Server
		skipped := Node{ServerID: server.ID, Name: server.Name, Hostname: server.Assignment.Hostname, Status: NodeSkipped, Reason: unreachableReason}
		switch i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.ServerID == server.ID }); {
		case i < 0:
			s.Nodes = append(s.Nodes, skipped)
		case s.Nodes[i].Status != NodeSkipped:
			s.Nodes[i] = skipped
		}
	}
}

// WarnUnreachable logs the nodes that a rollout skips, if any, and the command that updates them later.
func WarnUnreachable(ctx context.Context, run *workflow.Run, nodes []PlannedNode, catchUp fleet.Remedy) {
	if len(nodes) > 0 {
		run.Warn(ctx, "skipped unreachable nodes: %s. When they are back: %s", strings.Join(ServerNames(nodes), ", "), catchUp)
	}
}
