package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

func (p *program) operationCommand() *cobra.Command {
	return p.newGroupCommand("operation", "Follow, approve, retry and cancel operations",
		`Manage operations, such as installs and upgrades. Specify one by its ID, by the ID's first or last six or
more characters, or by its server or cluster, which selects the active operation or else the newest.`,
		p.operationList(), p.operationShow(), p.operationLogs(), p.operationCancel(), p.operationRetry(),
		p.operationSkip(), p.operationApprove(), p.operationReject())
}

func (p *program) operationList() *cobra.Command {
	var f client.OperationFilter
	cmd := &cobra.Command{
		Use: "list [OPERATION...]", Aliases: []string{"ls"}, Short: "List operations, newest first",
		Example: "  talos-manager operation list --state active\n  talos-manager operation list --server worker-1 --kind server.install",
		Args:    expectArgs("[OPERATION]..."), ValidArgsFunction: p.completeArgs(operationIDs(), true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, ids []string) (err error) {
			if f.Before, err = p.resolveOperation(ctx, c, f.Before); err != nil {
				return err
			}
			f.States = filterValues(f.States, releasedOperationStates)
			list := func(ctx context.Context) (client.List[client.Operation], error) { return c.Operations(ctx, f) }
			l, v, err := listOrGet(ctx, p, ids, list, c.Operation)
			if err != nil {
				return err
			}
			p.noteIfNoMatch(len(l.Items), "operations", "")
			if err := p.showOperations(l, v); err != nil {
				return err
			}
			return noteOlderRecords(p, l, f.Limit, func(o client.Operation) string { return o.ID }, func(last string) (client.List[client.Operation], error) {
				f.Before, f.Limit = last, 1
				return c.Operations(ctx, f)
			})
		}),
	}
	fs := cmd.Flags()
	fs.StringSliceVar(&f.States, "state", nil, "filter by state: pending, running, waiting, needs-input, succeeded, failed, cancelled, or active for all unfinished")
	fs.StringVar(&f.Server, "server", "", "filter by server")
	fs.StringVar(&f.Cluster, "cluster", "", "filter by cluster")
	fs.StringVar(&f.Kind, "kind", "", "filter by kind: "+strings.Join(verb.Kinds(), ", "))
	fs.IntVar(&f.Limit, "limit", 30, "maximum number of operations")
	fs.StringVar(&f.Before, "before", "", "only operations before this ID")
	completeFlagValues(cmd, "state", "active", "pending", "running", "waiting", "needs-input", "succeeded", "failed", "cancelled")
	completeFlagValues(cmd, "kind", verb.Kinds()...)
	p.markServerFlag(cmd, "server", anyServer)
	p.completeFlag(cmd, "cluster", clusterNames)

	return cmd
}

// wholeIDWidth is the narrowest terminal that has room for the whole IDs of operations.
const wholeIDWidth = 120

// showOperations prints l as a table, or v as JSON or YAML.
func (p *program) showOperations(l client.List[client.Operation], v any) error {
	return p.show(v, func(t *term.Table) {
		t.Header("ID", "KIND", "SUBJECT", "STATE", "STEP", "BY", "AGE", "DETAIL")
		for _, o := range l.Items {
			id := o.ID
			if t.Width > 0 && t.Width < wholeIDWidth {
				id = shortID(id)
			}
			state, step := t.Label(o.State, stateLabel(o.State)), t.Label(o.Step, verb.StepTitle(o.Step))
			t.Row(id, o.Kind, o.Subject(), state, step, o.Actor, t.Age(o.CreatedAt), operationDetail(o))
			t.Name(o.ID)
		}
	})
}

// operationDetail returns the most relevant fact for an operation's state: its question, wait reason, error, outcome or progress.
func operationDetail(o client.Operation) string {
	switch o.State {
	case client.Asking:
		return o.Question
	case client.Waiting:
		return cmp.Or(o.WaitingFor, o.Error)
	case client.Failed:
		return o.Error
	case client.Succeeded:
		return o.Outcome
	}
	if o.State == client.Running {
		return progress.FormatPercent(o)
	}
	return ""
}

