package web_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/web/webtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// addRunningCluster records a running cluster as the reconcile loops would.
func (l *lab) addRunningCluster(t testing.TB, account fleet.Account, name string, controlPlanes, workers int) (fleet.Cluster, []fleet.Server) {
	t.Helper()
	ctx := t.Context()
	c, err := l.app.Manager.CreateCluster(ctx, "admin", client.NewCluster{Name: name, Endpoint: "https://" + name + ".example.com:6443"})
	must(t, err)
	must(t, l.store.MarkBootstrapped(ctx, c.ID, time.Now()))
	known, err := l.store.ServerBriefs(ctx)
	must(t, err)
	var all []fleet.Server
	for _, v := range known { // otherwise the sync would mark them missing
		all = append(all, fleet.Server{ProviderID: v.Name, Name: v.Name, Location: v.Location})
	}

	first := len(all)
	for i := range controlPlanes + workers {
		role := "w"
		if i < controlPlanes {
			role = "cp"
		}
		id := fmt.Sprintf("%s-%s-%d", name, role, i+1)
		all = append(all, fleet.Server{ProviderID: id, Name: id, Product: "AX41-NVMe", Location: []string{"FSN1-DC8", "HEL1-DC2"}[i%2], Architecture: fleet.AMD64, Power: fleet.PowerOn, IPv4: fmt.Sprintf("10.%d.%d.%d", first%250, i/250, i%250+1)})
	}

	l.storeServers(t, account, all...)
	h := fleet.ClusterHealth{API: fleet.HealthStatus{OK: true, Since: time.Now()}, Endpoint: fleet.HealthStatus{OK: true, Since: time.Now()}, Etcd: fleet.HealthStatus{OK: true, Since: time.Now()}}
	nodes := make([]fleet.Server, 0, controlPlanes+workers)
	for i, v := range all[first:] {
		s := l.serverNamed(t, v.Name)
		role := fleet.Worker
		if i < controlPlanes {
			role = fleet.ControlPlane
			h.Members = append(h.Members, fleet.EtcdMember{ID: uint64(i + 1), Name: v.Name, Running: true, Leader: i == 1 || controlPlanes == 1})
		}
		_, err := l.store.Assign(ctx, s.ID, fleet.Assignment{ClusterID: c.ID, Role: role})
		must(t, err)
		must(t, l.store.SetState(ctx, s.ID, fleet.Known, fleet.Ready))
		nodes = append(nodes, l.serverNamed(t, v.Name))
	}

	must(t, l.store.SetClusterHealth(ctx, c.ID, h))
	c.Health = h
	return c, nodes
}

func (l *lab) markNotReady(t testing.TB, nodes ...fleet.Server) {
	t.Helper()
	for _, s := range nodes {
		must(t, l.store.SetStateWithReason(t.Context(), s.ID, fleet.Ready, fleet.Unhealthy, "kubelet stopped posting node status"))
	}
}

// The overview shows cluster health first, then what needs attention, with equal problems merged, then recent changes.
func TestTheFirstPageSaysWhetherTheClustersLive(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	l.addRunningCluster(t, robot, "prod", 3, 4)
	l.addRunningCluster(t, robot, "edge", 1, 2)
	dead, nodes := l.addRunningCluster(t, robot, "stage", 3, 4)
	p := l.get(t, "/", http.StatusOK)
	for _, want := range []string{"prod Talos v1.14.1 Healthy for", "Answers 3 of 3 run prod-cp-2 leads 3 of 3 ready 4 of 4 ready", "edge Talos v1.14.1 Healthy"} {
		if !strings.Contains(p.text(), want) {
			t.Errorf("healthy clusters do not say %q:\n%s", want, p.text())
		}
	}
	p.assertText(t, "Nothing: no questions, no failures")

	l.markNotReady(t, nodes...)
	since := time.Now()
	h := dead.Health
	h.API = h.API.WithResult("the Kubernetes API does not answer", since)
	h.Etcd = h.Etcd.WithResult("no control plane says how it does", since)
	for i := range h.Members {
		h.Members[i].Running, h.Members[i].Leader = false, false
	}
	must(t, l.store.SetClusterHealth(t.Context(), dead.ID, h))
	_, err := l.store.AddEvent(t.Context(), fleet.Event{Actor: "admin", Verb: "cluster.update", Subject: "cluster", TargetID: dead.ID, Text: "changed the schematic of stage"})
	must(t, err)
	p = l.get(t, "/", http.StatusOK)
	for _, want := range []string{
		"stage Talos v1.14.1 No quorum for", "0 of 3 members of etcd run, 2 are needed", "No answer for",
		"7 nodes of stage", "Kubelet stopped posting node status: stage-cp-1, stage-cp-2 and 5 more", "Ask the nodes",
		"admin changed the schematic of stage",
	} {
		if !strings.Contains(p.text(), want) {
			t.Errorf("a dead cluster does not say %q:\n%s", want, p.text())
		}
	}
	if n := strings.Count(p.text(), "Kubelet stopped"); n != 1 {
		t.Errorf("one trouble of seven nodes is told %d times", n)
	}
	for path, want := range map[string]string{
		"/clusters/stage": "No quorum", "/clusters": "No quorum", "/servers?state=not-ready": "stage-w-7", "/servers?state=unhealthy": "stage-w-7", "/servers/stage-w-7": "Not Ready for",
	} {
		l.get(t, path, http.StatusOK).assertText(t, want)
	}
	l.get(t, "/servers?state=not-ready", http.StatusOK).assertNoText(t, "prod-w-5")
	if dir := screenshotDir(); dir != "" {
		for name, o := range map[string]webtest.Options{"light": {}, "phone": {Phone: true, Dark: true}} {
			b := l.openTab(t, o, "/")
			b.FullScreenshot(dir + "/trouble-" + name + ".webp")
			b.Navigate("/clusters/stage")
			b.FullScreenshot(dir + "/dead-cluster-" + name + ".webp")
			b.Navigate("/clusters/prod")
			b.FullScreenshot(dir + "/healthy-cluster-" + name + ".webp")
		}
	}
}

