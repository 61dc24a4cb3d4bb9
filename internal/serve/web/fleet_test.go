package web_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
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

	l.get(t, "/installs", http.StatusOK).assertText(t, "16 done", "5 in progress", "6 failed", "2 awaiting input", "11 queued", "left", "Retry all 5", "Needs attention · 8")
	over := l.get(t, "/", http.StatusOK)
	if got := textOf(over.byID("overview-active")); !strings.Contains(got, "40 installs") || !strings.Contains(got, "16 done") || strings.Contains(got, "worker-") {
		t.Errorf("what runs is %q", got)
	}
	l.get(t, "/operations", http.StatusOK).assertText(t, "40 installs", "16 done")

	b := l.openTab(t, webtest.Options{}, "/clusters/"+c.ID)
	b.SetWidth(1440) // so that each site is one row
	at := func(name string) string { return `document.activeElement.title.startsWith("` + name + `:")` }
	webtest.Eval[bool](b, `(document.querySelector(".squares a.square").focus(), true)`)
	b.SendKeys(kb.ArrowRight + kb.ArrowRight)
	b.WaitUntil("arrows move along a row", at("worker-2"))
	b.SendKeys(kb.ArrowDown)
	b.WaitUntil("and to the next one", at("worker-9"))
	if stops := webtest.Eval[int](b, `document.querySelectorAll('.squares a[tabindex="0"]').length`); stops != 1 {
		t.Errorf("Tab stops at %d squares", stops)
	}
	b.SendKeys("\r")
	b.WaitUntil("Enter opens the server", `document.querySelector("h1").innerText === "worker-9"`)
	for _, path := range []string{"/clusters/" + c.ID, "/installs", "/"} {
		b.Navigate(path)
		b.CheckAccessibility()
	}
}
