package web_test

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/store"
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

// markDown records that control planes are off, and that their cluster has lost its quorum.
func (l *lab) markDown(t testing.TB, c fleet.Cluster, off ...fleet.Server) {
	t.Helper()
	ctx, since := t.Context(), time.Now().Add(-12*time.Minute)
	h := c.Health
	h.API = h.API.WithResult("the Kubernetes API does not answer", since)
	h.Etcd = h.Etcd.WithResult("etcd has no leader", since)
	h.Members = slices.Clone(h.Members)
	for i, m := range h.Members {
		h.Members[i].Leader = false
		h.Members[i].Running = !slices.ContainsFunc(off, func(v fleet.Server) bool { return v.Name == m.Name })
	}
	l.markOff(t, c, off...)
	must(t, l.store.SetClusterHealth(ctx, c.ID, h))
}

// markOff records that nodes are switched off.
func (l *lab) markOff(t testing.TB, c fleet.Cluster, off ...fleet.Server) {
	t.Helper()
	var faults []fleet.Fault
	for _, v := range off {
		must(t, l.store.SetProviderStatus(t.Context(), v.ID, v.Name, "ready", fleet.PowerOff, false, time.Now()))
		must(t, l.store.SetStateWithReason(t.Context(), v.ID, fleet.Ready, fleet.Unhealthy, "it is switched off"))
		faults = append(faults, fleet.Fault{
			ServerID: v.ID, Node: v.Name, Check: fleet.FaultTalos, Reason: "it is switched off", Urgent: true, Since: time.Now().Add(-12 * time.Minute),
		})
	}
	must(t, l.store.UpdateFaults(t.Context(), c.ID, faults, nil, nil))
}

func TestTheFirstPageShowsALineForEachCluster(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	l.addRunningCluster(t, robot, "edge", 1, 2)
	large, nodes := l.addRunningCluster(t, robot, "prod", 3, 10)
	p := l.get(t, "/", http.StatusOK)
	p.assertText(t, "All clusters are healthy", "2 clusters, 16 servers.", "edge Healthy for", "13 Ready API reachable, etcd 3 of 3")
	p.assertText(t, "unknown unknown unknown unknown Talos v1.14.1") // usage and cost
	var squares []string
	for _, a := range p.byTag("a") {
		if strings.HasPrefix(attr(a, "class"), "square") {
			squares = append(squares, attr(a, "title"))
		}
	}
	if want := []string{"edge-cp-1: Ready", "edge-w-2: Ready", "edge-w-3: Ready"}; !slices.Equal(squares, want) {
		t.Errorf("the squares are %q, want %q", squares, want)
	}

	l.markOff(t, large, nodes[5], nodes[6])
	p = l.get(t, "/", http.StatusOK)
	p.assertText(t, "prod needs attention", "1 of 2 clusters is healthy.", "prod Degraded for", "11 Ready")
	if first := textOf(p.byClass("vital")[0]); !strings.HasPrefix(first, "prod") {
		t.Errorf("the first line is %q, want the cluster that needs a person", first)
	}
	l.get(t, "/servers?state=not-ready", http.StatusOK).assertText(t, "prod-w-6", "prod-w-7", "1–2 of 2")
}

func TestALargeFleetShowsHealthyClustersByNameAndFoldsCauses(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	for i := range 13 {
		c, nodes := l.addRunningCluster(t, robot, fmt.Sprintf("c%d", i), 1, 1)
		if i < 7 {
			l.markOff(t, c, nodes[1])
		}
	}
	p := l.get(t, "/", http.StatusOK)
	p.assertText(t, "7 of 13 clusters need attention", "Healthy c7 Monthly cost unknown c8", "c12")
	if lines := len(p.byClass("vital")); lines != 7 {
		t.Errorf("%d clusters have a line, want 7", lines)
	}
	if folded := textOf(p.byID("more-causes")); !strings.HasPrefix(folded, "2 more") {
		t.Errorf("the fold is %q", folded)
	}
	l.saveOverviewPictures(t, "many")
}

