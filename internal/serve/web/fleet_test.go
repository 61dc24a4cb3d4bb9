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

	l.get(t, "/clusters/"+c.ID, http.StatusOK).assertText(t, "40 nodes", "16 Ready")
	l.get(t, "/installs", http.StatusOK).assertText(t, "16 done", "5 in progress", "6 failed", "2 awaiting input", "11 queued", "left", "Retry all 5", "Needs attention · 8")
	over := l.get(t, "/", http.StatusOK)
	if got := textOf(over.byID("overview-active")); !strings.Contains(got, "40 installs") || !strings.Contains(got, "16 done") || strings.Contains(got, "worker-") {
		t.Errorf("what runs is %q", got)
	}
	l.get(t, "/operations", http.StatusOK).assertText(t, "40 installs", "16 done")

	b := l.openTab(t, webtest.Options{}, "/installs")
	b.SetWidth(1440) // so that each group is one row
	const focused = `[...document.querySelectorAll(".squares a.square")].indexOf(document.activeElement)`
	webtest.Eval[bool](b, `(document.querySelector(".squares a.square").focus(), true)`)
	b.SendKeys(kb.ArrowRight + kb.ArrowRight)
	b.WaitUntil("arrows move along a row", focused+" === 2")
	b.SendKeys(kb.ArrowDown)
	b.WaitUntil("and to the next one", focused+" >= 8")
	if stops := webtest.Eval[int](b, `document.querySelectorAll('.squares a[tabindex="0"]').length`); stops != 1 {
		t.Errorf("Tab stops at %d squares", stops)
	}
	b.SendKeys("\r")
	b.WaitUntil("Enter opens the install", `location.pathname.startsWith("/operations/")`)
	for _, path := range []string{"/clusters/" + c.ID, "/installs", "/"} {
		b.Navigate(path)
		b.CheckAccessibility()
	}
}
