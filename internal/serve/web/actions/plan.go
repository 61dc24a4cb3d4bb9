package actions

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// plan is the section "What happens".
type plan struct {
	Checking  bool   // the dry run has not answered yet
	Verdict   string // "Checked just now: nothing is in the way"
	Problem   *page.Notice
	Warnings  []page.Notice
	Title     string // of the operation's question, as a statement
	Rows      []planRow
	Notes     []string // whole sentences, below the rows
	Texts     []client.TextChange
	Resources *client.ResourcePlan // replaces Rows
	StartsAt  time.Time            // zero if the rows have no times
	Changing  int                  // how many nodes or servers change

	WarningKeys []string // the warningsKey of each dry run that warns
	EligibleIDs []string // the servers that a bulk action applies to
}

// planRow is a node, a group of nodes or a step.
type planRow struct {
	Key, Name, Href, Detail string
	Lines                   []string // what happens to the nodes of a group
	Abridged                bool     // Lines omits some changes
	Skipped                 string   // why it is left out; "" if it takes part
	Tickable, Ticked        bool
	Offset, Took            time.Duration
}

func (p plan) duration() (total time.Duration) {
	for _, row := range p.Rows {
		total = max(total, row.Offset+row.Took)
	}
	return total
}

// share returns d as a percentage of the whole plan, for the bars.
func (p plan) share(d time.Duration) string {
	return page.FormatPercent(100 * float64(d) / float64(p.duration()))
}

// loadPlan combines the records with the dry run, which is nil until it is done.
func (s *Site) loadPlan(ctx context.Context, req request, dryRun *operation.DryRunResult) (p plan, err error) {
	var result operation.DryRunResult
	if dryRun != nil {
		result = *dryRun
	}
	answer := result.Question.Title
	if q := result.Question; q.Text != "" {
		p.Title, answer = strings.TrimSuffix(q.Title, "?")+".", withoutWarnings(strings.TrimPrefix(q.Text, q.Title), result)
	}

	switch {
	case result.Resources != nil: // addWarnings shows its warnings and its approval
		p.Resources = new(*result.Resources)
		p.Resources.Warnings, p.Resources.Consent.Approval = nil, ""
	case len(req.nodes.groups) > 0:
		p.Rows, p.Changing = s.forecastRollout(ctx, req, result.Plan).rows(req.nodes)
		p.StartsAt = time.Now().Truncate(time.Minute)
		for _, note := range result.Plan.Notes {
			if !slices.ContainsFunc(result.Plan.Steps, func(step operation.NodeStep) bool { return slices.Contains(step.Warnings, note) }) {
				p.Notes = append(p.Notes, note)
			}
		}
		if !result.Plan.Known && answer != "" {
			p.Notes = []string{answer}
		}
	case req.Target() == verb.Server && !req.Wipes:
		p.Rows = []planRow{{Name: req.server.Name, Detail: cmp.Or(answer, describeRole(req.server, req.cluster.Name))}}
		if !req.KeepsState { // the time of a drain or a config change depends too much on what it finds
			p.Rows[0].Took = s.usualDuration(ctx, req, req.Verb)
		}
	default:
		steps := req.Does
		if answer != "" { // it says the same for this very target
			steps = strings.SplitAfter(answer, ". ")
		}
		for _, step := range steps {
			p.Rows = append(p.Rows, planRow{Detail: step})
		}
	}

	if p.Warnings, err = s.loadWarnings(ctx, req); err != nil {
		return p, err
	}
	p.Texts = result.Texts
	p.addWarnings(result)
	p.setVerdict(req, dryRun)
	return p, nil
}

