package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// workersCommand is one run of cluster workers.
type workersCommand struct {
	*program
	group             string
	change            client.WorkerGroupChange
	count             int
	dryRun, confirmed bool
	wait              waitFlags
}

// changeFlags are the flags of cluster workers that change a group.
var changeFlags = []string{"type", "location", "count", "replace-after", "add", "remove", "end", "account"}

func (p *program) clusterWorkers() *cobra.Command {
	w := &workersCommand{program: p, wait: waitFlags{single: true}}
	cmd := &cobra.Command{
		Use: "workers CLUSTER", Short: "Show or change the groups of Cloud workers that are kept at a number",
		Long: `Keep a number of like Cloud workers in a cluster. Without flags, show its groups.

The command names the sum a month and the nodes that go, and asks. Nodes go one at a time, as with "server destroy". A new type
or location applies to new servers only. A node that stays dead is reset once, and then replaced; if a second one is down, none is.

After a restore, or on a new manager, a pool is paused. Repeat --count to review what it would order and delete, and resume it.`,
		Example: `  talos-manager cluster workers prod --type cpx32 --location fsn1,nbg1 --count 5 --wait
  talos-manager cluster workers prod --count 3 --dry-run
  talos-manager cluster workers prod --remove prod-worker-2
  talos-manager cluster workers prod --group db --replace-after never`,
		Args: expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false), RunE: p.withClient(w.run),
	}
	f := cmd.Flags()
	f.StringVar(&w.group, "group", fleet.DefaultGroup, "name of the group; its servers are named CLUSTER-GROUP-N")
	f.StringVar(&w.change.Type, "type", "", "type of new servers, like cpx32")
	f.StringSliceVar(&w.change.Locations, "location", nil, "locations that new servers are spread over, like fsn1,nbg1")
	f.IntVar(&w.count, "count", 0, "the number of workers to keep")
	f.StringVar(&w.change.ReplaceAfter, "replace-after", "", "how long a node may be dead before it is replaced, or never; a new group has 30m")
	f.StringSliceVar(&w.change.Add, "add", nil, "make this Cloud worker of the cluster a member; without --count, the number grows by it")
	f.StringSliceVar(&w.change.Remove, "remove", nil, "destroy this member; without --count, the number shrinks by it")
	f.BoolVar(&w.change.End, "end", false, "end the group; its servers stay, as ordinary workers")
	f.StringVar(&w.change.Account, "account", "", "the Cloud project of a new group; the default is that of the cluster's servers")
	f.StringVar(&w.change.Monthly, "max-monthly", "", "with --yes: change nothing if the net sum a month of the whole group is higher than this")
	f.BoolVarP(&w.confirmed, "yes", "y", false, "do not ask")
	cmd.Flags().BoolVar(&w.dryRun, "dry-run", false, "only show what would be ordered and deleted, and what it costs")
	w.wait.addFlags(cmd)
	p.completeFlag(cmd, "account", accountNames)
	p.completeFlag(cmd, "type", serverTypeNames(&w.change.Account))
	p.completeFlag(cmd, "location", offeredLocations(&w.change.Account, &w.change.Type))
	completeFlagValues(cmd, "replace-after", "30m", "2h", "never")
	p.markServerFlag(cmd, "add", clusterServer)
	p.markServerFlag(cmd, "remove", clusterServer)
	return cmd
}

