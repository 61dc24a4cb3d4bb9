package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// previewInstalls shows what installs would do. A failure for one server does not hide the others.
func (p *program) previewInstalls(ctx context.Context, c *client.Client, servers []string, o client.InstallOptions) error {
	l := client.List[client.InstallPreview]{Items: []client.InstallPreview{}}
	var problems []error
	for _, ref := range servers {
		v, err := c.PreviewInstall(ctx, ref, o)
		if err != nil {
			problems = append(problems, clierr.AddHint(err))
			continue
		}
		l.Items, problems = append(l.Items, v), append(problems, installProblemError(v.Server, v.Problems))
	}
	if len(l.Items) > 0 {
		problems = append(problems, p.show(l, func(t *term.Table) {
			for i, v := range l.Items {
				if i > 0 {
					fmt.Fprintln(t)
				}
				writeInstallPreview(t, v)
			}
			writeScripts(t, l.Items)
		}))
	}
	return joinRefusalsFirst(problems)
}

func writeInstallPreview(t *term.Table, v client.InstallPreview) {
	t.Field("server", v.Server)
	t.Field("cluster", v.Cluster)
	t.Field("Talos", v.TalosVersion)
	t.Field("image", v.Image)
	t.Field("kernel", v.Kernel)
	t.Field("initramfs", v.Initramfs)

	if v.Maintenance {
		t.Field("detected", "Talos in maintenance mode: it gets its config and installs itself")
	} else {
		t.Field("boot, delivery", v.Boot+", "+v.Delivery)
	}

	t.Block("safety", term.WrapText(v.DeliveryNote, term.MaxTextWidth-2))
	t.Field("facts collected", cmp.Or(t.Ago(v.FactsAt), "never: the install reads them, then chooses the disk"))
	t.Field("disk policy", v.DiskPolicy)
	if v.Disk != nil {
		t.Block("disk", formatDisk(*v.Disk))
	}

	t.Field("verdict", v.Verdict)
	t.Block("would be lost", term.WrapText(strings.Join(v.Contents, ", "), term.MaxTextWidth-2))
	t.Block("would prompt", term.WrapText(v.Question, term.MaxTextWidth-2))
	for _, m := range v.Meta {
		t.Block(fmt.Sprintf("META 0x%x, %s", m.Key, m.Name), m.Value)
	}

	writeProblems(t, "problem", v.Problems)
	writeProblems(t, "warning", v.Warnings)
	t.Block("steps", strings.Join(lists.Map(v.Steps, verb.StepTitle), "\n"))
}

func writeProblems(t *term.Table, title string, all []client.Problem) {
	for _, problem := range all {
		text := term.WrapText(problem.Text, term.MaxTextWidth-2)
		if problem.Hint != "" {
			text += "\n" + wrapHint(problem.Hint, term.MaxTextWidth-2)
		}
		t.Block(title, text)
	}
}

// writeScripts prints each script's text once, and its command line for each server.
func writeScripts(t *term.Table, all []client.InstallPreview) {
	seen := map[string]bool{}
	for _, v := range all {
		for _, s := range v.Scripts {
			fmt.Fprintf(t, "\n# %s, step %q: %s\n", v.Server, verb.StepTitle(s.Step), term.StripControlChars(s.Line))
			if !seen[s.Name] {
				fmt.Fprintln(t, strings.TrimRight(expandTabs(s.Text), "\n"))
			}
			seen[s.Name] = true
		}
	}
}

// expandTabs replaces tabs, which the table would treat as column separators.
func expandTabs(text string) string { return strings.ReplaceAll(text, "\t", "    ") }

func (p *program) planInstalls(ctx context.Context, c *client.Client, r client.InstallPlanRequest) error {
	plan, err := c.PlanInstalls(ctx, r)
	if err != nil {
		return err
	}
	if err := p.show(plan, func(t *term.Table) { writeInstallPlan(t, plan) }); err != nil {
		return err
	}
	problems := lists.Map(plan.Servers, func(s client.PlannedInstall) error { return installProblemError(s.Server.Name, s.Problems) })
	return joinRefusalsFirst(problems)
}

