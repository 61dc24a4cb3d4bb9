package web_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// addStoppedInstalls stores five installs whose rescue system did not come up; the last one's server has since been reassigned.
// Three more ask for a choice between two disks, the second blank.
func (l *lab) addStoppedInstalls(t testing.TB) (failed, asking []string) {
	t.Helper()
	cluster, begun := l.addWebCluster(t, 8), time.Now().Add(-9*time.Minute)
	for i := range 8 {
		name := fmt.Sprintf("web-%d", i)
		if i < 5 {
			id := l.addInstall(t, name, cluster, begun, 3)
			l.updateOperation(t, id, workflow.Change{
				State: fleet.Failed, Finished: ptr(time.Now()), Release: true,
				Error: ptr(fmt.Sprintf("waited 20 min for the rescue system of %s to answer SSH at 198.51.100.%d", name, 100+i)),
				Hint:  ptr("look at its screen; if it boots from its disk, the network must be first in the order of its firmware. Look at what it is: talos-manager server show " + name),
			})
			failed = append(failed, id)
			continue
		}
		id := l.addInstall(t, name, cluster, begun, 5)
		q := chooseDiskQuestion()
		q.Disks, q.Answers = q.Disks[:2], q.Answers[:2]
		q.Disks[1].Disk.Partitions, q.Disks[1].Disk.Contents, q.Disks[1].Effects, q.Disks[1].LosesData = nil, nil, nil, false
		l.updateOperation(t, id, workflow.Change{State: fleet.Asking, Question: q, Release: true})
		asking = append(asking, id)
	}

	other, err := l.store.CreateCluster(t.Context(), fleet.Cluster{Name: "other", Endpoint: "https://198.51.100.9:6443", TalosVersion: "v1.14.1", KubernetesVersion: "v1.37.0", Secrets: []byte("cluster: {}")})
	must(t, err)
	_, err = l.store.Assign(t.Context(), l.serverNamed(t, "web-4").ID, fleet.Assignment{ClusterID: other.ID, Role: fleet.Worker, Hostname: "web-4"})
	must(t, err)
	return failed, asking
}

// saveScreenshots captures the current page on a phone, in dark and on a desktop, if SHOTS is set.
func saveScreenshots(b *webtest.Tab, name string) {
	dir := os.Getenv("SHOTS")
	if dir == "" {
		return
	}
	b.FullScreenshot(dir + "/" + name + "-phone.png")
	b.Emulate(webtest.Options{Dark: true})
	b.FullScreenshot(dir + "/" + name + "-dark.png")
	b.Emulate(webtest.Options{})
	b.FullScreenshot(dir + "/" + name + "-wide.png")
	b.Emulate(webtest.Options{Phone: true})
}

// waitForButtonInView waits until a stop box's button is visible without scrolling.
func waitForButtonInView(b *webtest.Tab, button string) {
	b.WaitUntil(button+" is in sight", fmt.Sprintf(`[...document.querySelectorAll(".stop button")].some((b) => b.innerText === %q && b.getBoundingClientRect().bottom < innerHeight)`, button))
}

// One button continues all operations that stopped for the same reason. It is visible on a phone on every page that shows them.
// A rejected server is named and does not block the others.
func TestOperationsStoppedForOneReasonShareAButton(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	failed, asking := l.addStoppedInstalls(t)
	b := l.openTab(t, webtest.Options{Phone: true}, "/")
	for _, page := range []struct{ path, button string }{
		{"/operations/" + failed[0], "Retry all 5 similar"},
		{"/installs", "Install each on its smallest disk"},
	} {
		b.Navigate(page.path)
		waitForButtonInView(b, page.button)
		saveScreenshots(b, page.path[1:6])
	}
	b.ClickText("Install each on its smallest disk")
	b.WaitForText("Confirmed: 3 servers")
	for _, id := range asking {
		if op, err := l.store.Operation(t.Context(), id); err != nil || op.Answer != "S64GNX0T456" {
			t.Errorf("the blank disk is S64GNX0T456, chosen is %q, %v", op.Answer, err)
		}
	}
	b.Navigate("/run?op=" + strings.Join(failed, "&op="))
	b.WaitForText("0 of 5 done", "Install Talos failed at “reach the rescue system” on 5 servers")
	b.ClickText("Retry all 5")
	b.WaitForText("Retried: 4 servers; 1 server refused: server web-4 has changed clusters")
	for i, id := range failed {
		if op, err := l.store.Operation(t.Context(), id); err != nil || op.State.IsFinal() != (i == 4) {
			t.Errorf("install %d is %s, %v", i, op.State, err)
		}
	}

	// Select some of them in a list, which shows the ones needing attention first.
	for _, id := range failed[:2] {
		l.updateOperation(t, id, workflow.Change{State: fleet.Failed, Finished: ptr(time.Now()), Release: true, Error: ptr("gone")})
	}
	b.Navigate("/operations")
	b.WaitUntil("what stopped is first", `document.querySelector("table.operations tbody tr").innerText.includes("Failed")`)
	for _, id := range failed[:2] {
		b.Click(fmt.Sprintf("input[name=stopped][value=%q]", id))
	}
	b.WaitForText("2 operations selected:")
	saveScreenshots(b, "lists")
	b.ClickText("Retry 2")
	b.WaitForText("Install Talos on web-0 and web-1", "0 of 2 servers are done")
	l.updateOperation(t, failed[1], workflow.Change{State: fleet.Failed, Finished: ptr(time.Now()), Release: true, Error: ptr("gone")})
	b.Navigate("/servers?search=web")
	for _, name := range []string{"web-0", "web-1"} {
		b.Click(fmt.Sprintf("input[name=server][value=%q]", l.serverNamed(t, name).ID))
	}
	b.ClickText("Retry")
	b.WaitForText("Install Talos on web-1", "Queued")
}
