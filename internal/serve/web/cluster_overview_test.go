package web_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// nodeNames returns the rows of the node table of prod: "cp-1 w-2 ".
func (p *parsedPage) nodeNames() (names string) {
	for _, cell := range p.byClass("vital") {
		names += strings.TrimPrefix(strings.Fields(textOf(cell))[0], "prod-") + " "
	}
	return names
}

func TestTheNodeTableSortsAllNodesByEachColumn(t *testing.T) {
	t.Parallel()
	l, ctx := newLab(t), t.Context()
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 1, 29)
	l.seedInstalls(t, c, nodes[28:])
	must(t, l.store.SetInstalled(ctx, nodes[5].ID, fleet.InstallRecord{ClusterID: "another", At: time.Now()}))
	must(t, l.store.SetNodeVersions(ctx, nodes[28].ID, "v1.13.10", "v1.36.2"))
	must(t, l.store.SetNodeVersions(ctx, nodes[29].ID, "v1.13.9", "v1.36.2"))
	l.seedPool(t, c, "web", nodes[27])
	l.seedPool(t, c, "db", nodes[28], nodes[29])
	l.seedPrices(t, nodes)
	l.markOff(t, c, nodes[26])

	low := client.ResourceUsage{Used: new(8.0), Capacity: new(64.0)}
	high := client.ResourceUsage{Used: new(3.0), Capacity: new(4.0)}
	l.store.SetSampleInterval(time.Minute)
	must(t, l.store.SaveUsage(ctx, c.ID, time.Now().Add(-time.Hour), map[string]usage.Sample{nodes[9].ID: madeUpSample(0, 1)}))
	must(t, l.store.SaveUsage(ctx, c.ID, time.Now(), map[string]usage.Sample{
		nodes[28].ID: {Usage: client.Usage{CPU: low, Memory: high, Pods: new(10)}},
		nodes[29].ID: {Usage: client.Usage{CPU: high, Memory: low, Disk: low, Pods: new(0)}},
	}))

	rita := l.loginAs(t, "rita", l.binding(t, reader, "prod"))
	for sort, want := range map[string]string{
		"": "w-27 cp-1 w-2 w-3", "nonsense&page=-1": "w-27 cp-1",
		"-name": "w-30 w-29", "name&page=2": "w-26 w-27", "name&page=99999999999999999999": "w-26",
		"address": "cp-1 w-2 w-3", "-address": "w-30 w-29",
		"pool": "w-29 w-30 w-28 cp-1", "-pool": "w-28 w-29 w-30 cp-1",
		"version": "w-30 w-29 cp-1", "age": "w-30 w-29 cp-1", "-age": "w-29 w-30 cp-1", "pods": "w-30 w-29 cp-1",
		"cpu": "w-29 w-30 cp-1", "-cpu": "w-30 w-29 cp-1", "-memory": "w-29 w-30 cp-1", "disk": "w-30 cp-1",
	} {
		if got := rita.get(t, "/clusters/prod?sort="+sort, http.StatusOK).nodeNames(); !strings.HasPrefix(got, want+" ") {
			t.Errorf("sort=%s: got %s, want %s first", sort, got, want)
		}
	}

	p := l.get(t, "/clusters/prod?sort=-cpu&range=24h", http.StatusOK)
	p.assertText(t, "10.0.0.30 db v1.13.9 kubelet v1.36.2 45 d 0 75 % 12 % 12 %", "Monthly cost 78.00 EUR", "1–25 of 30")
	for text, want := range map[string]string{
		"Next": "?page=2&sort=-cpu&range=24h", "CPU": "?sort=cpu&range=24h", "Pods": "?sort=-pods", "30 days": "?sort=-cpu&range=30d",
		"Refresh": "?ask=now&sort=-cpu&range=24h",
	} {
		if got := p.linkWithText(t, text); !strings.Contains(got, want) {
			t.Errorf("%s leads to %s, want %s", text, got, want)
		}
	}
	if stream := attr(p.byID("stream"), "data-live"); !strings.Contains(stream, "sort=-cpu&range=24h") {
		t.Errorf("the stream %s loses the order or the range", stream)
	}

	must(t, l.store.SaveUsage(ctx, c.ID, time.Now(), map[string]usage.Sample{nodes[1].ID: {Usage: client.Usage{CPU: high}}}))
	if got := l.get(t, "/clusters/prod?sort=-cpu", http.StatusOK).nodeNames(); !strings.HasPrefix(got, "w-2 w-30 ") {
		t.Errorf("after a new sample, the rows are %s", got)
	}
}

