package web_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func succeeded() workflow.Change {
	return workflow.Change{State: fleet.Succeeded, Finished: ptr(time.Now()), Release: true}
}

func failedWith(text string, cause fleet.Cause) workflow.Change {
	return workflow.Change{State: fleet.Failed, Step: ptr("a step"), Finished: ptr(time.Now()), Release: true, Error: &text, Cause: cause}
}

// The page of operations that were started together stays when they end, and its buttons return to it.
func TestARunOfSeveralServersKeepsItsPage(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 1, 2)
	drain := func(s fleet.Server, change workflow.Change) fleet.Operation {
		return l.addOperation(t, fleet.Operation{Kind: verb.Drain.Kind, ServerID: s.ID, ClusterID: c.ID}, change)
	}
	partial := succeeded()
	partial.Outcome = ptr("Drained, 2 pods stayed")
	first, second := drain(nodes[1], partial), drain(nodes[2], failedWith("the API does not answer", fleet.Cause{}))
	address := page.RunURL(first, second)

	p := l.get(t, address, http.StatusOK)
	p.assertText(t, "Drain prod-w-2 and prod-w-3", "1 of 2 done", "The API does not answer")
	p.assertNoText(t, "Next steps")
	if p = l.submit(t, p, "/operations/"+second.ID+"/retry", nil, http.StatusOK); p.path != address {
		t.Errorf("the retry led to %s", p.path)
	}
	p.assertText(t, "1 of 2 servers is done")

	l.updateOperation(t, second.ID, succeeded())
	must(t, l.store.UpdateFaults(t.Context(), c.ID, []fleet.Fault{{ServerID: nodes[1].ID, Node: nodes[1].Name, Check: fleet.FaultCordon, Since: time.Now()}}, nil, nil))
	p = l.get(t, address, http.StatusOK)
	p.assertText(t, "2 of 2 done", "Drained, 2 pods stayed: prod-w-2.", "Uncordon prod-w-2", "Back to prod")
	p.assertNoText(t, "Uncordon prod-w-3")
	l.get(t, "/run?op=unknown", http.StatusNotFound)
	l.get(t, "/run", http.StatusNotFound)
}

func TestLargeRunsHaveShortAddressesAndSmallPages(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	cluster := l.addWebCluster(t, 1)
	reboot := fleet.Operation{Kind: verb.Reboot.Kind, ServerID: l.serverNamed(t, "web-0").ID}
	l.addOperation(t, reboot, succeeded()) // not part of the run
	var ops []fleet.Operation
	for range 101 {
		ops = append(ops, l.addOperation(t, reboot, succeeded()))
	}
	if address := page.RunURL(ops...); len(address) > 80 {
		t.Errorf("its address has %d characters", len(address))
	}
	l.get(t, page.RunURL(ops...), http.StatusOK).assertText(t, "Reboot 101 servers", "101 of 101 done")

	id, _ := l.addRollout(t, cluster, "web-0", 1000)
	var lines []string
	for i := range 1000 {
		lines = append(lines, fmt.Sprintf("web-%d is done", i))
	}
	l.appendLog(t, id, "upgrade one after the other", lines...)
	for path, text := range map[string]string{"": "996 of 1000 nodes are done", "/steps": "700 earlier lines", "?log=web-999": "1 of 300 lines"} {
		p := l.get(t, "/operations/"+id+path, http.StatusOK)
		if p.assertText(t, text); len(p.source) > 120_000 {
			t.Errorf("%s has %d bytes", p.path, len(p.source))
		}
	}
}

