package web_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/web/webtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// logOut ends the session of a tab, as another tab of the same browser does.
func logOut(b *webtest.Tab) {
	webtest.Eval[bool](b, `fetch("/logout", { method: "POST", redirect: "manual" }).then(() => true)`)
}

// logIn is a login in another tab; the page hears of it when it has the focus again.
func logIn(b *webtest.Tab) {
	webtest.Eval[bool](b, `fetch("/login", { method: "POST", body: new URLSearchParams({ password: "`+password+`" }) })
  .then((answer) => answer.ok && dispatchEvent(new Event("focus")))`)
}

// sources keeps the streams that a page opens from now on.
const sources = `(() => {
  window.sources = [];
  window.EventSource = class extends EventSource { constructor(address) { super(address); sources.push(this); } };
  window.open = () => sources.filter((s) => s.readyState !== EventSource.CLOSED);
  return true;
})()`

// A disk that was chosen, and a rule that was typed, stay when the part they are in is renewed.
func TestAChosenDiskStaysWhenItsServerIsReadAgain(t *testing.T) {
	t.Parallel()
	l, plane, worker := wizardLab(t)
	l.inCluster(t, plane, worker)
	other := worker.Facts.Disks[1].ID()
	b := l.tab(t, webtest.Options{}, servers("/install/disks", plane, worker))
	b.Click(fmt.Sprintf(`[name="disk-%s"][value="%s"]`, worker.ID, other))
	b.Type(fmt.Sprintf(`[name="rule-%s"]`, plane.ID), "rule:largest")

	for _, v := range []fleet.Server{worker, plane} {
		facts := v.Facts
		facts.Disks = append([]fleet.Disk{{Name: "sdz", WWID: "naa.1", Model: "new in " + v.Name, SizeBytes: 1e12}}, facts.Disks...)
		must(t, l.store.SetFacts(t.Context(), v.ID, facts))
		b.Says("new in " + v.Name)
	}
	b.Until("the disk is the chosen one", fmt.Sprintf(`document.querySelector('[name="disk-%s"]:checked').value === %q`, worker.ID, other))
	b.Until("the rule is there", fmt.Sprintf(`document.querySelector('[name="rule-%s"]').value === "rule:largest"`, plane.ID))
}

// What has the focus says where it leads, also when that changes, and keeps the focus when others come.
func TestALinkWithTheFocusIsRenewed(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.tab(t, webtest.Options{}, "/")
	const focused = `document.activeElement.innerText.trim() + " " + document.activeElement.getAttribute("href")`
	webtest.Eval[bool](b, `(document.querySelector("#running").focus(), true)`)
	before := webtest.Eval[string](b, focused)
	asks := workflow.Change{State: fleet.Asking, Question: whichDisk(), Release: true}
	l.operation(t, fleet.Operation{Kind: "server.rescue", ServerID: l.serverNamed(t, "server-5").ID}, asks)
	b.Until("it says what runs now", fmt.Sprintf(`%s !== %q`, focused, before))

	webtest.Eval[bool](b, `([...document.querySelectorAll("#overview-needs li a")].at(-1).focus(), true)`)
	before = webtest.Eval[string](b, focused)
	l.operation(t, fleet.Operation{Kind: "server.boot", ServerID: l.serverNamed(t, "server-6").ID}, asks)
	b.Until("another need is there", `document.querySelector("#overview-needs").innerText.includes("server-6")`)
	if now := webtest.Eval[string](b, focused); now != before {
		t.Errorf("the focus was on %q, and is on %q", before, now)
	}
}

// However often it was cut off and filtered, a page has one stream: that of what it shows.
func TestAPageHasOneStream(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.tab(t, webtest.Options{}, "/servers")
	webtest.Eval[bool](b, sources)
	const one = `open().length === 1 && open()[0].readyState === EventSource.OPEN &&
  open()[0].url === location.origin + document.getElementById("stream").dataset.live`
	for _, search := range []string{"server-1", "server-2"} {
		for n := range 2 {
			webtest.Eval[bool](b, `document.getElementById("stream").source.dispatchEvent(new Event("error"))`)
			b.Until("it tries again", fmt.Sprintf("sources.length > %d && %s", n, one))
		}
		webtest.Eval[bool](b, `document.getElementById("stream").source.dispatchEvent(new Event("error"))`) // and waits to try again when the filter changes
		b.Type("#filter-search", search)
		b.Until("the stream is that of "+search, fmt.Sprintf(`open().some((s) => s.url.includes(%q)) && %s`, search, one))
	}
	webtest.Eval[bool](b, `(dispatchEvent(new Event("focus")), document.dispatchEvent(new Event("visibilitychange")))`)
	if !webtest.Eval[bool](b, one) {
		t.Errorf("it has the streams %v", webtest.Eval[[]string](b, `open().map((s) => s.url)`))
	}
}

