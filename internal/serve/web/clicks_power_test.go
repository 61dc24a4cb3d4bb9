package web_test

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// The card of a node that is off arrives by the stream, and its button needs no scrolling, also on a phone.
func TestANodeIsSwitchedOnInOneClick(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 3, 2)
	off := nodes[4]
	b := l.openTab(t, webtest.Options{Phone: true}, "/")
	b.WaitForText("All clusters are healthy")

	l.markOff(t, c, off)
	b.WaitForText("prod needs attention", off.Name+" has been powered off since")
	b.WaitUntil("the button is above the bottom bar", `scrollY === 0 &&
		document.querySelector(".cause-do button").getBoundingClientRect().bottom < document.querySelector(".rail").getBoundingClientRect().top`)
	b.ClickText("Power it on")
	b.WaitUntil("the page of the run is open", `location.pathname.startsWith("/operations/")`)

	ops := l.operationsOf(t, off.Name)
	if len(ops) != 1 || ops[0].Kind != verb.Power.Kind || !strings.HasSuffix(b.Path(), ops[0].ID) {
		t.Fatalf("operations %+v at %s, want one that switches the power", ops, b.Path())
	}
	if clicks := b.Clicks(); clicks != 1 {
		t.Errorf("%d clicks, want 1", clicks)
	}

	b.Navigate("/")
	b.WaitForText("prod is recovering")
	saveScreenshots(b, "overview-starting")
	b.ClickText("Watch")
	b.WaitUntil("Watch leads to the run", `location.pathname === "/operations/`+ops[0].ID+`"`)
}
