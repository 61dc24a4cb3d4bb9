package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// The text of a plan is cut at these limits. -o json and -o yaml print all of it.
const (
	maxPlanItems = 10 // of a list; for records, of each kind
	maxDiffLines = 40 // of a field
)

func (p *program) showFleetPlan(plan client.FleetPlan) error {
	if p.Output != "table" {
		return p.show(plan, nil)
	}
	p.printFleetPlan(plan)
	return nil
}

// printFleetPlan prints a plan as text. The most important parts come last, where the terminal shows them.
func (p *program) printFleetPlan(plan client.FleetPlan) {
	p.printRecordChanges(plan.Changes)
	p.printConfigEffects(plan.Configs)
	if len(plan.Refusals) > 0 { // the plan is incomplete, so a list of the rest or a sum would mislead
		p.printFileWarnings(plan.Warnings)
		writeFileProblems(p.Out, "", plan.Refusals)
		return
	}
	for _, cluster := range plan.Addons {
		for _, change := range cluster.Plans {
			fmt.Fprintf(p.Out, "Add-on %s of %s:\n", change.Addon.Name, cluster.Cluster)
			writeAddonPlan(p.Out, change)
		}
	}
	writeRuleMatches(p.Out, plan.Rules)
	writeKeptRecords(p.Out, plan.NotInFiles)
	var all client.ResourcePlan
	for _, resources := range plan.Plans {
		term.WritePlan(p.Out, resources)
		fmt.Fprintln(p.Out)
		all.Rows = append(all.Rows, resources.Rows...)
	}
	if added := resourceplan.Total(all); len(plan.Plans) > 1 && fleet.IsAmount(added.Net) {
		fmt.Fprintf(p.Out, "Together, the new resources cost %s %s net per month.\n\n", added.Rounded().Net, added.Currency)
	}
	if len(plan.Plans) == 0 { // an older manager
		writeGroupPlans(p.Out, plan.Groups...)
	}
	p.printFileWarnings(plan.Warnings)
	p.NoteWrapped(formatFleetPlanSummary(plan))
}

func (p *program) printRecordChanges(all []client.RecordChange) {
	for _, changes := range lists.GroupBy(all, func(c client.RecordChange) string { return c.Op + c.Kind }) {
		writeRecordChanges(p.Out, changes)
	}
	if len(all) > 0 {
		fmt.Fprintln(p.Out)
	}
}

// writeIndented wraps text, and indents its further lines.
func writeIndented(w io.Writer, indent, text string) {
	wrapped := term.WrapWords(term.StripControlChars(text), term.MaxTextWidth-len(indent)-2, term.SplitKeepingCommands)
	fmt.Fprintln(w, indent+strings.ReplaceAll(wrapped, "\n", "\n  "+indent))
}

// writeRecordChanges writes changes of one operation and kind. Records with equal changes share an entry. Removed records are
// never cut.
func writeRecordChanges(w io.Writer, changes []client.RecordChange) {
	names := func(all []client.RecordChange) []string {
		return lists.Map(all, func(c client.RecordChange) string { return c.Name })
	}
	title := map[string]string{"create": "+ ", "change": "~ ", "remove": "- "}[changes[0].Op] + changes[0].Kind + " "
	if changes[0].Op == "remove" {
		writeIndented(w, "", title+strings.Join(names(changes), ", "))
		return
	}

	groups := lists.GroupBy(changes, func(c client.RecordChange) string { return fmt.Sprintf("%#v", c.Fields) })
	shown := min(len(groups), maxPlanItems)
	for _, g := range groups[:shown] {
		where := ""
		if len(g) == 1 && g[0].File != "" {
			where = fmt.Sprintf(" (%s)", fleetfile.Position{File: g[0].File, Line: g[0].Line})
		}
		writeIndented(w, "", title+fleet.JoinTruncated(names(g), maxPlanItems)+where)
		for _, f := range g[0].Fields {
			fmt.Fprintln(w, term.StripControlChars("    "+strings.Join(formatFieldChange(f, g[0].Op == "create"), "\n        ")))
		}
	}

	if rest := slices.Concat(groups[shown:]...); len(rest) > 0 {
		var paths []string
		for _, c := range rest {
			paths = append(paths, lists.Map(c.Fields, func(f client.FieldChange) string { return f.Path })...)
		}
		slices.Sort(paths)
		writeIndented(w, "", title+fleet.JoinTruncated(names(rest), maxPlanItems))
		writeIndented(w, "    ", "in "+fleet.JoinTruncated(slices.Compact(paths), maxPlanItems)+"; -o yaml shows the values")
	}
}

// formatFieldChange returns one line, or a diff if the values are long. Long values of a new record are
// left out, because its file has them.
func formatFieldChange(f client.FieldChange, newRecord bool) []string {
	before, after := strings.TrimSuffix(f.Old, "\n"), strings.TrimSuffix(f.New, "\n")
	title, value := "~ "+f.Path+":", before+" -> "+after
	switch {
	case newRecord || before == "" && after != "":
		title, value = "+ "+f.Path+":", after
	case before != "" && after == "":
		title, value = "- "+f.Path+":", before
	}

	switch {
	case f.Secret && before == after:
		return []string{title + " (secret)"}
	case !strings.Contains(value, "\n") && (before == "" || after == "" || len("    "+title+" "+value) <= term.MaxTextWidth):
		return []string{title + " " + value}
	case newRecord && strings.Count(after, "\n") >= maxPlanItems:
		return []string{fmt.Sprintf("%s (%d lines)", title, strings.Count(after, "\n")+1)}
	}
	lines := diff.Lines(before, after)
	if len(lines) > maxDiffLines {
		lines = append(lines[:maxDiffLines], fmt.Sprintf("and %s; -o yaml shows all", fleet.FormatCount(len(lines)-maxDiffLines, "more line")))
	}
	return append([]string{title}, lines...)
}

