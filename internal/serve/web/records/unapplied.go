package records

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// maxApplyNodes limits the nodes of one apply button, because their ids must fit in a URL.
const maxApplyNodes = 100

// describeUnapplied names the nodes that do not run the saved settings yet.
func describeUnapplied(nodes []fleet.Server) string {
	names := lists.Map(nodes, func(s fleet.Server) string { return s.Name })
	phrase := " do not run the saved machine config yet: "
	if len(nodes) == 1 {
		phrase = " does not run the saved machine config yet: "
	}
	return fleet.FormatCount(len(nodes), "node") + phrase + fleet.JoinTruncated(names, MaxPlanNames) + "."
}

// applyButton returns the link that applies the saved settings to these nodes, up to maxApplyNodes.
func applyButton(nodes []fleet.Server) page.Option {
	included := nodes[:min(len(nodes), maxApplyNodes)]
	ids := ServerIDs(included)
	text := "Apply to " + fleet.FormatCount(len(included), "node") + "…"
	if len(included) < len(nodes) {
		text = strings.Replace(text, "to ", "to the first ", 1)
	}
	return page.Option{Value: "/apply?" + url.Values{"server": ids}.Encode(), Name: text}
}

// applicableNodes returns the nodes to which the viewer may apply the settings.
func applicableNodes(ctx context.Context, nodes []fleet.Server) []fleet.Server {
	return slices.DeleteFunc(slices.Clone(nodes), func(s fleet.Server) bool { return !page.May(ctx, "start-routine-operation", s.Assignment.ClusterID) })
}

// DiffLines splits the diff of two machine configs into display lines.
func DiffLines(d *diff.Diff) []DiffLine { return planLines(patches.PlanGroup{Diff: d}) }