func (p *program) operationShow() *cobra.Command {
	return &cobra.Command{
		Use: "show OPERATION", Short: "Show an operation with its steps", Example: "  talos-manager operation show ID\n  talos-manager operation show worker-1", Args: expectArgs("OPERATION"),
		ValidArgsFunction: p.completeArgs(operationIDs(), false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			o, err := c.Operation(ctx, args[0])
			if err != nil {
				return err
			}
			others := 0
			if l, err := c.OperationsAlike(ctx, o.ID); err == nil && p.Output == "table" { // older managers lack this route
				others = len(l.Items) - 1
			}
			return p.show(o, func(t *term.Table) { writeOperationDetails(t, o, others) })
		}),
	}
}

// writeOperationDetails adds an operation's details to t. similarCount is the number of other operations with the same failure or question.
func writeOperationDetails(t *term.Table, o client.Operation, similarCount int) {
	t.Field("id", o.ID)
	t.Field("kind", o.Kind)
	t.Field("server", term.RefName(o.Server))
	t.Field("cluster", term.RefName(o.Cluster))
	t.Field("part of", o.Parent)
	t.Field("started by", o.Actor)
	t.Field("state", stateLabel(o.State))

	if o.State == client.Waiting {
		t.Field("waiting for", o.WaitingFor)
		if wait := o.WaitUntil.Sub(t.Now); wait > time.Minute {
			t.Field("next check in", term.FormatDuration(wait))
		}
	}

	t.Block("prompt", term.WrapText(o.Question, term.MaxTextWidth-2))
	if o.State == client.Asking {
		t.Field("answer with", "talos-manager operation approve "+o.ID+" --answer …")
		if similarCount > 0 && o.Asked != nil && o.Asked.Shared != "" {
			t.Field(fmt.Sprintf("and %d similar", similarCount), "talos-manager operation approve "+o.ID+" --similar --answer "+o.Asked.Shared)
		}
	}

	t.Field("progress", formatProgress(o))
	if o.Skippable != "" {
		t.Block("if skipped", term.WrapText(o.Skippable, term.MaxTextWidth-2))
		t.Field("skip with", skipCommand(o))
	}

	if o.Cause != nil && o.State == client.Failed {
		t.Field("cause", o.Cause.Title)
	}
	t.Field("outcome", o.Outcome)
	t.Block("error", term.WrapText(o.Error, term.MaxTextWidth-2))
	t.Block("hint", term.WrapText(o.Hint, term.MaxTextWidth-2))

	for _, w := range suggestedCommands(o) {
		t.Field("continue with", w.Command)
	}
	if o.State == client.Failed || o.State == client.Cancelled {
		t.Field("retry with", "talos-manager operation retry "+o.ID)
		if similarCount > 0 {
			t.Field(fmt.Sprintf("and %d similar", similarCount), "talos-manager operation retry "+o.ID+" --similar")
		}
	}

	t.Field("started", t.Ago(o.CreatedAt))
	t.Field("finished", t.Ago(o.FinishedAt))
	if len(o.Nodes) > 0 {
		fmt.Fprintln(t)
		writeRolloutTable(t, o.Nodes)
	}
	for i, s := range o.Steps {
		if i == 0 {
			fmt.Fprintln(t)
			t.Row("STEP", "STATE", "DURATION", "ATTEMPTS", "ERROR")
		}
		if s.Skipped {
			s.State = client.Skipped
		}
		t.Row(verb.StepTitle(s.Name), stateLabel(s.State), formatStepDuration(s, t.Now), formatAttempts(s.Attempts), s.Error)
	}
}

// suggestedCommands returns the commands in an operation's hint, except its own retry. They are printed separately because the
// hint is wrapped.
func suggestedCommands(o client.Operation) (all []client.Way) {
	if o.Cause == nil {
		return nil
	}
	for _, w := range o.Cause.Ways {
		if w.Do != "operation retry" || w.About != o.ID {
			all = append(all, w)
		}
	}
	return all
}

