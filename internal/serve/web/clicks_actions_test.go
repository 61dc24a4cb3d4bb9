package web_test

import (
	"path"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The jobs share one cluster and one browser, which take longer to start than the jobs do.
func TestUpgradesAndRebootsTakeTwoClicks(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1", "control-plane-2", "control-plane-3", "worker-1")
	b := l.openTab(t, webtest.Options{}, "/")

	b.Navigate("/clusters/prod")
	b.Click(".head-do .act-menu summary")
	b.WaitForText("Common", "Danger zone")
	b.WaitUntil("the menu shows all actions",
		`((m) => m.scrollHeight <= m.clientHeight)(document.querySelector(".act-menu[open] .menu"))`)

	b.Navigate(l.markOrdered(t, "worker-1"))
	b.Click(`input[value="keep"]`)
	b.WaitForText("Remove worker-1 and keep its server", "Prechecks")

	b.Navigate("/clusters/prod/upgrade")
	b.WaitForText("Prechecks passed", "Talos v1.13.9 is upgraded to v1.14.1", "Upgrade 4 nodes")
	saveScreenshots(b, "action-upgrade")
	b.Click("#tick-" + l.serverNamed(t, "worker-1").ID)
	b.WaitForText("Skipped: not selected", "Upgrade 3 nodes")

	for _, job := range []struct {
		verb               verb.Verb
		link, read, button string
	}{
		{verb.Kubernetes, `main a[href*="/kubernetes?"]`, "Prechecks", "Upgrade Kubernetes of prod"},
		{verb.UpgradeCluster, `main a[href*="/upgrade?"]`, "Prechecks", "Upgrade 4 nodes"},
		{verb.Reboot, `a.square[title^="worker-1"]`, "Reboot worker-1", "Reboot worker-1"},
	} {
		b.Navigate("/")
		before := b.Clicks()
		b.Click(job.link)
		b.WaitForText(job.read) // the dry run moves the button, and a click on its old place would untick a node
		b.ClickText(job.button)
		b.WaitUntil("it lands on the run", `location.pathname.startsWith("/operations/")`)
		if clicks := b.Clicks() - before; clicks != 2 || l.startedOptions(t, job.verb)["yes"] != true {
			t.Errorf("%s took %d clicks, and has the options %v", job.button, clicks, l.startedOptions(t, job.verb))
		}
		l.updateOperation(t, path.Base(b.Path()), workflow.Change{State: fleet.Cancelled, Finished: new(time.Now()), Release: true}) // or it hides the next offer
	}

	clickThroughFirewall(t, l, b)
	clickThroughOrder(t, l, b)
}

// clickThroughFirewall visits the pages of a firewall that only a form leads to, and switches it on.
func clickThroughFirewall(t *testing.T, l *lab, b *webtest.Tab) {
	t.Helper()
	b.Emulate(webtest.Options{Phone: true})
	b.Navigate(l.showFaultyCheck(t, l.nodes.ClusterRecord(t)))
	b.WaitForText("1 problem", "Edit cluster…", "Configure firewall…", "does not match the rules", "1400 bytes", "1350 between pods", "derived")
	assertFitsScreen(b, t, true)
	b.CheckAccessibility()

	b.ClickText("Enable…")
	const secondRow = `document.getElementById("firewall-rule1").checkVisibility()`
	b.WaitUntil("there is one blank row", "!"+secondRow)
	b.Type("[name=rule0Ports]", "25")
	b.WaitUntil("another row appears", secondRow)
	b.Click(`input[value^="web:"]`)
	b.ClickText("Preview changes")
	b.WaitForText("tcp 80,443", "SSH and all else")
	assertFitsScreen(b, t, true)
	b.CheckAccessibility()
	b.ClickText("Enable firewall")
	b.WaitForText("Update firewall of prod")
	l.assertFirewall(t, "prod", fleet.FirewallSettings{On: true, Ports: []string{"tcp-25: tcp 25", "web: tcp 80,443"}})
}

// clickThroughOrder visits the previews that only a form leads to, on a phone, and orders a worker.
func clickThroughOrder(t *testing.T, l *lab, b *webtest.Tab) {
	t.Helper()
	look := func(name string, texts ...string) {
		t.Helper()
		b.WaitForText(texts...)
		assertFitsScreen(b, t, true)
		b.CheckAccessibility()
		saveScreenshots(b, name)
	}
	b.Navigate("/clusters/prod/workers")
	b.Click(`input[value="cpx32"]`)
	b.ClickText("Preview changes")
	look("group-preview", "Run 3 workers for up to 107.97")

	b.Navigate("/servers/create?cluster=prod")
	b.Click(`input[value="cpx32"]`)
	b.ClickText("Review cost")
	look("order-preview", "prod-worker-1")
	b.ClickText("Order 1 server for 35.99 EUR per month")
	look("order-run", "0 of 1 done", "Ordering", "cpx32 in fsn1")
}