// printConfigEffects prints how existing machine configs change. A new server's whole config would hide the rest of the plan.
func (p *program) printConfigEffects(plan client.Plan) {
	groups := slices.DeleteFunc(slices.Clone(plan.Groups), func(g client.PlanGroup) bool { return g.From == "nothing" })
	rank := map[bool]int{true: 0, false: 1} // reboots come first, so that they are not cut
	slices.SortStableFunc(groups, func(a, b client.PlanGroup) int { return rank[needsReboot(a)] - rank[needsReboot(b)] })
	shown := min(len(groups), maxPlanItems)
	if shown > 0 {
		fmt.Fprintln(p.Out, "Machine configs:")
	}
	p.printPlanDetails(client.Plan{Groups: groups[:shown], Warnings: plan.Warnings[:min(len(plan.Warnings), maxPlanItems)]})

	var rest []client.PlanServer
	for _, g := range groups[shown:] {
		rest = append(rest, g.Servers...)
	}
	if len(rest) > 0 {
		fmt.Fprintln(p.Out)
		writeIndented(p.Out, "", summarizePlanServers(rest)+": other changes; -o yaml shows them")
	}
	if shown > 0 {
		fmt.Fprintln(p.Out)
	}
	for _, u := range plan.Upgrades {
		writeIndented(p.Out, "", formatPendingUpgrade(u))
		fmt.Fprintln(p.Out)
	}
}

func needsReboot(g client.PlanGroup) bool {
	return g.Verdict != nil && (g.Verdict.Reboots || g.Verdict.Pending)
}

func writeKeptRecords(w io.Writer, all []client.KeptRecord) {
	for _, section := range lists.GroupBy(all, func(k client.KeptRecord) string { return fmt.Sprint(k.Prunable) }) {
		if section[0].Prunable {
			fmt.Fprintln(w, "No longer in the files, but kept; --prune removes those not in use:")
		} else {
			fmt.Fprintln(w, "Not managed by the files:")
		}
		for _, kind := range lists.GroupBy(section, func(k client.KeptRecord) string { return k.Kind }) {
			names := lists.Map(kind, func(k client.KeptRecord) string {
				if k.Part == "" {
					return k.Name
				}
				return k.Name + " (" + k.Part + ")"
			})
			writeIndented(w, "  ", kind[0].Kind+" "+fleet.JoinTruncated(names, maxPlanItems))
		}
		fmt.Fprintln(w)
	}
}

func (p *program) printFileWarnings(all []client.FileProblem) {
	writeFileProblems(p.Err, "warning: ", all)
}

// writeFileProblems writes FILE:LINE: TEXT, which editors and terminals can follow.
func writeFileProblems(w io.Writer, prefix string, all []client.FileProblem) {
	shown := min(len(all), 2*maxPlanItems)
	for _, problem := range all[:shown] {
		text := prefix + problem.Message
		if problem.File != "" {
			text = fmt.Sprintf("%s: %s", fleetfile.Position{File: problem.File, Line: problem.Line}, text)
		}
		writeIndented(w, "", text)
		if problem.Hint != "" {
			writeIndented(w, "  ", "hint: "+problem.Hint)
		}
	}
	if len(all) > shown {
		fmt.Fprintf(w, "%sand %d more; -o yaml shows all\n", prefix, len(all)-shown)
	}
}

func formatFleetPlanSummary(plan client.FleetPlan) string {
	if len(plan.Changes) == 0 {
		return "no changes in " + fleet.FormatCount(plan.Unchanged, "document")
	}
	count := map[string]int{}
	for _, c := range plan.Changes {
		count[c.Op]++
	}
	var parts []string
	for _, op := range []string{"create", "change", "remove"} {
		if count[op] > 0 {
			parts = append(parts, fmt.Sprintf("%d to %s", count[op], op))
		}
	}

	text := fmt.Sprintf("%s, %d unchanged", strings.Join(parts, ", "), plan.Unchanged)
	if nodes, reboots := changedNodes(plan.Configs); len(nodes) > 0 {
		text += fmt.Sprintf("; affects %s, %d with a reboot", fleet.FormatCount(len(nodes), "node"), reboots)
	}
	return text
}

// changedNodes returns the IDs of the running nodes that can get a new machine config, and how many of them would reboot.
func changedNodes(plan client.Plan) (ids map[string]bool, reboots int) {
	ids = map[string]bool{}
	for _, g := range plan.Groups {
		if g.Verdict == nil || g.Verdict.Refused != "" { // a first config, or one for the next install
			continue
		}
		for _, s := range g.Servers {
			if s.Node {
				ids[s.ID] = true
			}
			if s.Node && needsReboot(g) {
				reboots++
			}
		}
	}
	return ids, reboots
}