// formatProgress formats the current step's progress in its own unit.
func formatProgress(o client.Operation) string {
	pr := o.Progress
	if pr == nil {
		return ""
	}
	done, total := fmt.Sprint(pr.Done), fmt.Sprint(pr.Total)
	if pr.Unit == "bytes" {
		done, total = fleet.FormatBytes(pr.Done), fleet.FormatBytes(pr.Total)
	}
	text := done
	if pr.Total > 0 {
		text += " of " + total
	}
	if pr.Unit != "bytes" {
		text += " " + pr.Unit
	}
	if share := progress.FormatPercent(o); share != "" {
		text += " (" + share + ")"
	}
	return strings.TrimSpace(text)
}

func formatStepDuration(s client.Step, now time.Time) string {
	switch {
	case s.StartedAt.IsZero():
		return ""
	case s.FinishedAt.IsZero():
		return term.FormatDuration(now.Sub(s.StartedAt))
	}
	return term.FormatDuration(s.FinishedAt.Sub(s.StartedAt))
}

func formatAttempts(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n)
}

func (p *program) operationLogs() *cobra.Command {
	var follow bool
	cmd := &cobra.Command{
		Use: "logs OPERATION", Aliases: []string{"log"}, Short: "Print an operation's log",
		Long:    "Print an operation's log. --follow streams it until the operation finishes, even across manager restarts. If input is needed,\nthe command prompts, or exits with 11 without a terminal. -o json prints JSON lines.",
		Example: "  talos-manager operation logs ID --follow", Args: expectArgs("OPERATION"),
		ValidArgsFunction: p.completeArgs(operationIDs(), false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if follow {
				return p.followOperationLog(ctx, c, args[0])
			}
			l, err := c.OperationLog(ctx, args[0], 0)
			if err != nil {
				return err
			}
			p.NoteTimeZone(len(l.Items))
			return p.show(l, func(t *term.Table) {
				for _, line := range l.Items {
					fmt.Fprintln(t, formatLogLine(line, t.Now))
				}
			})
		}),
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "stream until the operation finishes")

	return cmd
}

func formatLogLine(l client.LogLine, now time.Time) string {
	return term.FormatLocalTime(l.At, now, time.DateTime) + "  " + cmp.Or(verb.StepTitle(l.Step), "-") + ": " + progress.LevelPrefix(l.Level) + strings.ReplaceAll(strings.TrimRight(term.StripControlChars(l.Text), "\n"), "\n", "\n  ")
}

// followOperationLog prints log lines to stdout as they arrive. Questions and the result go to stderr.
func (p *program) followOperationLog(ctx context.Context, c *client.Client, id string) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var last client.Operation
	seq, outages := int64(0), progress.OutageTracker{}
	show := func(e client.Event) {
		if message := outages.Observe(id, e); message != "" {
			p.Notef("%s", message)
		}
		if e.Operation != nil {
			last = *e.Operation
		}
		if e.Line == nil {
			return
		}
		if seq = e.Line.Seq; p.Output != "table" {
			if err := p.PrintStreamed(e.Line); err != nil {
				stop(err)
			}
		} else {
			fmt.Fprintln(p.Out, formatLogLine(*e.Line, p.Now()))
		}
	}

	p.NoteTimeZone(1)
	err := p.asker.FollowAndAsk(ctx, c, []string{id}, func(ctx context.Context, onEvent func(client.Event)) error {
		return c.Follow(ctx, id, seq, func(e client.Event) { show(e); onEvent(e) })
	})
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}

	if err := last.Err(); err != nil {
		return err
	}
	p.Notef("%s %s after %s", last.Kind, last.State, term.FormatDuration(last.FinishedAt.Sub(last.CreatedAt)))
	return nil
}

