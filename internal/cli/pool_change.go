package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// workersCommand is one run of a pool command.
type workersCommand struct {
	*program
	group             string
	change            client.WorkerGroupChange
	settings          poolSettingsFlags
	count             int
	allowDelete       []string
	dryRun, confirmed bool
	wait              waitFlags
}

// applyChange previews the change, asks for confirmation, and saves it.
func (w *workersCommand) applyChange(ctx context.Context, c *client.Client, cluster string) error {
	if w.cmd.Flags().Changed("count") {
		w.change.Count = &w.count
	}
	if err := w.readSettingsFlags(ctx, c, cluster); err != nil {
		return err
	}
	plan, err := c.PreviewWorkerGroup(ctx, cluster, w.group, w.change)
	if err != nil {
		return err
	}
	if w.dryRun {
		return w.show(plan, func(t *term.Table) { writeGroupPlans(t, plan) })
	}

	if err := w.confirm(ctx, plan); err != nil {
		return err
	}
	if w.confirmed && w.change.Monthly != "" {
		plan.Change.Monthly = w.change.Monthly
	}
	if plan, err = c.SetWorkerGroup(ctx, cluster, w.group, plan.Change); err != nil {
		return err
	}
	if !w.change.End {
		err := w.showGroup(ctx, c, cluster)
		if isDeleted := w.change.Delete && fleet.KindOf(err) == fleet.NotFound; !isDeleted {
			return err
		}
	}
	w.Notef("node pool %s deleted", plan.Name)
	return w.show(plan, func(*term.Table) {})
}

// confirm shows the plan. It asks if that costs money, deletes a server, or lets the manager delete one later.
func (w *workersCommand) confirm(ctx context.Context, plan client.WorkerGroupPlan) error {
	writeGroupPlans(w.Err, plan)
	consent := plan.Change.GroupConsent
	consent.Remove = slices.Concat(consent.Remove, plan.Change.Replace)
	question := describeConsent(consent, plan.Currency)
	deletes := w.change.End || w.change.Delete
	enablesRepair := w.change.ReplaceAfter != "" && w.change.ReplaceAfter != "never"
	switch {
	case w.confirmed:
		return w.checkDataConsent(plan)
	case question == "" && !deletes && !enablesRepair:
		return nil
	case !w.IsInteractive():
		return fleet.Errorf(fleet.Refused, "nothing was changed: confirmation required, but there is no terminal").
			WithHint("add --yes to confirm")
	case deletes:
		question = "Delete node pool " + plan.Name + question
	default:
		question = "Save node pool " + plan.Name + question
	}
	return w.ConfirmYes(ctx, term.WrapText(term.StripControlChars(question)+"?", term.MaxTextWidth-len(" [y/N] y")))
}

// checkDataConsent refuses to give up the volumes of a member that the user has not named.
func (w *workersCommand) checkDataConsent(plan client.WorkerGroupPlan) error {
	// The plan lists the members of --remove first, under the names that it uses.
	named := slices.Concat(w.allowDelete, plan.Change.Remove[:min(len(w.change.Remove), len(plan.Change.Remove))])
	if !slices.ContainsFunc(plan.HoldData, func(member string) bool { return !slices.Contains(named, member) }) {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "nothing was changed: --yes does not confirm deleting or stranding the volumes of %s",
		fleet.JoinTruncated(plan.Change.Claims, 10)).
		WithHint("move their data first. To give them up, add --allow-delete %s", strings.Join(plan.HoldData, ","))
}

// describeConsent returns the part of a question that asks for a sum and for removals, with a leading comma.
func describeConsent(c client.GroupConsent, currency string) (text string) {
	if c.Monthly != "" {
		text += ", pay up to " + strings.TrimSpace(c.Monthly+" "+currency) + " net per month" // an older manager sends none
	}
	if len(c.Remove) > 0 {
		text += ", and destroy " + strings.Join(c.Remove, ", ")
	}
	if len(c.Claims) > 0 {
		text += ", giving up the volumes of " + fleet.JoinTruncated(c.Claims, 10)
	}
	return text
}

func writeGroupPlans(w io.Writer, plans ...client.WorkerGroupPlan) {
	for _, plan := range plans {
		term.WritePlan(w, *cmp.Or(plan.Plan, &client.ResourcePlan{Notes: plan.Does})) // an older manager sends only sentences
		fmt.Fprintln(w)
	}
}

func (w *workersCommand) showGroup(ctx context.Context, c *client.Client, cluster string) error {
	g, err := w.findGroup(ctx, c, cluster)
	if err != nil {
		return err
	}
	if w.wait.wait {
		if g, err = w.awaitGroup(ctx, c, g); fleet.KindOf(err) == fleet.NotFound {
			return err
		}
	}
	return errors.Join(err, w.show(g, func(t *term.Table) { writeGroups(t, g) }))
}

