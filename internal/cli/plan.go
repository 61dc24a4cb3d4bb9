package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) planCommand() *cobra.Command {
	var running, exitCode bool
	var publish []string
	var files fleetInput
	cmd := &cobra.Command{
		Use: "plan [SERVER...]", Short: "Show config drift, or preview files and drafts",
		Long: `Show how each server's machine config would change, and whether that requires a reboot. Nothing is changed.
If saving would be refused, the command exits with the same code.

--running shows config drift between the saved and running configs, including schematics and extensions. To fix config
drift, use "cluster apply"; to keep it, "server accept". --publish previews a layer's draft. Commands that change layers
and assignments show the same preview with --dry-run.

-f previews apply -f: the records that change, and the effect on running nodes.`,
		Example: "  talos-manager plan --running\n  talos-manager plan worker-1 --publish cluster/prod\n  talos-manager plan -f fleet --exit-code", Args: files.checkArgs,
		ValidArgsFunction: p.completeArgs(serverNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			switch {
			case len(files.paths) > 0:
				return p.planFiles(ctx, c, files, exitCode)
			case files.request.Prune || files.request.NextInstall:
				return &term.UsageError{Text: "plan: --prune and --next-install need -f", Hint: "add -f DIR"}
			case !running && len(publish) == 0:
				return &term.UsageError{Text: "plan: --running or --publish is missing", Hint: "plan --running, or plan --publish config/NAME, or plan -f DIR"}
			}
			return p.planConfigs(ctx, c, client.PlanRequest{Servers: args, Running: running}, publish, exitCode)
		}),
	}
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "exit with 5 if there are differences")
	cmd.Flags().BoolVar(&running, "running", false, "show config drift: compare saved and running configs")
	cmd.Flags().StringArrayVar(&publish, "publish", nil, "preview this layer's draft")
	p.markServerFlag(cmd, "publish", layerOwner)
	files.addFlags(cmd)
	cmd.MarkFlagsMutuallyExclusive("file", "running")
	cmd.MarkFlagsMutuallyExclusive("file", "publish")
	return cmd
}

// planConfigs implements plan --running and plan --publish.
func (p *program) planConfigs(ctx context.Context, c *client.Client, r client.PlanRequest, publish []string, exitCode bool) error {
	for _, name := range publish {
		l, err := client.ParseLayer(name)
		if err != nil {
			return err
		}
		r.Publish = append(r.Publish, l)
	}
	plan, err := p.fetchAndShowPlan(ctx, c, r)
	if err != nil || !exitCode {
		return err
	}
	return planDifferenceError(plan, r.Running)
}

// planDifferenceError returns an error if the plan has a difference or is incomplete.
func planDifferenceError(plan client.Plan, running bool) error {
	var names []string
	for _, g := range plan.Groups {
		for _, s := range g.Servers {
			if len(g.Documents) > 0 && (!running || g.From == "running") {
				names = append(names, s.Name)
			}
		}
	}
	var unreachable, broken []string
	for _, b := range plan.Silent {
		unreachable = append(unreachable, b.Servers...)
	}
	for _, b := range plan.Broken {
		broken = append(broken, b.Servers...)
	}

	switch {
	case len(names) > 0 && running:
		return fleet.Errorf(fleet.Conflict, "these nodes have config drift: %s", strings.Join(names, ", ")).
			WithHint("%s", fleet.Command("server apply", strings.Join(names, " ")))
	case len(plan.Upgrades) > 0 && running:
		return fleet.Errorf(fleet.Conflict, "%s", plan.Upgrades[0].Text).WithHint("%s", plan.Upgrades[0].Command)
	case len(names) > 0:
		return fleet.Errorf(fleet.Conflict, "the machine configs of these servers change: %s", strings.Join(names, ", "))
	case len(broken) > 0:
		return fleet.Errorf(fleet.Invalid, "the machine configs of these servers cannot be rendered: %s", strings.Join(broken, ", "))
	case len(unreachable) > 0:
		return fleet.Errorf(fleet.Unavailable, "these nodes did not return their running config: %s", strings.Join(unreachable, ", ")).WithHint("check the clusters: %s", fleet.Command("cluster list", ""))
	}
	return nil
}

// runPlan fetches a plan and prints it. draft tells that the change would be saved as a draft, which may break servers.
func (p *program) runPlan(ctx context.Context, c *client.Client, r client.PlanRequest, draft bool) error {
	plan, err := p.fetchAndShowPlan(ctx, c, r)
	if draft && len(plan.Broken) > 0 && clierr.HasKind(err, client.Invalid) {
		p.Notef("this applies to publishing: the draft itself would be saved")
		return nil
	}
	return err
}