func (p *program) operationCancel() *cobra.Command {
	return &cobra.Command{
		Use: "cancel OPERATION", Short: "Cancel an operation; nothing is rolled back", Example: "  talos-manager operation cancel ID", Args: expectArgs("OPERATION"),
		ValidArgsFunction: p.completeArgs(operationIDs("active"), false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			o, err := c.CancelOperation(ctx, args[0])
			if err != nil {
				return err
			}
			return p.showOperations(client.List[client.Operation]{Items: []client.Operation{o}}, o)
		}),
	}
}

func (p *program) operationSkip() *cobra.Command {
	w := waitFlags{single: true}
	var step string
	cmd := &cobra.Command{
		Use: "skip OPERATION", Short: "Skip a waiting or failed step",
		Long: "Skip a waiting or failed step, and continue the operation. Safety checks, and steps that later steps depend on,\n" +
			"cannot be skipped. \"operation show\" explains the effect of skipping.",
		Example: "  talos-manager operation skip ID --step 'label the node'", Args: expectArgs("OPERATION"),
		ValidArgsFunction: p.completeArgs(skippableOperationIDs, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if step == "" {
				return p.missingStepError(ctx, c, args[0])
			}
			if o, err := c.Operation(ctx, args[0]); err == nil && step == verb.StepTitle(o.Step) { // SkipStep reports errors
				step = o.Step
			}
			return p.continueOperation(ctx, c, args[0], w, func(ctx context.Context, id string) (client.Operation, error) { return c.SkipStep(ctx, id, step) })
		}),
	}
	cmd.Flags().StringVar(&step, "step", "", "name or title of the step to skip; it must be the current step")
	p.completeFromOperation(cmd, "step", skippableStep)
	w.addFlags(cmd)
	return cmd
}

// missingStepError explains that --step is required. The operation may have moved on by the time the request arrives, so the
// step must be named.
func (p *program) missingStepError(ctx context.Context, c *client.Client, id string) error {
	o, err := c.Operation(ctx, id)
	if err != nil {
		return err
	}
	if o.Skippable == "" {
		return &term.UsageError{Text: fmt.Sprintf("operation skip: --step is missing; the operation is at %q, which cannot be skipped now", verb.StepTitle(o.Step)), Hint: "talos-manager operation show " + id}
	}
	return &term.UsageError{
		Text: fmt.Sprintf("operation skip: --step is missing; without %q: %s", verb.StepTitle(o.Step), o.Skippable),
		Hint: skipCommand(o),
	}
}

func skipCommand(o client.Operation) string {
	return "talos-manager operation skip " + o.ID + " --step " + term.QuoteForShell(verb.StepTitle(o.Step))
}

// promptForAnswer shows an operation's question and reads the answer. It fails without a terminal.
func (p *program) promptForAnswer(ctx context.Context, c *client.Client, id string) (string, error) {
	o, err := c.Operation(ctx, id)
	if err != nil {
		return "", err
	}
	if o.State != client.Asking {
		return "", &client.Error{Kind: client.Conflict, Message: "operation " + id + " does not need input: it is " + o.State}
	}
	if o.Approval != nil && o.Approval.Own {
		return "", &client.Error{Kind: client.Refused, Message: o.Approval.Requester + " requested this and is the same user as you: another user must approve it", Hint: progress.ApprovalHint(id)}
	}
	if !p.IsInteractive() {
		return "", &term.UsageError{Text: "operation approve: --answer is missing; the prompt is: " + o.Question, Hint: "talos-manager operation approve " + id + " --answer …"}
	}

	text := o.Question
	if o.Approval != nil {
		text = term.WrapText(text, term.MaxTextWidth)
	}
	answer, err := p.Prompt(ctx, text+"\nanswer: ")
	if err != nil {
		return "", err
	}
	if waits, err := progress.StillWaits(ctx, c, o); err != nil || waits {
		return answer, err
	}
	return "", &client.Error{Kind: client.Conflict, Message: "someone else has already answered this prompt: nothing was done"}
}
