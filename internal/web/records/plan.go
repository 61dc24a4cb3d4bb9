package records

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// Of a plan for many, a page shows so much; the commands and API calls beside it give all of it.
const (
	PlanNames  = 6  // servers of a group
	PlanMost   = 12 // groups
	planLength = 300
)

// planGroup are servers whose machine configs change in the same way, as people see it.
type planGroup struct {
	Servers []patches.PlanServer
	Status  page.Status
	From    patches.Baseline
	Lines   []DiffLine
}

// planGroups puts servers together whose changes read the same: control planes and workers often do.
func planGroups(p patches.Plan) []planGroup {
	var out []planGroup
	at := map[string]int{}
	for _, g := range p.Groups {
		one := planGroup{Servers: slices.Clone(g.Servers), Status: planStatus(g), From: g.From, Lines: planLines(g)}
		key := fmt.Sprint(one.Status, one.From, one.Lines)
		i, known := at[key]
		if !known {
			at[key], out = len(out), append(out, one)
			continue
		}
		out[i].Servers = append(out[i].Servers, one.Servers...)
	}
	for _, g := range out {
		slices.SortStableFunc(g.Servers, func(a, b patches.PlanServer) int { return fleet.CompareNames(a.Name, b.Name) })
	}
	return out
}

// PlanServers counts the servers that a plan is about.
func PlanServers(p patches.Plan) int {
	n := len(p.Unchanged)
	for _, g := range p.Groups {
		n += len(g.Servers)
	}
	for _, b := range p.Broken {
		n += len(b.Servers)
	}
	return n
}

// leftOutOf says what a page does not show of the groups of a plan; "" if it shows all.
func leftOutOf(groups []planGroup) string {
	if len(groups) <= PlanMost {
		return ""
	}
	var names []string
	for _, g := range groups[PlanMost:] {
		names = append(names, namesOfPlan(g.Servers)...)
	}
	return fmt.Sprintf("%s in %d more groups change in other ways: %s", page.FormatCount(len(names), "more server"), len(groups)-PlanMost, page.JoinTruncated(names, PlanNames))
}

// comma stands behind one of a list but the last.
func comma(i, n int) string {
	if i < n-1 {
		return ", "
	}
	return ""
}

// DiffLine is a line of a difference, and what it is: added, removed, changed, note, or "" for one that stayed.
type DiffLine struct{ Class, Text string }

// planLines are the lines of what changes, without the summary at their end.
func planLines(g patches.PlanGroup) []DiffLine {
	text := strings.TrimRight(diff.Format(g.Diff, g.Prediction), "\n")
	if g.Prediction != nil {
		text = strings.TrimSuffix(strings.TrimSuffix(text, g.Prediction.Summary()), "\n")
	}
	var out []DiffLine
	for line := range strings.SplitSeq(text, "\n") {
		if len(out) == planLength {
			return append(out, DiffLine{"note", fmt.Sprintf("… and %d lines more", strings.Count(text, "\n")+1-planLength)})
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

// planStatus says what a node does with a change.
func planStatus(g patches.PlanGroup) page.Status {
	switch {
	case g.Prediction == nil:
		return page.Status{Tone: page.Ok, Label: "First config", Detail: "there is none that works so far"}
	case g.Prediction.Refused != "", g.Prediction.Fatal != "":
		return page.Status{Tone: page.Broken, Label: "Refused", Detail: g.Prediction.Summary()}
	case g.Prediction.NeedsReboot():
		return page.Status{Tone: page.Attention, Label: "Reboots", Detail: g.Prediction.Summary()}
	}
	return page.Status{Tone: page.Ok, Label: "Without a reboot", Detail: g.Prediction.Summary()}
}

func namesOfPlan(all []patches.PlanServer) []string {
	names := make([]string, len(all))
	for i, s := range all {
		names[i] = s.Name
	}
	return names
}

// BrokenBefore says whose machine config could not be made before a change either.
func BrokenBefore(b patches.BrokenGroup) page.Notice {
	n := BrokenNotice("This change is not to blame, but no config can be made for ", b)
	n.Tone = page.Attention
	return n
}

// BrokenNotice says whose machine config cannot be made, and where the reason stands.
func BrokenNotice(first string, b patches.BrokenGroup) page.Notice {
	return page.Notice{Tone: page.Broken, Text: first + page.FormatCount(len(b.Servers), "server") + ": " + page.JoinTruncated(b.Servers, PlanNames) + ". " + page.Capitalize(b.Reason), Hint: b.Hint, Remedies: b.Ways, Places: b.Places}
}

func warningNotice(w patches.BrokenGroup) page.Notice {
	text := page.Capitalize(w.Reason)
	if len(w.Servers) > 0 {
		text = "Warning for " + page.JoinTruncated(w.Servers, PlanNames) + ". " + text
	}
	return page.Notice{Tone: page.Attention, Text: text, Hint: w.Hint, Remedies: w.Ways, Places: w.Places}
}

func configWarningNotice(w error) page.Notice {
	return page.Notice{Tone: page.Attention, Text: page.Capitalize(w.Error()), Hint: fleet.HintOf(w), Places: fleet.LocationsOf(w)}
}