func (p *program) fetchAndShowPlan(ctx context.Context, c *client.Client, r client.PlanRequest) (client.Plan, error) {
	plan, err := c.Plan(ctx, r)
	if err != nil {
		return plan, err
	}
	if p.Output != "table" {
		err = p.show(plan, nil)
	} else {
		err = p.showPlan(plan, false)
	}
	if err == nil {
		err = planRefusalError(&plan)
	}
	return plan, err
}

// planRefusalError returns the error that saving the planned change would return, or nil. plan may be nil.
func planRefusalError(plan *client.Plan) error {
	if plan == nil || plan.Refusal == nil {
		return nil
	}
	r := plan.Refusal
	return &client.Error{Kind: cmp.Or(r.Kind, client.Invalid), Message: "it would be refused: " + r.Message, Hint: r.Hint, Way: r.Way}
}

// showPlan prints a plan as text. saved means that the change has already been saved, perhaps as a draft.
func (p *program) showPlan(plan client.Plan, saved bool) error {
	p.printPlanDetails(plan)
	p.Notef("%s", formatPlanSummary(plan, saved))
	return nil
}

func (p *program) printPlanDetails(plan client.Plan) {
	for i, g := range plan.Groups {
		if i > 0 {
			fmt.Fprintln(p.Out)
		}
		fmt.Fprintf(p.Out, "%s%s:\n", summarizePlanServers(g.Servers), map[string]string{"running": ", compared with the running config", "nothing": ", which have no config yet"}[g.From])
		for line := range strings.Lines(g.Text) {
			fmt.Fprint(p.Out, "  "+term.StripControlChars(line))
		}
	}

	for _, g := range plan.Groups {
		for _, s := range g.Servers {
			if s.Note != "" {
				p.Notef("note: %s", term.StripControlChars(s.Note))
			}
		}
	}

	for _, b := range plan.Broken {
		fmt.Fprintf(p.Out, "\nwould break %s: %s\n", strings.Join(b.Servers, ", "), term.StripControlChars(b.Reason))
		if b.Hint != "" {
			fmt.Fprintf(p.Out, "  instead: %s\n", term.StripControlChars(b.Hint))
		}
	}

	for _, u := range plan.Upgrades {
		fmt.Fprintln(p.Out, formatPendingUpgrade(u))
	}

	p.printConfigWarnings(plan.Warnings)
	for _, b := range plan.Silent {
		p.Notef("%s did not respond: %s", strings.Join(b.Servers, ", "), term.StripControlChars(b.Reason))
	}
}

func (p *program) printConfigWarnings(warnings []client.BrokenServers) {
	for _, w := range warnings {
		about := ""
		if len(w.Servers) > 0 {
			about = " for " + term.SummarizeNames(w.Servers)
		}
		p.Notef("warning%s: %s", about, term.StripControlChars(w.Reason))
		if w.Hint != "" {
			p.Notef("  instead: %s", term.StripControlChars(w.Hint))
		}
	}
}

func formatPlanSummary(plan client.Plan, saved bool) string {
	changed, reboots, broken, upgrades := 0, plan.Reboots, 0, 0
	for _, u := range plan.Upgrades {
		upgrades += len(u.Servers)
	}
	for _, g := range plan.Groups {
		changed += len(g.Servers)
	}
	for _, b := range plan.Broken {
		broken += len(b.Servers)
	}

	text := fmt.Sprintf("%d servers change, %d of them with a reboot", changed, reboots)
	if changed == 1 {
		text = "1 server changes, " + map[bool]string{true: "with", false: "without"}[reboots > 0] + " a reboot"
	}
	var silent []string
	for _, b := range plan.Silent {
		silent = append(silent, b.Servers...)
	}
	unchanged := slices.DeleteFunc(slices.Clone(plan.Unchanged), func(s client.PlanServer) bool { return slices.Contains(silent, s.Name) })
	text += fmt.Sprintf("; %d unchanged", len(unchanged))
	if len(silent) > 0 {
		text += fmt.Sprintf("; %d not compared", len(silent))
	}
	if upgrades > 0 {
		text += fmt.Sprintf("; %d to upgrade", upgrades)
	}
	switch {
	case broken > 0 && saved:
		text += fmt.Sprintf("; %d would break now", broken)
	case broken > 0:
		text += fmt.Sprintf("; %d would break, so this would be refused", broken)
	}
	return text
}

// summarizePlanServers joins the first six names and counts the rest.
func summarizePlanServers(servers []client.PlanServer) string {
	var out []string
	for i, s := range servers {
		if i == 6 {
			return strings.Join(out, ", ") + fmt.Sprintf(" and %d more", len(servers)-i)
		}
		out = append(out, s.Name)
	}
	return strings.Join(out, ", ")
}