// The overview shows the problem behind an alert, even if all nodes are Ready.
func TestTheOverviewShowsClusterProblems(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 3, 4)
	trouble := func(node int, check, why string, urgent bool) fleet.Fault {
		return fleet.Fault{ServerID: nodes[node].ID, Node: nodes[node].Name, Check: check, Reason: why, Urgent: urgent, Since: time.Now()}
	}
	must(t, l.store.UpdateFaults(t.Context(), c.ID, []fleet.Fault{trouble(4, "disk /var", "/var is 86 % full", false)}, nil, nil))
	l.get(t, "/", http.StatusOK).assertText(t, "prod Talos v1.14.1 Healthy", "Trouble", "Node prod-w-5: /var is 86 % full")
	l.get(t, "/clusters/prod", http.StatusOK).assertNoText(t, "What is wrong")

	must(t, l.store.UpdateFaults(t.Context(), c.ID, []fleet.Fault{trouble(3, "service kubelet", "service kubelet: Failed", true)}, nil, nil))
	p := l.get(t, "/", http.StatusOK)
	p.assertText(t, "prod Talos v1.14.1 Degraded", "Urgent", "Node prod-w-4: service kubelet: Failed, and 1 more")
	p.assertNoText(t, "Nothing: no questions, no failures", "Healthy")
	if !slices.ContainsFunc(p.byTag("a"), func(a *html.Node) bool { return attr(a, "href") == "/clusters/"+c.ID+"/health" }) {
		t.Error("nothing leads to the page that says more")
	}
	l.get(t, "/clusters/prod", http.StatusOK).assertText(t, "What is wrong")
	l.addOperation(t, fleet.Operation{Kind: "server.install", ServerID: nodes[6].ID, ClusterID: c.ID}, workflow.Change{State: fleet.Failed})
	l.get(t, "/clusters/prod", http.StatusOK).assertText(t, "Install stopped", "What is wrong")
	if dir := screenshotDir(); dir != "" {
		for name, o := range map[string]webtest.Options{"light": {}, "dark": {Dark: true}, "phone": {Phone: true}} {
			l.openTab(t, o, "/").FullScreenshot(dir + "/needs-" + name + ".webp")
		}
	}

	l.markNotReady(t, nodes[3])
	must(t, l.store.UpdateFaults(t.Context(), c.ID, []fleet.Fault{trouble(3, fleet.FaultNode, "Kubernetes says it is not Ready", true)}, nil, nil))
	l.get(t, "/", http.StatusOK).assertNoText(t, "Kubernetes says it is not Ready") // shown in its own row
}

// The number of Ready nodes over the last day appears as a chart and as text.
func TestAClusterShowsHowManyNodesWereReadyLately(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 1, 3)
	l.get(t, "/clusters/prod", http.StatusOK).assertNoText(t, "last 24 hours")
	for _, e := range []struct {
		verb string
		node int
	}{{"server.unhealthy", 2}, {"server.unhealthy", 3}, {"server.ready", 2}, {"server.ready", 3}} {
		_, err := l.store.AddEvent(t.Context(), fleet.Event{Actor: "talos-manager", Verb: e.verb, Subject: "server", TargetID: nodes[e.node].ID, Text: nodes[e.node].Name})
		must(t, err)
	}
	p := l.get(t, "/clusters/"+c.ID, http.StatusOK)
	p.assertText(t, "Ready, last 24 hours Fewest: 2 of 4, just now")
	lines := p.byTag("polyline")
	if len(lines) != 1 || !strings.HasPrefix(attr(lines[0], "points"), "240.0,2.0 ") || !strings.HasSuffix(attr(lines[0], "points"), " 0.0,2.0") || !strings.Contains(attr(lines[0], "points"), ",16.0 ") {
		t.Errorf("the line: %v", lines)
	}
}

// The tiles' numbers add up, and each tile links to exactly its servers.
func TestTheOverviewTilesAddUp(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	p := l.get(t, "/", http.StatusOK)
	sum, all := 0, 0
	for _, a := range p.byTag("a") {
		if !strings.Contains(attr(a, "class"), "count") {
			continue
		}
		var n int
		if _, err := fmt.Sscan(textOf(a), &n); err != nil {
			t.Fatal(err)
		}
		href := attr(a, "href")
		rows := 0
		for _, tr := range l.get(t, href, http.StatusOK).byTag("tr") {
			if strings.HasPrefix(attr(tr, "id"), "server-") {
				rows++
			}
		}
		if rows != n {
			t.Errorf("%q leads to %d servers at %s", textOf(a), rows, href)
		}
		if href == "/servers" {
			all = n
		} else {
			sum += n
		}
	}

	if all == 0 || sum != all {
		t.Errorf("the tiles add up to %d of %d servers", sum, all)
	}
}
