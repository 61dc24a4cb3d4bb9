package web_test

import (
	"fmt"
	"math"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// addBusyNode stores a node with 110 pods, of which one crashes, and a history with gaps and a reboot.
func (l *lab) addBusyNode(t testing.TB) fleet.Server {
	t.Helper()
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 1, 1)
	node, now := nodes[1], time.Now()
	l.store.SetSampleInterval(time.Minute) // at the pace of the lab, a sample is stale after 30 seconds
	for _, step := range []time.Duration{6 * time.Hour, 15 * time.Minute, time.Minute} {
		for i := range 50 {
			share := 0.4 + math.Sin(float64(i)/4)/5
			of := func(all float64) client.ResourceUsage {
				return client.ResourceUsage{Used: new(share * all), Requested: new(0.7 * all), Capacity: &all}
			}
			s := usage.Sample{Usage: client.Usage{
				CPU: of(16), Memory: of(64 << 30), Disk: of(512e9), Received: new(share * 9e6), Sent: new(share * 2e6),
			}}
			at := now.Add(time.Duration(i-49) * step)
			if i == 25 {
				s.Booted = at
			}
			if i < 20 || i >= 25 {
				must(t, l.store.SaveUsage(t.Context(), c.ID, at, map[string]usage.Sample{node.ID: s}))
			}
		}
	}

	pods := make([]fleet.Pod, 110)
	for i := range pods {
		pods[i] = fleet.Pod{Namespace: "shop", Name: fmt.Sprint("checkout-7c9d8b6f54-", i), Status: "Running", CreatedAt: now}
	}
	pods[0].Failing, pods[0].Status, pods[0].Reason = true, "CrashLoopBackOff", "container app exited with code 137"
	must(t, l.store.SavePodList(t.Context(), fleet.PodList{
		ClusterID: c.ID, ListedAt: now, ExpiresAt: now.Add(time.Hour), Nodes: map[string]fleet.NodePods{node.ID: {Pods: pods}},
	}))
	return node
}

func TestTheNodePageMarksTheEventsOfItsRange(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	node := l.addBusyNode(t)
	finish := func(op fleet.Operation, state fleet.OperationState, age time.Duration) string {
		op.ClusterID = node.Assignment.ClusterID
		return l.addOperation(t, op, workflow.Change{State: state, Finished: new(time.Now().Add(-age))}).ID
	}
	parent := finish(fleet.Operation{Kind: "cluster.kubernetes"}, fleet.Succeeded, 48*time.Hour)
	finish(fleet.Operation{Kind: "server.apply", ServerID: node.ID, ParentID: parent}, fleet.Succeeded, 48*time.Hour)
	finish(fleet.Operation{Kind: "server.upgrade", ServerID: node.ID}, fleet.Failed, 2*time.Hour)
	finish(fleet.Operation{Kind: "server.apply", ServerID: node.ID}, fleet.Succeeded, time.Minute)

	marks := []string{"Config apply", "Reboot", "Talos upgrade (failed)", "Kubernetes upgrade"}
	for span, count := range map[string]int{"1h": 2, "nonsense": 2, "24h": 3, "30d": 4} {
		p := l.get(t, "/servers/"+node.ID+"?range="+span, http.StatusOK)
		for i, mark := range marks {
			if shown := strings.Contains(textOf(p.byID("usage")), mark); shown != (i < count) {
				t.Errorf("range %s shows %q: %t", span, mark, shown)
			}
		}
		if stream := attr(p.byID("stream"), "data-live"); count > 2 && !strings.Contains(stream, "range="+span) {
			t.Errorf("the stream %s lacks the range %s", stream, span)
		}
		if len(p.source) > 80_000 {
			t.Errorf("range %s has %d bytes", span, len(p.source))
		}
	}
}

func TestTheNodePageShowsFailingPodsAndFoldsTheRest(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	node := l.addBusyNode(t)
	reboot := fleet.Operation{Kind: "server.reboot", ServerID: node.ID}
	l.addOperation(t, reboot, workflow.Change{State: fleet.Succeeded, Finished: new(time.Now())})
	b := l.openTab(t, webtest.Options{Phone: true, Dark: true}, "/")
	for _, span := range []string{"1h", "24h", "30d"} {
		b.Navigate("/servers/" + node.ID + "?range=" + span)
		saveScreenshots(b, "node-110-pods-"+span)
	}
	b.WaitForText("of 16 cores", "110 pods, listed", "CrashLoopBackOff", "exited with code 137", "Monthly cost")
	b.WaitUntil("all is folded", `!document.querySelector("main details[open]")`)
	b.ClickText("100 more pods")
	b.WaitForText("checkout-7c9d8b6f54-109")
	assertFitsScreen(b, t, true)
	b.CheckAccessibility()

	l.addOperation(t, reboot, workflow.Change{State: fleet.Running})
	b.WaitUntil("the new operation is unfolded", `document.querySelector("#server-latest details").open`)
}

func TestAnOldLogSearchOfANodeLeadsToItsStoredLogs(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	p := l.get(t, "/servers/server-1/logs?level=warn", http.StatusOK)
	if got := defaultFormValues(p.form(t, "/logs")); got.Get("node") != l.serverNamed(t, "server-1").ID || got.Get("level") != "warn" {
		t.Errorf("the filter is %v", got)
	}
}
