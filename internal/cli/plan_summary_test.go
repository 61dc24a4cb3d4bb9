package cli

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
)

func TestUnreachableNodesDoNotCountAsUnchanged(t *testing.T) {
	plan := client.Plan{Unchanged: []client.PlanServer{{Ref: client.Ref{Name: "a"}}, {Ref: client.Ref{Name: "b"}}}, Silent: []client.BrokenServers{{Servers: []string{"b"}}}}
	if got := formatPlanSummary(plan, false); !strings.HasSuffix(got, "1 unchanged; 1 not compared") {
		t.Error(got)
	}
}