// Whose session has ended is told so, with the way back to the page.
func TestAPageSaysThatItsReaderIsLoggedOut(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	b := l.tab(t, webtest.Options{Phone: true}, "/servers?search=server-1")
	logOut(b)
	changes := func(name string) {
		must(t, l.store.SetProviderStatus(t.Context(), l.serverNamed(t, "server-1").ID, "server-1", name, fleet.PowerOff, false, time.Now()))
	}
	changes("away")
	b.Says("You are logged out")
	shots(b, "logged-out")
	logIn(b)
	b.Until("it goes on", `document.getElementById("logged-out").hidden`)
	logOut(b)
	changes("back")
	b.Says("You are logged out")
	b.Press("Log in")
	b.Type("#password", password)
	b.Press("Log in")
	b.Until("it is the page again", `location.pathname + location.search === "/servers?search=server-1"`)
}

// A connection that was lost without a word is noticed by the silence.
func TestASilentStreamIsConnectedAnew(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	b := l.tab(t, webtest.Options{Phone: true}, "/")
	b.Until("it is connected", `document.getElementById("stream").source?.readyState === EventSource.OPEN`)
	webtest.Eval[bool](b, `(() => {
  window.real = { EventSource, now: Date.now };
  window.EventSource = class extends EventTarget { close() {} };
  Date.now = () => real.now() + 41000;
  return true;
})()`)
	b.Says("Reconnecting")
	shots(b, "reconnecting")
	webtest.Eval[bool](b, `(() => { window.EventSource = real.EventSource; Date.now = () => real.now() + 82000; return true; })()`)
	b.Until("it is connected", `document.getElementById("reconnecting").hidden`)
}

// renewedAround renews the part with the log, as a stream does: the lines follow by themselves.
const renewedAround = `(() => {
  const part = document.getElementById("server-latest").cloneNode(true);
  part.querySelector("h2").textContent = "Renewed";
  part.querySelector("[data-log]").replaceChildren();
  return document.getElementById("stream").source.dispatchEvent(new MessageEvent("patch", { data: part.outerHTML }));
})()`

// The log of a server stays where its reader is when what is around it changes.
func TestALogThatIsReadStaysWhereItIs(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	id := l.installAt(t, "web-0", l.webServers(t, 1), time.Now().Add(-5*time.Minute), 3)
	l.tell(t, id, "write the image", strings.Split(strings.Repeat("a block\n", 80), "\n")...)
	b := l.tab(t, webtest.Options{}, "/servers/web-0")
	b.Until("it is connected", `document.getElementById("stream").source`)
	webtest.Eval[float64](b, `(document.querySelector("[data-log]").scrollTop = 40)`)
	webtest.Eval[bool](b, renewedAround)
	b.Says("Renewed", "a block")
	if at := webtest.Eval[float64](b, `document.querySelector("[data-log]").scrollTop`); at != 40 {
		t.Errorf("it was read at 40, and stands at %v", at)
	}
}

// A stream that comes back goes on where the one before it ended.
func TestAStreamThatComesBackSendsWhatChangedSince(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.accounts(t)
	l.list(t, robot, fleet.Server{ProviderID: "1", Name: "a-1"}, fleet.Server{ProviderID: "2", Name: "a-2"})
	off := func(name string) {
		must(t, l.store.SetProviderStatus(t.Context(), l.serverNamed(t, name).ID, name, "ready", fleet.PowerOff, false, time.Now()))
	}
	events := l.listen(t, l.get(t, "/servers?search=a-", http.StatusOK))
	off("a-1")
	await(t, events, "patch", "a-1")
	seen, _ := await(t, events, "seen", "/live/servers?search=a-")
	off("a-2")
	_, before := await(t, l.listenAt(t, strings.TrimSpace(seen.data), ""), "patch", "a-2")
	if len(before) > 0 {
		t.Errorf("it sends again %v", before)
	}
	await(t, events, "here", "")
}