func (p *plan) setVerdict(req request, dryRun *operation.DryRunResult) {
	switch missing := req.missingChoice(); {
	case missing != nil:
		p.Verdict = fleet.Capitalize(missing.Error())
	case dryRun == nil:
		p.Checking = true
	case dryRun.Problem != nil:
		notice := page.ErrorNotice(rewriteHint(req, dryRun.Problem))
		notice.Hint = fleet.Capitalize(notice.Hint)
		p.Verdict, p.Problem = "Prechecks failed", &notice
	case len(dryRun.Plan.Unreachable) > 0:
		p.Verdict = "Prechecks: " + fleet.FormatCount(len(dryRun.Plan.Unreachable), "node") + " unreachable"
	case dryRun.Question.Text == "" && dryRun.Question.Title != "":
		p.Verdict = "Prechecks: nothing to do"
	case len(p.WarningKeys) > 0:
		p.Verdict = hasWarnings
	case dryRun.Approval != "":
		p.Verdict = "Prechecks: approval required"
	case len(p.Warnings) > 0:
		p.Verdict = "Prechecks: another operation is running"
	default:
		p.Verdict = allClear
	}
}

const (
	allClear    = "Prechecks passed"
	hasWarnings = "Prechecks: review the warnings"
)

func describeRole(v fleet.Server, cluster string) string {
	if !v.Assignment.Assigned() {
		return "Unassigned."
	}
	return page.RoleTitle(v.Assignment.Role) + " of " + cluster + "."
}

func (s *Site) forecastRollout(ctx context.Context, req request, known operation.NodePlan) rolloutForecast {
	onNode := req.Name()
	if req.TargetFlag {
		onNode = strings.ReplaceAll(req.Path(), "/", ".")
	}
	f := rolloutForecast{perNode: s.usualDuration(ctx, req, verb.ByKind(string(verb.Server)+"."+onNode)), parallel: 1, plan: known}
	f.leader = req.cluster.Health.Leader()
	if options, err := req.ParseOptions(req.optionsJSON(false)); err == nil {
		limit, _ := rollout.MaxUnavailable(options, req.nodes.tickedCount()) // the dry run reports an invalid limit
		f.parallel = max(1, limit)
	}
	return f
}

// usualDuration returns how long v takes on one node, in whole minutes. It prefers what was measured in this cluster.
func (s *Site) usualDuration(ctx context.Context, req request, v verb.Verb) time.Duration {
	if req.cluster.ID == "" || v.Duration == 0 {
		return v.Duration
	}
	return max(time.Minute, cmp.Or(s.Rollouts.MedianDuration(ctx, req.cluster.ID, v.Kind), v.Duration).Round(time.Minute))
}

// loadWarnings names the operations in progress that this one would wait for or disturb.
func (s *Site) loadWarnings(ctx context.Context, req request) (all []page.Notice, err error) {
	warn := func(filter store.OperationFilter, consequence string) error {
		filter.Active, filter.Limit = true, 1
		active, err := s.Store.Operations(ctx, filter)
		for _, op := range active {
			v, target := verb.ByKind(op.Kind), req.cluster.Name
			if op.ServerID != "" {
				target = req.server.Name
			}
			text := page.Quote(v.Heading(target)) + " is running. " + consequence
			all = append(all, page.Notice{Tone: page.Attention, Text: text, Link: page.Option{Value: page.RunURL(op), Name: "View operation"}})
		}
		return err
	}

	if req.server.ID != "" {
		if err := warn(store.OperationFilter{ServerID: req.server.ID}, "No other operation can start on the server until it finishes."); err != nil {
			return nil, err
		}
	}
	consequence := "One may have to wait for the other."
	if req.server.ID != "" && req.Part == "Talos" {
		consequence = "If you change this node’s Talos version now, that rollout may fail or undo the change. Let it finish first."
	}
	for _, v := range verb.GeneratedFor(verb.Cluster) {
		if req.cluster.ID == "" || !v.IsRollout() {
			continue
		}
		if err := warn(store.OperationFilter{ClusterID: req.cluster.ID, Kind: v.Kind}, consequence); err != nil {
			return nil, err
		}
	}
	return all, nil
}
