package records

import (
	"net/url"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// applyMost is how many nodes one click applies settings to: an address holds no more.
const applyMost = 100

// notOnText says which nodes do not run the saved settings yet.
func notOnText(nodes []fleet.Server) string {
	names := make([]string, len(nodes))
	for i, s := range nodes {
		names[i] = s.Name
	}
	do := " do not run the saved settings yet: "
	if len(nodes) == 1 {
		do = " does not run the saved settings yet: "
	}
	return page.FormatCount(len(nodes), "node") + do + page.JoinTruncated(names, PlanNames) + "."
}

// applyTo is the button that gives exactly these nodes their settings.
func applyTo(nodes []fleet.Server) page.Option {
	some := nodes[:min(len(nodes), applyMost)]
	ids := make([]string, len(some))
	for i, s := range some {
		ids[i] = s.ID
	}
	text := "Apply to " + page.FormatCount(len(some), "node") + "…"
	if len(some) < len(nodes) {
		text = strings.Replace(text, "to ", "to the first ", 1)
	}
	return page.Option{Value: "/apply?" + url.Values{"server": ids}.Encode(), Name: text}
}

// DiffLines are the lines of a difference between two machine configs.
func DiffLines(d *diff.Diff) []DiffLine { return planLines(patches.PlanGroup{Diff: d}) }