// installProblemError returns an error of the kind that an install with these problems ends with under --wait, or nil.
func installProblemError(server string, problems []client.Problem) error {
	if i := slices.IndexFunc(problems, func(q client.Problem) bool { return q.Kind != "" }); i >= 0 {
		return &client.Error{Kind: problems[i].Kind, Message: "the install of " + server + " would be refused"}
	}
	if len(problems) > 0 {
		return &client.Error{Kind: client.OperationFailed, Message: "the install of " + server + " would fail"}
	}
	return nil
}

// joinRefusalsFirst joins errors in the order in which the installs would meet them. The first one decides the exit code.
func joinRefusalsFirst(all []error) error {
	var refusals, failures []error
	for _, err := range all {
		if clierr.HasKind(err, client.OperationFailed) {
			failures = append(failures, err)
		} else {
			refusals = append(refusals, err)
		}
	}
	return errors.Join(append(refusals, failures...)...)
}

func writeInstallPlan(t *term.Table, plan client.InstallPlan) {
	for i, s := range plan.Servers {
		if i == 0 {
			t.Row("SERVER", "CLUSTER", "ROLE", "STARTS", "DONE", "RESTARTS", "WAITS FOR")
		}
		begins, done := "now", "never"
		if wait := s.Start.Sub(plan.At); wait > time.Second {
			begins = "in " + term.FormatDuration(wait)
		}
		if s.Start.IsZero() {
			begins = ""
		}
		if !s.End.IsZero() {
			done = "in " + term.FormatDuration(s.End.Sub(plan.At))
		}
		if s.End.IsZero() && len(s.Questions) > 0 && len(s.Problems) == 0 {
			done = "needs input"
		}
		t.Row(s.Server.Name, s.Cluster, s.Role, begins, done, fmt.Sprint(s.Restarts), describeLongestWait(s))
	}

	fmt.Fprintln(t)
	finishing := 0
	for _, s := range plan.Servers {
		if !s.End.IsZero() {
			finishing++
		}
	}

	switch done := term.FormatDuration(plan.End.Sub(plan.At)) + ", at " + plan.End.Local().Format(term.LayoutWithZone); finishing {
	case 0:
		fmt.Fprintln(t, "none of them can finish without input")
	case len(plan.Servers):
		fmt.Fprintln(t, "all done in "+done)
	default:
		fmt.Fprintf(t, "%d of %d done in %s\n", finishing, len(plan.Servers), done)
	}

	for _, b := range plan.Budgets {
		fmt.Fprintln(t, term.WrapText(formatBudget(plan, b), term.MaxTextWidth))
	}
	t.Block("safety", term.WrapText(plan.DeliveryNote, term.MaxTextWidth-2))
	for _, s := range plan.Servers {
		writeProblems(t, s.Server.Name+" cannot be installed", s.Problems)
		writeProblems(t, s.Server.Name+": warning", s.Warnings)
		for _, q := range s.Questions {
			t.Block(s.Server.Name+" would prompt", term.WrapText(q, term.MaxTextWidth-2))
		}
	}

	for _, s := range plan.Shorter {
		saves := "faster by " + term.FormatDuration(secondsToDuration(s.Seconds))
		if s.Seconds < 1 {
			saves = "each faster by " + term.FormatDuration(secondsToDuration(s.Each))
		}
		if max(s.Seconds, s.Each) >= 1 {
			t.Block(saves, strings.TrimSpace(term.WrapText(s.What, term.MaxTextWidth-2)+"\n"+s.How))
		}
	}
}

func secondsToDuration(n float64) time.Duration { return time.Duration(n * float64(time.Second)) }

// describeLongestWait describes an install's longest wait, or returns "".
func describeLongestWait(s client.PlannedInstall) string {
	var longest time.Duration
	what := ""
	for _, ph := range s.Phases {
		if wait := ph.Works.Sub(ph.Start); ph.WaitsFor != "" && wait > longest {
			longest, what = wait, term.FormatDuration(wait)+" for "+ph.WaitsFor
		}
	}
	return what
}

func formatBudget(plan client.InstallPlan, b client.PlannedBudget) string {
	text := fmt.Sprintf("account %s, %s: %d calls needed, %d allowed in %s, %d used now",
		b.Account, b.Group, b.Needed, b.Calls, term.FormatDuration(secondsToDuration(b.Seconds)), b.Used)
	if back := b.Back.Sub(plan.At); b.Used > 0 && back > 0 {
		text += ", resets in " + term.FormatDuration(back)
	}
	return text
}
