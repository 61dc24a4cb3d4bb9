package web_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/web/webtest"
)

// With many servers, each is a square that links to it, and all installs share one bar.
func TestManyServersAreSquaresAndBars(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.addInstallingFleet(t, 40)

	p := l.get(t, "/clusters/"+c.ID, http.StatusOK)
	var names []string
	for _, a := range p.byTag("a") {
		if strings.HasPrefix(attr(a, "class"), "square") {
			name, _, _ := strings.Cut(attr(a, "title"), ":")
			names = append(names, name)
		}
	}
	if len(names) != 40 || names[0] != "control-plane-1" || strings.Join(names[2:5], " ") != "worker-2 worker-3 worker-6" {
		t.Errorf("the squares are %v", names)
	}
	if got := textOf(p.byID("cluster-nodes")); !strings.Contains(got, "FSN1, 20 nodes") || !strings.Contains(got, "16 Ready") {
		t.Errorf("beside them stands %q", got)
	}

	l.get(t, "/installs", http.StatusOK).assertText(t, "16 done", "5 under way", "6 stopped", "2 asking", "11 waiting for their turn", "left", "Retry all 5", "Need you · 8")
	over := l.get(t, "/", http.StatusOK)
	if got := textOf(over.byID("overview-active")); !strings.Contains(got, "40 installs") || !strings.Contains(got, "16 done") || strings.Contains(got, "worker-") {
		t.Errorf("what runs is %q", got)
	}
	l.get(t, "/operations", http.StatusOK).assertText(t, "40 installs", "16 done")

	b := l.openTab(t, webtest.Options{}, "/clusters/"+c.ID)
	at := func(name string) string { return `document.activeElement.title.startsWith("` + name + `:")` }
	webtest.Eval[bool](b, `(document.querySelector(".squares a.square").focus(), true)`)
	b.SendKeys(kb.ArrowRight + kb.ArrowRight)
	b.WaitUntil("arrows move along a row", at("worker-2"))
	b.SendKeys(kb.ArrowDown)
	b.WaitUntil("and to the next one", at("worker-8"))
	if stops := webtest.Eval[int](b, `document.querySelectorAll('.squares a[tabindex="0"]').length`); stops != 1 {
		t.Errorf("Tab stops at %d squares", stops)
	}
	b.SendKeys("\r")
	b.WaitUntil("Enter opens the server", `document.querySelector("h1").innerText === "worker-8"`)
	for _, path := range []string{"/clusters/" + c.ID, "/installs", "/"} {
		b.Navigate(path)
		b.CheckAccessibility()
	}
}

// All free servers of one location can be selected at once, even without JavaScript. With JavaScript, the selection is counted.
func TestManyServersAreChosenAtOnce(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	var all []fleet.Server
	for i := range 230 {
		all = append(all, fleet.Server{ProviderID: fmt.Sprint(i), Name: fmt.Sprintf("worker-%d", i+1), Product: "AX41", Location: []string{"FSN1-DC8", "HEL1-DC2"}[i/120], Architecture: fleet.AMD64, IPv4: fmt.Sprintf("10.0.0.%d", i+1)})
	}
	l.storeServers(t, robot, all...)
	p := l.get(t, "/install", http.StatusOK)
	p.assertText(t, "1–50 of 230", "The first 200 of 230 that match")
	if second := l.get(t, "/install?page=2", http.StatusOK); !strings.Contains(second.text(), "worker-51 ") || strings.Contains(second.text(), "worker-101 ") {
		t.Error("the second page is not worker-51 to worker-100")
	}
	l.submit(t, p, "/install/chosen", nil, http.StatusUnprocessableEntity).assertText(t, "No server was chosen", "1–50 of 230")
	p = l.get(t, "/install?location=HEL1-DC2", http.StatusOK)
	p.assertText(t, "1–50 of 110", "All 110 that match")
	l.submit(t, p, "/install/chosen", url.Values{"all": {"true"}}, http.StatusOK).assertText(t, "Install Talos on 110 servers")
	l.get(t, "/install?search=nobody", http.StatusOK).assertText(t, "230 servers can be installed, none of them like this")

	b := l.openTab(t, webtest.Options{}, "/install")
	b.Click("#filter-search")
	b.SendKeys("worker-12")
	b.WaitForText("1–11 of 11")
	b.Click("tbody tr:nth-child(2) .choose label")
	b.WaitForText("1 server chosen")
	b.ClickText("All 11 that match")
	b.WaitForText("11 servers chosen")
	b.ClickText("Install Talos…")
	b.WaitForText("Install Talos on 11 servers")
}

// With many servers, the wizard has fields for groups. Servers that a form omits stay unchanged.
func TestTheWizardGroupsManyServers(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	var all []fleet.Server
	for i := range 24 {
		all = append(all, fleet.Server{ProviderID: fmt.Sprint(i), Name: fleetServerName(i), Product: "AX41", Location: "FSN1-DC8", Architecture: fleet.AMD64, IPv4: fmt.Sprintf("10.0.0.%d", i+1)})
	}

	l.storeServers(t, robot, all...)
	for i := range all {
		all[i] = l.serverNamed(t, all[i].Name)
		f := diskFacts(all[i].Name)
		if f.UUID = fmt.Sprintf("5c4c4544-0051-3610-8052-b4c04f4a%04d", i); i < 14 {
			f.Disks = f.Disks[1:]
		}
		must(t, l.store.SetFacts(t.Context(), all[i].ID, f))
	}

	p := l.get(t, withServerQuery("/install", all...), http.StatusOK)
	p = l.submit(t, p, "/install/cluster", url.Values{"name": {"prod"}, "endpoint": {"https://198.51.100.7:6443"}}, http.StatusOK)
	p.assertText(t, "3 control-plane-1, control-plane-2, control-plane-3", "21 worker-1, worker-2, worker-3, worker-4, worker-5 … worker-21")
	p = l.submit(t, p, "/install/roles", url.Values{"hostname-" + all[5].ID: {"w-3"}}, http.StatusOK)
	p.assertText(t, "14 servers", "4 TB · WDC WD40", "The only disk of 10 GB or more", "10 servers", "It asks which one")

	if got := l.serverNamed(t, "worker-3").Assignment; got.Hostname != "w-3" || got.Role != fleet.Worker {
		t.Errorf("worker-3 became %+v", got)
	}
	a := l.serverNamed(t, "worker-21").Assignment
	a.InstallDisk = "serial:BLANK-worker-21"
	_, err := l.store.Assign(t.Context(), all[23].ID, a)
	must(t, err)
	p = l.get(t, withServerQuery("/install/disks", all...), http.StatusOK)
	var rule string
	for _, row := range p.byTag("tr") {
		if strings.Contains(textOf(row), "It asks which one") {
			for name := range defaultFormValues(row) {
				rule = name
			}
		}
	}

	l.submit(t, p, "/install/disks", url.Values{rule: {"rule:smallest"}}, http.StatusOK).assertText(t, "Boot and config")
	for name, want := range map[string]string{"worker-1": "", "worker-12": "rule:smallest", "worker-20": "rule:smallest", "worker-21": "serial:BLANK-worker-21"} {
		if got := l.serverNamed(t, name).Assignment.InstallDisk; got != want {
			t.Errorf("Talos goes to disk %q of %s, want %q", got, name, want)
		}
	}
}