func (w *workersCommand) run(ctx context.Context, c *client.Client, args []string) error {
	cluster, flags := args[0], w.cmd.Flags()
	if !slices.ContainsFunc(changeFlags, flags.Changed) {
		return w.showGroups(ctx, c, cluster, flags.Changed("group") || w.wait.wait)
	}
	if flags.Changed("count") {
		w.change.Count = &w.count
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
	if w.change.End {
		w.Notef("group %s has ended", plan.Name)
		return w.show(plan, func(*term.Table) {})
	}
	return w.showGroups(ctx, c, cluster, true)
}

// confirm shows the plan. It asks if that costs money, deletes a server, or lets the manager delete one later.
func (w *workersCommand) confirm(ctx context.Context, plan client.WorkerGroupPlan) error {
	writeGroupPlans(w.Err, plan)
	question := describeConsent(plan.Change.GroupConsent)
	switch {
	case w.confirmed || question == "" && !w.change.End && (w.change.ReplaceAfter == "" || w.change.ReplaceAfter == "never"):
		return nil
	case !w.IsInteractive():
		return fleet.Errorf(fleet.Refused, "nothing was changed: nobody is at a terminal to confirm it").WithHint("add --yes if you want that")
	}
	return w.ConfirmYes(ctx, term.WrapText(term.StripControlChars("Change group "+plan.Name+question)+"?", term.MaxTextWidth-len(" [y/N] y")))
}

// describeConsent returns the part of a question that asks for a sum and for removals, with a leading comma.
func describeConsent(c client.GroupConsent) (text string) {
	if c.Monthly != "" {
		text += ", pay up to " + c.Monthly + " net a month"
	}
	if len(c.Remove) > 0 {
		text += ", and destroy " + strings.Join(c.Remove, ", ")
	}
	return text
}

func writeGroupPlans(w io.Writer, plans ...client.WorkerGroupPlan) {
	for _, plan := range plans {
		for _, sentence := range plan.Does {
			writeIndented(w, "", sentence)
		}
		fmt.Fprintln(w)
	}
}

// showGroups prints the cluster's groups. With onlyOne, it prints only the named group.
func (w *workersCommand) showGroups(ctx context.Context, c *client.Client, cluster string, onlyOne bool) error {
	if !onlyOne {
		groups, err := c.WorkerGroups(ctx, cluster)
		if err != nil {
			return err
		}
		if len(groups.Items) == 0 && w.Output == "table" {
			w.NoteWrapped(fmt.Sprintf("%s has no group of workers. To make one, add --type, --location and --count", cluster))
			return nil
		}
		return w.show(groups, func(t *term.Table) { writeGroups(t, groups.Items...) })
	}

	g, err := w.findGroup(ctx, c, cluster)
	if err != nil {
		return err
	}
	if w.wait.wait {
		g, err = w.awaitGroup(ctx, c, g)
	}
	return errors.Join(err, w.show(g, func(t *term.Table) { writeGroups(t, g) }))
}

func (w *workersCommand) findGroup(ctx context.Context, c *client.Client, cluster string) (client.WorkerGroup, error) {
	groups, err := c.WorkerGroups(ctx, cluster)
	if err != nil {
		return client.WorkerGroup{}, err
	}
	i := slices.IndexFunc(groups.Items, func(g client.WorkerGroup) bool { return g.Name == w.group })
	if i < 0 {
		return client.WorkerGroup{}, fleet.Errorf(fleet.NotFound, "cluster %s has no group %q", cluster, w.group)
	}
	return groups.Items[i], nil
}

// groupPollInterval is how often --wait looks for a group's next operation.
const groupPollInterval = 500 * time.Millisecond

// awaitGroup follows the operations of a group until it has its number, or does not go on.
func (w *workersCommand) awaitGroup(ctx context.Context, c *client.Client, g client.WorkerGroup) (client.WorkerGroup, error) {
	if w.wait.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, w.wait.timeout, fleet.Errorf(fleet.Unavailable, "group %s is not at its number after %s. It goes on", g.Name, w.wait.timeout))
		defer cancel()
	}
	for {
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
		case g.Paused, !g.Busy && joined < g.Count, !g.Busy && len(g.Members) > joined:
			return g, fleet.Errorf(fleet.Refused, "group %s has %s", g.Name, g.Summary)
		case !g.Busy:
			return g, nil
		default:
			if !wait.Sleep(ctx, groupPollInterval) {
				return g, context.Cause(ctx)
			}
		}

		next, err := w.findGroup(ctx, c, g.Cluster)
		if err != nil {
			return g, errors.Join(stopped, err)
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
			status += ", next try at " + term.FormatLocalTime(g.NextTry, t.Now, "15:04")
		}
		writeIndented(t, "", "Group "+g.Name+": "+status)
		if g.Hint != "" {
			writeIndented(t, "  ", "hint: "+g.Hint)
		}
		replaced := "a dead node is replaced after " + g.ReplaceAfter
		if g.ReplaceAfter == "never" {
			replaced = "a dead node is never replaced"
		}
		writeIndented(t, "", fmt.Sprintf("New servers are %s in %s; %s.", g.Type, strings.Join(g.Locations, ", "), replaced))
		if len(g.Members) == 0 {
			continue
		}

		fmt.Fprintln(t)
		t.Row("NAME", "STATE", "TYPE", "LOCATION", "CREATED BY")
		for _, m := range g.Members {
			t.Row(m.Name, m.State, m.Type, m.Location, map[bool]string{false: "the manager", true: "somebody else"}[m.Foreign])
		}
	}
}
