package web_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// logOut ends the session as if from another tab.
func logOut(b *webtest.Tab) {
	webtest.Eval[bool](b, `fetch("/logout", { method: "POST", redirect: "manual" }).then(() => true)`)
}

// logIn logs in as if from another tab, then refocuses the page so that it notices.
func logIn(b *webtest.Tab) {
	webtest.Eval[bool](b, `fetch("/login", { method: "POST", body: new URLSearchParams({ password: "`+password+`" }) })
  .then((answer) => answer.ok && dispatchEvent(new Event("focus")))`)
}

// trackStreamsJS records every EventSource that the page opens from now on.
const trackStreamsJS = `(() => {
  window.sources = [];
  window.EventSource = class extends EventSource { constructor(address) { super(address); sources.push(this); } };
  window.open = () => sources.filter((s) => s.readyState !== EventSource.CLOSED);
  return true;
})()`

// A ticked disk stays ticked in a live update of its part, unless its contents change.
func TestAChosenDiskStaysWhenItsServerIsReadAgain(t *testing.T) {
	t.Parallel()
	l, plane, worker := newWizardLab(t)
	l.assignToNewCluster(t, plane, worker)
	b := l.openTab(t, webtest.Options{}, withServerQuery("/install/plan", plane, worker))
	const deletes = `document.querySelector(".deletes :checked") !== null && document.querySelector(".gone").checkVisibility()`
	b.WaitUntil("nothing is deleted", `!document.querySelector(".gone").checkVisibility()`)
	b.Click("#disk-" + worker.ID + " .deletes input")

	facts := worker.Facts
	facts.Disks = append([]fleet.Disk{{Name: "sdz", WWID: "naa.1", Model: "a new disk", SizeBytes: 8e12}}, facts.Disks...)
	must(t, l.store.SetFacts(t.Context(), worker.ID, facts))
	b.WaitForText("a new disk")
	b.WaitUntil("the disk is still ticked", deletes)

	facts.Disks[1].Partitions[1].Label = "invoices"
	must(t, l.store.SetFacts(t.Context(), worker.ID, facts))
	b.WaitForText("invoices")
	b.WaitUntil("the disk is not ticked any more", `document.querySelector(".deletes :checked") === null`)
}

// A focused link gets its new target, and keeps the focus when other links appear.
func TestAFocusedLinkIsUpdatedAndKeepsFocus(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.openTab(t, webtest.Options{}, "/")
	const focused = `document.activeElement.innerText.trim() + " " + document.activeElement.getAttribute("href")`
	webtest.Eval[bool](b, `(document.querySelector("#running").focus(), true)`)
	before := webtest.Eval[string](b, focused)
	asks := workflow.Change{State: fleet.Asking, Question: chooseDiskQuestion(), Release: true}
	l.addOperation(t, fleet.Operation{Kind: "server.rescue", ServerID: l.serverNamed(t, "server-5").ID}, asks)
	b.WaitUntil("it says what runs now", fmt.Sprintf(`%s !== %q`, focused, before))

	webtest.Eval[bool](b, `(document.querySelector("#causes a").focus(), true)`)
	before = webtest.Eval[string](b, focused)
	l.addOperation(t, fleet.Operation{Kind: "server.boot", ServerID: l.serverNamed(t, "server-6").ID}, asks)
	b.WaitUntil("another cause is there", `document.querySelector("#causes").textContent.includes("server-6")`)
	if now := webtest.Eval[string](b, focused); now != before {
		t.Errorf("the focus was on %q, and is on %q", before, now)
	}
}

// After any number of disconnects and filter changes, a page has exactly one stream, for its current content.
func TestAPageHasOneStream(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.openTab(t, webtest.Options{}, "/servers")
	webtest.Eval[bool](b, trackStreamsJS)
	const one = `open().length === 1 && open()[0].readyState === EventSource.OPEN &&
  open()[0].url === location.origin + document.getElementById("stream").dataset.live`
	for _, search := range []string{"server-1", "server-2"} {
		for n := range 2 {
			webtest.Eval[bool](b, `document.getElementById("stream").source.dispatchEvent(new Event("error"))`)
			b.WaitUntil("it tries again", fmt.Sprintf("sources.length > %d && %s", n, one))
		}
		webtest.Eval[bool](b, `document.getElementById("stream").source.dispatchEvent(new Event("error"))`) // a reconnect is pending when the filter changes
		b.Type("#filter-search", search)
		b.WaitUntil("the stream is that of "+search, fmt.Sprintf(`open().some((s) => s.url.includes(%q)) && %s`, search, one))
	}
	webtest.Eval[bool](b, `(dispatchEvent(new Event("focus")), document.dispatchEvent(new Event("visibilitychange")))`)
	if !webtest.Eval[bool](b, one) {
		t.Errorf("it has the streams %v", webtest.Eval[[]string](b, `open().map((s) => s.url)`))
	}
}

