package web_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestAPendingApprovalDoesNotHideTheHealth(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 1, 2)
	asking := workflow.Change{State: fleet.Asking, Step: new(verb.ApprovalStep), Release: true}
	l.addOperation(t, fleet.Operation{Kind: verb.Reset.Kind, ClusterID: c.ID, ServerID: nodes[2].ID}, asking)
	l.addOperation(t, fleet.Operation{Kind: verb.DestroyCluster.Kind, ClusterID: c.ID}, asking)
	for _, path := range []string{"/", "/clusters/prod"} {
		l.get(t, path, http.StatusOK).assertText(t, "Healthy for", "awaiting approval")
	}
}

func TestTheHomePageShowsServersLeftInRescue(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	l.rentServers(t, "db-1", "db-2", "spare-1")
	done := workflow.Change{State: fleet.Succeeded, Finished: new(time.Now()), Release: true}
	for _, name := range []string{"db-1", "db-2"} {
		l.addOperation(t, fleet.Operation{Kind: verb.Rescue.Kind, ServerID: l.serverNamed(t, name).ID}, done)
	}
	p := l.get(t, "/", http.StatusOK)
	p.assertText(t, "db-1 and db-2 are still in the rescue system")
	p = l.get(t, p.linkWithText(t, "View servers"), http.StatusOK)
	p.assertText(t, "db-2")
	p.assertNoText(t, "spare-1")
}