func TestTheFirstPageShowsWhatPreventsInstalls(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	l.storeServers(t, robot, manyServers(6)...)
	cluster := l.createProdCluster(t)
	for _, name := range []string{"box-1", "box-2", "box-3"} {
		must(t, l.store.SetFacts(t.Context(), l.serverNamed(t, name).ID, sampleFacts(1)))
	}
	_, err := l.store.Assign(t.Context(), l.serverNamed(t, "box-4").ID, fleet.Assignment{ClusterID: cluster.ID, Role: fleet.Worker, Draft: true})
	must(t, err)

	p := l.get(t, "/", http.StatusOK)
	p.assertText(t, "2 problems need attention", "3 servers have no unique UUID.", "The assignment of box-4 is a draft.")
	buttons := p.byClass("cause-do")
	l.get(t, attr(buttons[0].FirstChild, "href"), http.StatusOK).assertText(t, "box-1", "1–3 of 3")
	l.get(t, attr(buttons[1].FirstChild, "href"), http.StatusOK).assertText(t, "box-4")
}

// The page does not wait for the machine configs of a large fleet. Its stream brings the result.
func TestTheFirstPageShowsConfigsThatCannotBeMade(t *testing.T) {
	t.Parallel()
	l, ctx := newLab(t), t.Context()
	robot, _ := l.addAccounts(t)
	_, nodes := l.addRunningCluster(t, robot, "prod", 1, 50)
	patch := fleet.Contents{Patches: []fleet.Patch{{Name: "name", Text: "machine: {network: {hostname: db-3}}"}}}
	must(t, l.store.Edit(ctx, "save as an earlier release", nil, func(e *store.Edit) error {
		_, err := e.SaveLayer(ctx, store.LayerEdit{Scope: fleet.ScopeServer, OwnerID: nodes[1].ID, Contents: patch, Verb: store.VerbSave})
		return err
	}))

	const sentence = "Cannot render the machine config for prod-w-2"
	p := l.get(t, "/", http.StatusOK)
	p.assertText(t, "The machine configs have not been checked")
	p.assertNoText(t, sentence)
	waitForEvent(t, l.openStream(t, p), "patch", sentence)
	l.get(t, "/", http.StatusOK).assertText(t, "1 problem needs attention", `patch "name": line 1`)
}

func TestOneButtonRetriesInstallsThatStoppedForOneReason(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addInstallingFleet(t, 20)
	p := l.get(t, "/", http.StatusOK)
	p.assertText(t, "Retry all 5")
	l.submit(t, p, "/operations/retry", nil, http.StatusOK)
	failed, err := l.store.Operations(t.Context(), store.OperationFilter{States: []fleet.OperationState{fleet.Failed}})
	if err != nil || len(failed) != 1 {
		t.Errorf("%d installs are still stopped, want only the one with another reason; %v", len(failed), err)
	}
}

// While restarts are used up, the page says when they are back, and gives no other estimate.
func TestAUsedUpBudgetReplacesTheEstimate(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addInstallingFleet(t, 20)
	if running := textOf(l.get(t, "/", http.StatusOK).byID("overview-active")); !strings.Contains(running, " left") {
		t.Errorf("no estimate in %q", running)
	}

	account, err := l.store.Account(t.Context(), "robot-2")
	must(t, err)
	budgets, err := l.app.Manager.Budgets(t.Context(), account.ID)
	must(t, err)
	b := budgets[slices.IndexFunc(budgets, func(b manage.Budget) bool { return b.Description == "Restarts" })]
	for range b.Limit.Calls {
		_, err := l.store.TakeCall(t.Context(), account.ID, b.Group, b.Limit.Calls, b.Limit.Window, b.Limit.Refill, l.app.Manager.Now())
		must(t, err)
	}
	p := l.get(t, "/", http.StatusOK)
	p.assertText(t, "Restarts: all 50 used, resets in", "20 installs")
	if running := textOf(p.byID("overview-active")); strings.Contains(running, " left") {
		t.Errorf("an estimate in %q", running)
	}
	l.saveOverviewPictures(t, "installs")
}

func (l *lab) saveOverviewPictures(t *testing.T, name string) {
	t.Helper()
	if os.Getenv("SHOTS") != "" {
		saveScreenshots(l.openTab(t, webtest.Options{Phone: true}, "/"), "overview-"+name)
	}
}
