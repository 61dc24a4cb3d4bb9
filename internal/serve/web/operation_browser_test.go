package web_test

import (
	"fmt"
	"log/slog"
	"net"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// appendLog adds lines to an operation's log.
func (l *lab) appendLog(t testing.TB, id, step string, texts ...string) {
	t.Helper()
	c := workflow.Change{State: fleet.Waiting, Release: true}
	for _, text := range texts {
		c.Log = append(c.Log, fleet.LogLine{At: time.Now(), Step: step, Level: "info", Text: text})
	}
	l.updateOperation(t, id, c)
}

func visibleLogLines(b *webtest.Tab) []string {
	return webtest.Eval[[]string](b, `[...document.querySelectorAll("[data-log] > li")].filter((l) => !l.hidden).map((l) => l.lastElementChild.textContent)`)
}

// Two users watch one operation. Both get steps and lines live, and a reload shows all of them.
func TestTwoBrowsersSeeOneOperation(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	id := l.addInstall(t, "web-0", l.addWebCluster(t, 1), time.Now().Add(-3*time.Minute), 5)
	a, b := l.openTab(t, webtest.Options{}, "/operations/"+id), l.openTab(t, webtest.Options{Phone: true, Dark: true}, "/operations/"+id)
	both := []*webtest.Tab{a, b}
	for _, tab := range both {
		tab.WaitForText("Choose the disk", "about to read the facts")
		webtest.Eval[bool](tab, "(window.stillTheSame = true)")
	}

	before := len(visibleLogLines(a))
	l.appendLog(t, id, "choose the disk", "the first of both")
	l.updateOperation(t, id, workflow.Change{State: fleet.Waiting, Release: true, Step: ptr("wait for a miracle"), WaitingFor: ptr("one"), Steps: []fleet.OperationStep{{Name: "wait for a miracle", State: fleet.Waiting, StartedAt: time.Now()}}})
	for _, tab := range both {
		tab.WaitForText("the first of both", "Wait for a miracle", "Waiting for one")
		tab.WaitUntil("it was not loaded again", "window.stillTheSame")
	}

	b.Reload()
	b.WaitForText("the first of both")
	l.appendLog(t, id, "wait for a miracle", "after the reload", "and one more")
	for _, tab := range both {
		tab.WaitForText("after the reload", "and one more")
		if got := visibleLogLines(tab)[before:]; !slices.Equal(got, []string{"the first of both", "after the reload", "and one more"}) {
			t.Errorf("the log goes on with %q", got)
		}
	}

	l.updateOperation(t, id, workflow.Change{State: fleet.Succeeded, Finished: ptr(time.Now()), Release: true})
	for _, tab := range both {
		tab.WaitForText("Next steps", "Back to web-0")
	}
}

// restart stops the program and starts it again with the same address and data. It calls whileDown in between.
func (l *lab) restart(t testing.TB, whileDown func()) {
	t.Helper()
	addr := l.server.Listener.Addr().String()
	l.server.CloseClientConnections()
	must(t, l.app.Close())
	l.server.Close()
	log := slog.New(slog.DiscardHandler)
	a, err := app.New(t.Context(), l.app.Settings, appOptions(l.sim, log))
	must(t, err)
	t.Cleanup(func() { a.Close() })
	l.app, l.store = a, a.Store
	whileDown()
	listener, err := net.Listen("tcp", addr)
	must(t, err)
	l.server = httptest.NewUnstartedServer(httpd.WithRecovery(log, httpd.WithBrowserSecurity(a.Handler)))
	must(t, l.server.Listener.Close())
	l.server.Listener = listener
	l.server.Start()
	t.Cleanup(l.server.Close)
}

// When the program restarts, an open page says so, reconnects by itself and shows each log line once.
func TestALogOutlivesARestartOfTheProgram(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	id := l.addInstall(t, "web-0", l.addWebCluster(t, 1), time.Now().Add(-time.Minute), 2)
	b := l.openTab(t, webtest.Options{}, "/operations/"+id)
	b.WaitForText("about to check the records")
	before := len(visibleLogLines(b))
	l.appendLog(t, id, "boot the rescue system", "line 1")
	b.WaitForText("line 1")
	webtest.Eval[bool](b, "(window.stillTheSame = true)")
	l.restart(t, func() {
		b.WaitForText("Reconnecting")
		l.appendLog(t, id, "boot the rescue system", "line 2", "line 3")
	})
	b.WaitForText("line 3")
	b.WaitUntil("it is connected again", `document.getElementById("reconnecting").hidden`)
	l.appendLog(t, id, "boot the rescue system", "line 4")
	b.WaitForText("line 4")

	if got := visibleLogLines(b)[before:]; !slices.Equal(got, []string{"line 1", "line 2", "line 3", "line 4"}) {
		t.Errorf("the log goes on with %q", got)
	}
	b.WaitUntil("it was not loaded again", "window.stillTheSame")
	b.IgnoreErrors("/live/", "[object Event]") // the interrupted stream
	b.Navigate("/nowhere")                     // has no stream that would delay shutdown
}

// patchQuestionJS replaces the part with the question, as a stream does. The new part lacks the typed answer.
const patchQuestionJS = `(() => {
  const part = document.getElementById("run-stops").cloneNode(true);
  part.querySelector("[name=answer]").removeAttribute("value");
  return document.getElementById("stream").source.dispatchEvent(new MessageEvent("patch", { data: part.outerHTML }));
})()`

// A question about disks shows what is lost and accepts only the serial numbers.
func TestAQuestionAboutDisksIsAnsweredInTheBrowser(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	cluster := l.addWebCluster(t, 1)
	id := l.addInstall(t, "web-0", cluster, time.Now().Add(-3*time.Minute), 5)
	b := l.openTab(t, webtest.Options{Phone: true}, "/operations/"+id)
	b.WaitForText("Choose the disk")
	q := eraseDiskQuestion()
	q.Disks[0].Disk.Talos = &fleet.ExistingTalos{Cluster: "stage", Hostname: "cp-1", Endpoint: "https://198.51.100.9:6443"}
	q.Disks[0].Effects = append([]string{q.Disks[0].Disk.Talos.String()}, q.Disks[0].Effects...)
	l.updateOperation(t, id, workflow.Change{State: fleet.Asking, Question: q, Release: true})
	b.WaitForText("Disk nvme0n1 contains Talos of node cp-1 in cluster stage", "S64GNX0T123", "512 GB", "Will be deleted", "RAID array md1 raid1 loses a member: it is degraded")
	waitForButtonInView(b, "Accept loss and continue")
	saveScreenshots(b, "asked")
	b.Type("[name=answer]", "S64GNX0T123")
	b.ClickText("Accept loss and continue")
	b.WaitForText("does not exactly match the requested value", "answer with S64GNX0T123 S64GNX0T456")
	b.WaitUntil("the new page has its stream", `!!document.getElementById("stream").source`)
	webtest.Eval[bool](b, patchQuestionJS)
	b.WaitUntil("what was typed is there", `document.querySelector("[name=answer]").value === "S64GNX0T123"`)
	b.Type("[name=answer]", "S64GNX0T456, S64GNX0T123")
	b.ClickText("Accept loss and continue")
	b.WaitForText("Queued")
	op, err := l.store.Operation(t.Context(), id)
	must(t, err)
	if op.State == fleet.Asking || op.Answer != "S64GNX0T456, S64GNX0T123" {
		t.Errorf("it is %s with answer %q", op.State, op.Answer)
	}
}

// The install disk is chosen with the button next to its contents.
func TestADiskIsChosenInTheBrowser(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	id := l.addInstall(t, "web-0", l.addWebCluster(t, 1), time.Now().Add(-3*time.Minute), 5)
	l.updateOperation(t, id, workflow.Change{State: fleet.Asking, Question: chooseDiskQuestion(), Release: true})
	b := l.openTab(t, webtest.Options{Phone: true}, "/operations/"+id)
	b.WaitForText("Choose the install disk", "Partition 1 boot 512 MB ext4", "Blank: no data is lost.")
	waitForButtonInView(b, "Erase nvme0n1 and install")
	saveScreenshots(b, "which")
	b.ClickText("Install on sda")
	b.WaitForText("Queued")
	op, err := l.store.Operation(t.Context(), id)
	must(t, err)
	if op.State == fleet.Asking || op.Answer != "Z1" {
		t.Errorf("it is %s with answer %q", op.State, op.Answer)
	}
}

// The log is filtered while typing, applies the filter to new lines, and follows the end unless it is scrolled up.
func TestALogIsSearchedAndFollowed(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	id := l.addInstall(t, "web-0", l.addWebCluster(t, 1), time.Now().Add(-5*time.Minute), 7)
	var many []string
	for i := range 80 {
		many = append(many, fmt.Sprintf("block %d", i))
	}
	l.appendLog(t, id, "write the image", many...)
	b := l.openTab(t, webtest.Options{}, "/operations/"+id)
	const end = `((l) => l.scrollHeight - l.scrollTop - l.clientHeight < 24)(document.querySelector("[data-log]"))`
	b.WaitForText("91 lines")
	b.WaitUntil("it is at its end", end)
	l.appendLog(t, id, "write the image", "block 80")
	b.WaitForText("block 80")
	b.WaitUntil("it follows", end)
	webtest.Eval[float64](b, `(document.querySelector("[data-log]").scrollTop = 0)`)
	b.WaitForText("Jump to end")
	l.appendLog(t, id, "write the image", "block 81")
	b.WaitForText("1 new line")
	b.WaitUntil("it stays where it was", `document.querySelector("[data-log]").scrollTop === 0`)
	b.ClickText("1 new line")
	b.WaitUntil("it is at its end", end)

	b.Type("#log-text", "BLOCK 7")
	b.WaitForText("11 of 93 lines")
	l.appendLog(t, id, "boot Talos", "block 7 is read back", "nobody looks for this")
	b.WaitForText("12 of 95 lines")
	b.WaitUntil("the address keeps it", `location.search === "?log=BLOCK+7"`)
	b.SelectOption("#log-step", "boot Talos")
	b.WaitForText("1 of 95 lines")
	b.Type("#log-text", "")
	b.SelectOption("#log-step", "")
	b.SelectOption("#log-level", "warn")
	b.WaitForText("2 of 95 lines")
	b.SelectOption("#log-times", "elapsed")
	b.WaitUntil("times count from its begin", `document.querySelector("[data-log] > li:not([hidden]) time").textContent === "+01:40"`)
	b.Reload()
	b.WaitForText("2 of 95 lines")
	l.appendLog(t, id, "see what stays", "nothing")
	b.WaitUntil("a new step has its label",
		fmt.Sprintf(`document.querySelector("#log-step option:last-child").text === %q`, page.StepTitle("see what stays")))
	b.CheckAccessibility()
}
