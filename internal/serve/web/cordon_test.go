package web_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestADrainedNodeShowsAsCordonedWithAnUncordonButton(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 1, 2)
	n, now := nodes[2], time.Now()
	drain := l.addOperation(t, fleet.Operation{Kind: verb.Drain.Kind, ServerID: n.ID, ClusterID: c.ID},
		workflow.Change{State: fleet.Succeeded, Finished: &now, Release: true, Outcome: new("Drained, 2 pods stayed")})
	must(t, l.store.UpdateFaults(t.Context(), c.ID, []fleet.Fault{{ServerID: n.ID, Node: n.Name, Check: fleet.FaultCordon, Since: now}}, nil, nil))

	for _, path := range []string{"/operations/" + drain.ID, "/servers/" + n.ID} {
		l.get(t, path, http.StatusOK).assertText(t, "Drained, 2 pods stayed")
	}
	for _, path := range []string{"/servers/" + n.ID, "/servers", "/clusters/prod"} {
		l.get(t, path, http.StatusOK).assertText(t, "Ready, cordoned")
	}
	l.get(t, "/servers/"+nodes[1].ID, http.StatusOK).assertNoText(t, "Ready, cordoned")

	l.get(t, "/clusters/prod", http.StatusOK).form(t, "/servers/"+n.ID+"/uncordon")
	l.submit(t, l.get(t, "/servers", http.StatusOK), "/servers/"+n.ID+"/uncordon", nil, http.StatusOK)
	if kind := l.operationsOf(t, n.Name)[0].Kind; kind != verb.Uncordon.Kind {
		t.Errorf("the button started %s", kind)
	}
}
