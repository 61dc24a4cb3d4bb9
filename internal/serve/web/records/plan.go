package records

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// Limits on how much of a large plan a page shows. The CLI and the API return all of it.
const (
	MaxPlanNames  = 6 // servers per group
	MaxPlanGroups = 12
	maxDiffLines  = 300
)

// planGroup holds servers whose config changes look the same on the page.
type planGroup struct {
	Servers []patches.PlanServer
	Status  page.Status
	From    patches.Baseline
	Lines   []DiffLine
}

// mergePlanGroups merges groups whose changes look the same, as is common for control planes and workers.
func mergePlanGroups(p patches.Plan) []planGroup {
	var out []planGroup
	indexByKey := map[string]int{}
	for _, g := range p.Groups {
		group := planGroup{Servers: slices.Clone(g.Servers), Status: planStatus(g), From: g.From, Lines: planLines(g)}
		key := fmt.Sprint(group.Status, group.From, group.Lines)
		i, known := indexByKey[key]
		if !known {
			indexByKey[key], out = len(out), append(out, group)
			continue
		}
		out[i].Servers = append(out[i].Servers, group.Servers...)
	}
	for _, g := range out {
		slices.SortStableFunc(g.Servers, func(a, b patches.PlanServer) int { return fleet.CompareNames(a.Name, b.Name) })
	}
	return out
}

func CountPlanServers(p patches.Plan) int {
	n := len(p.Unchanged)
	for _, g := range p.Groups {
		n += len(g.Servers)
	}
	for _, b := range p.Broken {
		n += len(b.Servers)
	}
	return n
}

// describeOmittedGroups summarizes the groups beyond MaxPlanGroups, or returns "".
func describeOmittedGroups(groups []planGroup) string {
	if len(groups) <= MaxPlanGroups {
		return ""
	}
	var names []string
	for _, g := range groups[MaxPlanGroups:] {
		names = append(names, planServerNames(g.Servers)...)
	}
	return fmt.Sprintf("%s in %d more groups change in other ways: %s", fleet.FormatCount(len(names), "more server"), len(groups)-MaxPlanGroups, fleet.JoinTruncated(names, MaxPlanNames))
}

func commaUnlessLast(i, n int) string {
	if i < n-1 {
		return ", "
	}
	return ""
}

// DiffLine is a line of a diff. Class is "added", "removed", "changed", "note", or "" for context.
type DiffLine struct{ Class, Text string }

// planLines returns a group's diff lines without the trailing summary.
func planLines(g patches.PlanGroup) []DiffLine {
	text := strings.TrimRight(diff.Format(g.Diff, g.Prediction), "\n")
	if g.Prediction != nil {
		text = strings.TrimSuffix(strings.TrimSuffix(text, g.Prediction.Summary()), "\n")
	}
	var out []DiffLine
	for line := range strings.SplitSeq(text, "\n") {
		if len(out) == maxDiffLines {
			return append(out, DiffLine{"note", fmt.Sprintf("… and %d more lines", strings.Count(text, "\n")+1-maxDiffLines)})
		}
		out = append(out, DiffLine{diffClass(line), line})
	}
	return out
}

func diffClass(line string) string {
	switch rest := strings.TrimLeft(line, " "); {
	case strings.HasPrefix(rest, "+"):
		return "added"
	case strings.HasPrefix(rest, "-"):
		return "removed"
	case strings.HasPrefix(rest, "~"):
		return "changed"
	case strings.HasPrefix(rest, "# "):
		return "note"
	}
	return ""
}

// planStatus returns how a node takes a change: with or without a reboot, or not at all.
func planStatus(g patches.PlanGroup) page.Status {
	switch {
	case g.Prediction == nil:
		return page.Status{Tone: page.Ok, Label: "First config", Detail: "there is no previous valid config"}
	case g.Prediction.RefusalReason != "", g.Prediction.FatalReason != "":
		return page.Status{Tone: page.Broken, Label: "Rejected", Detail: g.Prediction.Summary()}
	case g.Prediction.NeedsReboot():
		return page.Status{Tone: page.Attention, Label: "Reboot required", Detail: g.Prediction.Summary()}
	}
	return page.Status{Tone: page.Ok, Label: "No reboot", Detail: g.Prediction.Summary()}
}

func planServerNames(all []patches.PlanServer) []string {
	return lists.Map(all, func(s patches.PlanServer) string { return s.Name })
}

// AlreadyBrokenNotice reports servers whose machine config was invalid even before the change.
func AlreadyBrokenNotice(b patches.BrokenGroup) page.Notice {
	n := BrokenNotice("Unrelated to this change, no config can be rendered for ", b)
	n.Tone = page.Attention
	return n
}

// BrokenNotice reports servers whose machine config cannot be generated, with the location of the cause.
func BrokenNotice(prefix string, b patches.BrokenGroup) page.Notice {
	return page.Notice{Tone: page.Broken, Text: prefix + fleet.FormatCount(len(b.Servers), "server") + ": " + fleet.JoinTruncated(b.Servers, MaxPlanNames) + ". " + fleet.Capitalize(b.Reason), Hint: b.Hint, Remedies: b.Remedies, Locations: b.Locations}
}

func warningNotice(w patches.BrokenGroup) page.Notice {
	text := fleet.Capitalize(w.Reason)
	if len(w.Servers) > 0 {
		text = "Warning for " + fleet.JoinTruncated(w.Servers, MaxPlanNames) + ". " + text
	}
	return page.Notice{Tone: page.Attention, Text: text, Hint: w.Hint, Remedies: w.Remedies, Locations: w.Locations}
}

func configWarningNotice(w error) page.Notice {
	return page.Notice{Tone: page.Attention, Text: fleet.Capitalize(w.Error()), Hint: fleet.HintOf(w), Locations: fleet.LocationsOf(w)}
}

// ClassifyLines prepares lines that start with +, - or ~ for DiffBox.
func ClassifyLines(lines []string) []DiffLine {
	return lists.Map(lines, func(line string) DiffLine { return DiffLine{diffClass(line), line} })
}