// findGroup returns the named pool or, without a name, the cluster's only one.
func (w *workersCommand) findGroup(ctx context.Context, c *client.Client, cluster string) (client.WorkerGroup, error) {
	groups, err := c.WorkerGroups(ctx, cluster)
	if err != nil {
		return client.WorkerGroup{}, err
	}
	names := lists.Map(groups.Items, func(g client.WorkerGroup) string { return g.Name })
	if w.group == "" && len(names) == 1 {
		w.group = names[0]
	}
	hint := "choose from " + strings.Join(names, ", ")
	switch i := slices.Index(names, w.group); {
	case i >= 0:
		return groups.Items[i], nil
	case len(names) == 0:
		err = fleet.Errorf(fleet.NotFound, "cluster %s has no node pools", cluster).WithHint(`add one with "pool create"`)
	case w.group == "":
		err = &term.UsageError{Text: commandName(w.cmd) + ": POOL is missing", Hint: hint}
	default:
		err = fleet.Errorf(fleet.NotFound, "cluster %s has no node pool %q", cluster, w.group).WithHint("%s", hint)
	}
	return client.WorkerGroup{}, err
}

// groupPollInterval is how often --wait looks for a group's next operation.
const groupPollInterval = 500 * time.Millisecond

// awaitGroup follows the operations of a group until it has its number, or does not go on.
func (w *workersCommand) awaitGroup(ctx context.Context, c *client.Client, g client.WorkerGroup) (client.WorkerGroup, error) {
	if w.wait.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, w.wait.timeout, fleet.Errorf(fleet.Unavailable,
			"node pool %s is still changing after %s", g.Name, w.wait.timeout))
		defer cancel()
	}
	rolled, summary := g.Replacing, ""
	isRolled := func(m client.GroupMember) bool { return slices.Contains(rolled, m.Name) }
	for {
		if len(g.Replacing) > 0 && g.Summary != summary {
			summary = g.Summary
			w.Notef("node pool %s: %s", g.Name, summary)
		}
		var stopped error
		switch joined := g.Ready + g.AwaitingCNI; {
		case g.Operation != "":
			op, err := c.Operation(ctx, g.Operation)
			if err != nil {
				return g, err
			}
			ops := []progress.Operation{{Operation: op}}
			if err := w.watchOperations(ctx, c, ops); err != nil {
				return g, err
			}
			stopped = ops[0].Err()
		case !g.Busy && slices.ContainsFunc(g.Members, isRolled):
			return g, fleet.Errorf(fleet.Refused, "the roll of node pool %s has not finished: %s", g.Name, g.Summary)
		case g.Paused, !g.Busy && joined < g.Count, !g.Busy && len(g.Members) > joined:
			return g, fleet.Errorf(fleet.Refused, "node pool %s has %s", g.Name, g.Summary)
		case !g.Busy:
			return g, nil
		default:
			if !wait.Sleep(ctx, groupPollInterval) {
				return g, context.Cause(ctx)
			}
		}

		next, err := w.findGroup(ctx, c, g.Cluster)
		if err != nil {
			return g, cmp.Or(stopped, err)
		}
		if g = next; stopped != nil {
			return g, stopped
		}
	}
}

func writeGroups(t *term.Table, groups ...client.WorkerGroup) {
	for i, g := range groups {
		if i > 0 {
			fmt.Fprintln(t)
		}
		status := g.Summary
		if !g.NextTry.IsZero() {
			status += ", retrying at " + term.FormatLocalTime(g.NextTry, t.Now, "15:04")
		}
		writeIndented(t, "", "Node pool "+g.Name+": "+status)
		if g.Hint != "" {
			writeIndented(t, "  ", "hint: "+g.Hint)
		}
		replaced := "auto-repair replaces a dead node after " + g.ReplaceAfter
		if g.ReplaceAfter == "never" {
			replaced = "auto-repair is disabled"
		}
		writeIndented(t, "", fmt.Sprintf("New servers are %s in %s; %s.", g.Type, strings.Join(g.Locations, ", "), replaced))
		writePoolSettings(t, g)
		if len(g.Members) == 0 {
			continue
		}

		fmt.Fprintln(t)
		t.Row("NAME", "STATE", "TYPE", "LOCATION", "CREATED BY")
		for _, m := range g.Members {
			t.Row(m.Name, m.State, m.Type, m.Location, map[bool]string{false: "the manager", true: "a user"}[m.Foreign])
		}
	}
}
