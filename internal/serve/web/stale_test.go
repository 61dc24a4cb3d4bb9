package web_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

func TestPagesShowStaleStateAndSkippedSteps(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 1, 1)
	if err := l.store.MarkChecked(t.Context(), c.ID, 0, -time.Hour); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/", "/clusters", "/clusters/" + c.ID} {
		l.get(t, path, http.StatusOK).assertText(t, "Stale")
	}
	overview := l.get(t, "/", http.StatusOK)
	overview.assertText(t, "Health is unknown", "The state of 1 cluster is stale.")
	overview.assertNoText(t, "Nothing needs attention")
	l.get(t, "/servers", http.StatusOK).assertText(t, "Ready (stale)")

	done := succeeded()
	done.Steps = []fleet.OperationStep{{Name: "reboot the server", State: fleet.Succeeded, NotNeeded: true}}
	op := l.addOperation(t, fleet.Operation{Kind: verb.Apply.Kind, ServerID: nodes[1].ID, ClusterID: c.ID}, done)
	l.get(t, "/operations/"+op.ID+"/steps", http.StatusOK).assertText(t, "Skipped Reboot the server")
}