func TestAChildsQuestionIsAnsweredOnThePageOfItsRollout(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	id, child := l.addRollout(t, l.addWebCluster(t, 1), "web-0", 5)
	address := "/operations/" + id
	l.get(t, address, http.StatusOK).assertText(t, "Upgrade Talos of web to v1.14.1", "1 of 5 nodes is done", "node web-0 takes no new pods", "1 operation running")

	l.updateOperation(t, child, workflow.Change{State: fleet.Asking, Question: stuckPodsQuestion(), Release: true})
	if drawer := l.fetchDrawer(t); !strings.Contains(drawer, address) || strings.Count(drawer, "<li") != 1 {
		t.Errorf("the drawer is %s", drawer)
	}
	p := l.get(t, address, http.StatusOK)
	p.assertText(t, "Needs input", "2 pods cannot leave", "shop/db-0", "kubectl -n shop edit pdb checkout", "Do not continue", "The upgrade ends here.")
	p.assertNoText(t, "give-up")
	if p = l.submit(t, p, "/operations/"+child+"/answer", oneValue("answer", "leave"), http.StatusOK); p.path != address {
		t.Errorf("the answer led to %s", p.path)
	}
	if op, err := l.store.Operation(t.Context(), child); err != nil || op.Answer != "leave" {
		t.Errorf("the answer is %q, %v", op.Answer, err)
	}

	old := stuckPodsQuestion() // as an earlier release stored it
	old.Pods, old.Choices = nil, nil
	l.updateOperation(t, child, workflow.Change{State: fleet.Asking, Question: old, Release: true})
	l.get(t, address, http.StatusOK).assertText(t, "2 pods cannot leave", "Give up")

	l.submit(t, p, address+"/leave-out", oneValue("node", "web-4"), http.StatusOK).assertText(t, "Skipped: requested by admin")
	l.submit(t, p, address+"/pause", nil, http.StatusOK).assertText(t, "admin paused it", "Resume")
}

func (l *lab) fetchDrawer(t testing.TB) string {
	t.Helper()
	r, err := l.browser.Get(l.server.URL + "/running")
	must(t, err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	must(t, err)
	return string(text)
}

func TestOnlyADiskWithDataNeedsItsSerialTyped(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	cluster := l.addWebCluster(t, 2)
	id := l.addInstall(t, "web-0", cluster, time.Now(), 5)
	q := eraseDiskQuestion()
	l.updateOperation(t, id, workflow.Change{State: fleet.Asking, Question: q, Release: true})
	l.get(t, "/operations/"+id, http.StatusOK).assertText(t, "Type the serial number")

	id = l.addInstall(t, "web-1", cluster, time.Now(), 5)
	q.Disks[0].Disk.Talos, q.Disks[0].Disk.Partitions = &fleet.ExistingTalos{}, []fleet.Partition{{Label: "EFI", FSType: "vfat"}, {Label: "META"}}
	l.updateOperation(t, id, workflow.Change{State: fleet.Asking, Question: q, Release: true})
	p := l.get(t, "/operations/"+id, http.StatusOK)
	p.assertNoText(t, "Type the serial number", "Will be deleted")
	if !strings.Contains(p.source, `name="answer" value="S64GNX0T123 S64GNX0T456"`) {
		t.Error("no button has the answer")
	}
}

func TestAKubernetesUpgradeContinuesAfterTheUpgradeOfANode(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 1, 1)
	cause := fleet.Cause{Code: fleet.CodeTalosTooOld, Remedies: []fleet.Remedy{fleet.Command("server upgrade", nodes[1].Name)}}
	kubernetes := l.addOperation(t, fleet.Operation{Kind: verb.Kubernetes.Kind, ClusterID: c.ID}, failedWith("1.37.0 is too new", cause))
	p := l.get(t, page.RunURL(kubernetes), http.StatusOK)
	blue := p.findAll(func(n *html.Node) bool { return strings.Contains(attr(n, "class"), "primary") })
	if len(blue) != 1 || trimmedText(blue[0]) != "Upgrade Talos of prod-w-2…" {
		t.Errorf("%d buttons are blue: %s", len(blue), p.text())
	}

	talos := l.addOperation(t, fleet.Operation{Kind: verb.Upgrade.Kind, ServerID: nodes[1].ID, ClusterID: c.ID}, succeeded())
	p = l.get(t, page.RunURL(talos), http.StatusOK)
	p.assertText(t, "Resume upgrade", "Roll back Talos of prod-w-2…")
	if p = l.submit(t, p, page.RunURL(kubernetes)+"/retry", nil, http.StatusOK); p.path != page.RunURL(kubernetes) {
		t.Errorf("continuing led to %s", p.path)
	}
}

func TestTwoGroupsOfStopsHaveDifferentTitles(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addWebCluster(t, 4)
	var ops []fleet.Operation
	for i, text := range []string{"no route", "no route", "no space", "no space"} {
		ops = append(ops, l.addOperation(t, fleet.Operation{Kind: verb.Install.Kind, ServerID: l.serverNamed(t, fmt.Sprintf("web-%d", i)).ID}, failedWith(text, fleet.Cause{})))
	}
	l.get(t, page.RunURL(ops...), http.StatusOK).assertText(t, "at “a step” on web-0, web-1", "at “a step” on web-2, web-3")
}
