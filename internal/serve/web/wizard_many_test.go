package web_test

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

func TestManyServersAreChosenAtOnce(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	var all []fleet.Server
	for i := range 230 {
		all = append(all, fleet.Server{ProviderID: fmt.Sprint(i), Name: fmt.Sprintf("box-%d", i+1), Product: "AX41", Location: []string{"FSN1-DC8", "HEL1-DC2"}[i/120], Architecture: fleet.AMD64, IPv4: fmt.Sprintf("10.0.0.%d", i+1)})
	}
	l.storeServers(t, robot, all...)
	l.get(t, "/install", http.StatusOK).assertText(t, "1–50 of 230", "The first 200 of 230 matching")
	if second := l.get(t, "/install?page=2", http.StatusOK); !strings.Contains(second.text(), "box-51 ") || strings.Contains(second.text(), "box-101 ") {
		t.Error("the second page is not box-51 to box-100")
	}
	l.get(t, "/install?location=HEL1-DC2", http.StatusOK).assertText(t, "1–50 of 110", "All 110 matching")

	b := l.openTab(t, webtest.Options{}, "/install")
	b.Click("#filter-search")
	b.SendKeys("box-12")
	b.WaitForText("11 servers available")
	b.Click("input[name=server]")
	b.WaitForText("Restart 1 server and inspect its disks")
	b.Click("input[name=all]")
	b.ClickText("Restart up to 11 servers")
	b.WaitForText("Install Talos on 11 servers in prod", "0 of 11 done")
}

func TestALongPlanFollowsItsPage(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	all := l.addServersWithDisks(t, 7)
	p := l.submit(t, l.get(t, withServerQuery("/install", all...), http.StatusOK), "/install/prepare", nil, http.StatusOK)
	p.assertText(t, "Planning…")
	if !slices.ContainsFunc(p.byID("wizard-install").Attr, func(a html.Attribute) bool { return a.Key == "disabled" }) {
		t.Error("the installs can start before their plan is shown")
	}

	address := withServerQuery("/install/plan", all...)
	l.get(t, address+"&form=wizard-start", http.StatusOK).assertText(t, "7 servers done in") // "Update the plan", without JavaScript
	l.openTab(t, webtest.Options{}, address).WaitForText("7 servers done in", "The servers restart")
}

// Above twelve servers, those with equal disks share one choice.
func TestTheWizardGroupsManyServers(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	all := l.addServersWithDisks(t, 14)

	l.submit(t, l.get(t, withServerQuery("/install", all...), http.StatusOK), "/install/prepare", nil, http.StatusOK)
	p := l.get(t, withServerQuery("/install/plan", all...)+"&form=wizard-start", http.StatusOK)
	p.assertText(t, "3 control planes and 11 workers", "10 servers", "4 servers", "DATA-box-13", "And 2 more servers")
	p.assertText(t, "The endpoint is a single point of failure")
	l.submit(t, p, "/install/start", url.Values{"confirm": {"prod"}}, http.StatusUnprocessableEntity).assertText(t, "No disk is selected for 4 servers")
	form := tickDisk(p, all[10], 0)
	form.Set("confirm", "prod")
	l.submit(t, p, "/install/start", form, http.StatusOK).assertText(t, "0 of 14 done")
	if got := l.queuedInstallOptions(t, all[13]).Confirmed; !strings.Contains(got, "DATA-box-13") || strings.Contains(got, "DATA-box-10") {
		t.Errorf("the install of box-13 may delete %s", got)
	}
}

// addServersWithDisks stores n free servers whose disks are known. From the eleventh on, they have only the disk with data.
func (l *lab) addServersWithDisks(t *testing.T, n int) []fleet.Server {
	t.Helper()
	robot, _ := l.addAccounts(t)
	var all []fleet.Server
	for i := range n {
		all = append(all, fleet.Server{ProviderID: fmt.Sprint(i), Name: fmt.Sprintf("box-%d", i), Architecture: fleet.AMD64, IPv4: fmt.Sprintf("10.0.0.%d", i+1)})
	}
	l.storeServers(t, robot, all...)
	for i := range all {
		all[i] = l.serverNamed(t, all[i].Name)
		f := diskFacts(all[i].Name)
		if f.UUID = fmt.Sprintf("5c4c4544-0051-3610-8052-b4c04f4a%04d", i); i >= 10 {
			f.Disks = f.Disks[:1]
		}
		must(t, l.store.SetFacts(t.Context(), all[i].ID, f))
	}
	return all
}