// When the session ends, the page says so and offers a login that returns to it.
func TestAPageSaysThatItsReaderIsLoggedOut(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.openTab(t, webtest.Options{Phone: true}, "/servers?search=server-1")
	logOut(b)
	changes := func(name string) {
		must(t, l.store.SetProviderStatus(t.Context(), l.serverNamed(t, "server-1").ID, "server-1", name, fleet.PowerOff, false, time.Now()))
	}
	changes("away")
	b.WaitForText("You are logged out")
	saveScreenshots(b, "logged-out")
	logIn(b)
	b.WaitUntil("it goes on", `document.getElementById("logged-out").hidden`)
	logOut(b)
	changes("back")
	b.WaitForText("You are logged out")
	b.ClickText("Log in")
	b.Type("#password", password)
	b.ClickText("Log in")
	b.WaitUntil("it is the page again", `location.pathname + location.search === "/servers?search=server-1"`)
}

// Missing heartbeats reveal a connection that dropped without an error.
func TestASilentStreamIsReconnected(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	b := l.openTab(t, webtest.Options{Phone: true}, "/")
	b.WaitUntil("it is connected", `document.getElementById("stream").source?.readyState === EventSource.OPEN`)
	webtest.Eval[bool](b, `(() => {
  window.real = { EventSource, now: Date.now };
  window.EventSource = class extends EventTarget { close() {} };
  Date.now = () => real.now() + 41000;
  return true;
})()`)
	b.WaitForText("Reconnecting")
	saveScreenshots(b, "reconnecting")
	webtest.Eval[bool](b, `(() => { window.EventSource = real.EventSource; Date.now = () => real.now() + 82000; return true; })()`)
	b.WaitUntil("it is connected", `document.getElementById("reconnecting").hidden`)
}

// patchLogParentJS replaces the part that contains the log, as a stream does. The lines arrive separately.
const patchLogParentJS = `(() => {
  const part = document.getElementById("server-latest").cloneNode(true);
  part.querySelector("h2").textContent = "Renewed";
  part.querySelector("[data-log]").replaceChildren();
  return document.getElementById("stream").source.dispatchEvent(new MessageEvent("patch", { data: part.outerHTML }));
})()`

// A server's log keeps its scroll position when the part around it changes.
func TestALogKeepsItsScrollPosition(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	id := l.addInstall(t, "web-0", l.addWebCluster(t, 1), time.Now().Add(-5*time.Minute), 3)
	l.appendLog(t, id, "write the image", strings.Split(strings.Repeat("a block\n", 80), "\n")...)
	b := l.openTab(t, webtest.Options{}, "/servers/web-0")
	b.WaitUntil("it is connected", `document.getElementById("stream").source`)
	webtest.Eval[float64](b, `(document.querySelector("[data-log]").scrollTop = 40)`)
	webtest.Eval[bool](b, patchLogParentJS)
	b.WaitForText("Renewed", "a block")
	if at := webtest.Eval[float64](b, `document.querySelector("[data-log]").scrollTop`); at != 40 {
		t.Errorf("it was read at 40, and stands at %v", at)
	}
}

// A reconnected stream resumes where the previous one ended.
func TestAStreamThatComesBackSendsWhatChangedSince(t *testing.T) {
	tier.Race(t)
	tier.Integration(t, tier.Slow)
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	l.storeServers(t, robot, fleet.Server{ProviderID: "1", Name: "a-1"}, fleet.Server{ProviderID: "2", Name: "a-2"})
	off := func(name string) {
		must(t, l.store.SetProviderStatus(t.Context(), l.serverNamed(t, name).ID, name, "ready", fleet.PowerOff, false, time.Now()))
	}
	events := l.openStream(t, l.get(t, "/servers?search=a-", http.StatusOK))
	off("a-1")
	waitForEvent(t, events, "patch", "a-1")
	seen, _ := waitForEvent(t, events, "seen", "/live/servers?search=a-")
	off("a-2")
	_, before := waitForEvent(t, l.openStreamAt(t, strings.TrimSpace(seen.data), ""), "patch", "a-2")
	if len(before) > 0 {
		t.Errorf("it sends again %v", before)
	}
	waitForEvent(t, events, "here", "")
}