func TestUsageAndCostPagesInEachRole(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	_, staging := l.addRunningCluster(t, robot, "staging", 1, 0)
	c, nodes := l.addRunningCluster(t, robot, "prod", 3, 3)
	l.seedInstalls(t, c, nodes)
	l.seedPrices(t, staging)
	l.seedUsage(t, "prod", 5)
	must(t, l.store.AddBackup(t.Context(), fleet.Backup{ID: fleet.NewID(), ClusterID: c.ID, At: time.Now().Add(-150 * time.Minute)}))
	b := webtest.Open(t, l.server.URL, webtest.Options{})
	b.SetWidth(1440)
	b.IgnoreErrors("403")
	b.Navigate("/login")

	for _, user := range []struct {
		name, cluster string
		level         rights.Level
	}{{"rita", "", reader}, {"otto", "", operator}, {"paul", "prod", reader}, {"ada", "", administrator}} {
		l.loginAs(t, user.name, l.binding(t, user.level, user.cluster)).switchTo(b, "/")
		b.WaitForText("234.00 EUR", "31 %")
		for _, text := range []string{"staging", "273.00 EUR"} {
			shown := strings.Contains(webtest.Eval[string](b, "document.body.textContent"), text)
			if shown != (user.cluster == "") {
				t.Errorf("%s sees %q: %t", user.name, text, shown)
			}
		}
		b.ClickText("234.00 EUR")
		b.WaitForText("Cost of prod", "234.00 EUR")

		b.Navigate("/clusters/prod")
		b.WaitForText("Healthy", c.Endpoint, c.TalosVersion, "2 h ago", "234.00 EUR", "of 72 cores", "Requested")
		for _, css := range []string{"#cluster-facts", ".usage-chart:nth-child(3)", ".nodes tbody tr:nth-child(3)"} {
			b.WaitUntil(css+" is on the first screen", fmt.Sprintf("document.querySelector(%q).getBoundingClientRect().bottom <= 900", css))
		}
		b.ClickText("prod-cp-1")
		b.WaitForText("of 12 cores", "CrashLoopBackOff", "39.00 EUR")

		for path, want := range map[string]string{
			"/create-cluster": "Existing servers", "/servers/prod-w-6/remove-node": "to confirm",
			"/clusters/prod/firewall/on": "Custom rules",
		} {
			if user.level != administrator {
				want = "Permission denied"
			}
			b.Navigate(path)
			b.WaitForText(want)
		}
	}

	b.Navigate("/clusters/prod")
	b.WaitUntil("the checklist is one line", `document.getElementById("checklist").offsetHeight < 50`)
	b.Click("#checklist summary")
	b.WaitForText("Add an alert channel")
	must(t, l.app.Manager.SetPrecautionDismissed(t.Context(), "ada", c, fleet.PrecautionAlertChannel, true))
	b.WaitUntil("the item is gone", `!document.getElementById("checklist").textContent.includes("alert channel")`)
	b.WaitUntil("the checklist is still open", `document.getElementById("checklist-items").open`)

	b.Emulate(webtest.Options{Phone: true})
	b.WaitUntil("a row has three lines", `document.querySelector(".nodes tbody tr").offsetHeight < 90`)
	b.AssertNoErrors()
}

func TestAnImportedNodeHasItsAgeFromKubernetes(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 1, 2)
	old := fleet.NodePods{NodeCreatedAt: time.Now().Add(-77 * 24 * time.Hour)}
	list := fleet.PodList{ClusterID: c.ID, Nodes: map[string]fleet.NodePods{nodes[2].ID: old}}
	must(t, l.store.SavePodList(t.Context(), list))

	p := l.loginAs(t, "rita", l.binding(t, reader, "prod")).get(t, "/clusters/prod?sort=age", http.StatusOK)
	if p.assertText(t, "77 d"); !strings.HasPrefix(p.nodeNames(), "w-3 ") {
		t.Errorf("got the order %s", p.nodeNames())
	}
}

// The usage is made up, because real history takes an hour. The README shows the screenshot of "cluster".
func TestUsagePagesFitClustersOfAnySize(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]struct{ nodes, down int }{
		"cluster": {6, 0}, "cluster-1": {1, 0}, "cluster-300": {300, 1},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			b := l.openTab(t, webtest.Options{}, "/")
			l.addSampledCluster(t, size.nodes, size.down)
			for suffix, path := range map[string]string{"-": "/clusters/prod", "-home-": "/"} {
				b.Navigate(path)
				b.WaitForText("prod", "EUR", " %")
				for look, o := range map[string]webtest.Options{"light": {}, "dark": {Dark: true}, "phone": {Phone: true}} {
					b.Emulate(o)
					if !o.Phone {
						b.SetWidth(1440)
					}
					if dir := screenshotDir(); dir != "" {
						b.Screenshot(dir + "/" + name + suffix + look + ".webp")
					}
					assertFitsScreen(b, t, o.Phone)
				}
			}
		})
	}
}

// addSampledCluster adds the cluster prod, with a backup and a dismissed checklist.
func (l *lab) addSampledCluster(t *testing.T, size, down int) {
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", min(size, 3), max(size-3, 0))
	l.seedInstalls(t, c, nodes)
	if size > 3 {
		l.seedPool(t, c, "web", nodes[3:]...)
	}
	l.markOff(t, c, nodes[size-down:]...)
	l.seedUsage(t, "prod", 5*down)
	backup := fleet.Backup{ID: fleet.NewID(), ClusterID: c.ID, At: time.Now().Add(-time.Hour)}
	must(t, l.store.AddBackup(t.Context(), backup))
	for _, p := range []fleet.Precaution{
		fleet.PrecautionBackup, fleet.PrecautionAlertChannel, fleet.PrecautionRestoreTest, fleet.PrecautionDataCentres,
		fleet.PrecautionSecondPlace,
	} {
		must(t, l.app.Manager.SetPrecautionDismissed(t.Context(), "admin", c, p, true))
	}
}
