package actions

import (
	"fmt"
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
)

func TestAGroupOfNodesShowsItsChangesAndWarnings(t *testing.T) {
	group := nodeGroup{first: &fleet.Server{}, count: 30, ticked: true, grouped: true}
	var result operation.DryRunResult
	for i := range group.count {
		name := fmt.Sprint("w-", i)
		group.servers = append(group.servers, fleet.Server{ID: name, Name: name})
		result.Plan.Steps = append(result.Plan.Steps, operation.NodeStep{ServerID: name, Name: name, Summary: "STATE gets a key.", Pods: name + " has pods."})
	}
	last := &result.Plan.Steps[group.count-1]
	last.Summary, last.Warnings = "EPHEMERAL is deleted.", []string{"Reboots for that."}

	rows, _ := rolloutForecast{parallel: 1, plan: result.Plan}.rows(nodeSelection{groups: []nodeGroup{group}})
	if lines := rows[0].Lines; rows[0].Abridged || !slices.Contains(lines, "w-29: EPHEMERAL is deleted.") || !slices.Contains(lines, "Not shown: the pods of 27 nodes.") {
		t.Errorf("got %+v", rows[0])
	}

	var p plan
	if p.addWarnings(result); len(p.WarningKeys) != 1 || len(p.Warnings) != 1 || p.Warnings[0].Text != "w-29: Reboots for that." {
		t.Errorf("got %+v", p)
	}
}
