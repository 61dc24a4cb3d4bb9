package web_test

import (
	"fmt"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The worst state wins in the top bar, the title and the icon, on a page that is about something else.
func TestTheBadgeFollowsTheWorstState(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	_, others := l.addRunningCluster(t, robot, "edge", 1, 1)
	c, nodes := l.addRunningCluster(t, robot, "prod", 3, 0)
	b := l.openTab(t, webtest.Options{}, "/accounts")
	waitForBadge := func(text, mark, icon string) {
		t.Helper()
		b.WaitUntil(text, fmt.Sprintf(`document.getElementById("running").innerText.trim() === %q && document.title.startsWith(%q) &&
			document.querySelector("link[rel=icon]").href.includes(%q)`, text, mark+"Providers", icon))
	}

	waitForBadge("No active operations", "", "icon.svg")
	op := l.addOperation(t, fleet.Operation{Kind: "server.rescue", ServerID: others[1].ID}, workflow.Change{State: fleet.Running, Release: true})
	waitForBadge("1 operation running", "↻ ", "icon-working.svg")
	l.updateOperation(t, op.ID, workflow.Change{State: fleet.Asking, Question: chooseDiskQuestion(), Release: true})
	waitForBadge("1 needs input", "! ", "icon-attention.svg")
	l.markDown(t, c, nodes[1:]...)
	waitForBadge("prod is down", "✕ ", "icon-broken.svg")
	for _, v := range nodes[1:] {
		l.addOperation(t, fleet.Operation{Kind: "server.power", ServerID: v.ID, ClusterID: c.ID}, workflow.Change{State: fleet.Running, Release: true})
	}
	b.Reload() // it stays down while the remedy runs
	waitForBadge("prod is down", "✕ ", "icon-broken.svg")
	l.saveOverviewPictures(t, "down")
	b.Click("#running")
	b.WaitUntil("the badge leads to the cluster", `document.querySelector("h1").innerText === "prod"`)
}
