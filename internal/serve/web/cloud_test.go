package web_test

import (
	"context"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const createPath = "/servers/create"

func (l *lab) assertOpenOrders(t *testing.T, want int) {
	t.Helper()
	if all, err := l.store.Orders(t.Context(), store.OrderFilter{Open: true}); err != nil || len(all) != want {
		t.Fatalf("%d orders are open, want %d; %v", len(all), want, err)
	}
}

func (p *parsedPage) assertFieldError(t *testing.T, id, text string) {
	t.Helper()
	if problem := p.byID(id + "-problem"); problem == nil || !strings.Contains(textOf(problem), text) {
		t.Fatalf("the field %s does not say %q:\n%s", id, text, p.text())
	}
}

func TestOneYesMakesAClusterOfNewServersAtTheSumThatWasShown(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.get(t, createPath, http.StatusOK).assertText(t, "none is connected", "Add an account")
	wizard := l.submit(t, l.get(t, "/", http.StatusOK), "/guide/account", url.Values{"provider": {client.HetznerCloud}, "token": {cloudToken}}, http.StatusOK)
	l.get(t, "/", http.StatusOK).linkWithText(t, "Create cluster")
	l.sim.Cloud.SetStock("cpx32", hetzner.SaidSoldOut, "fsn1")
	p := l.get(t, wizard.linkWithText(t, "Create Cloud servers…"), http.StatusOK)
	p.assertText(t, "4 vCPUs, 8 GB memory, 160 GB disk", "35.99", "Reported sold out in fsn1")

	p = l.submit(t, p, createPath, withoutProduction(url.Values{"name": {"shop"}, "type": nil}), http.StatusUnprocessableEntity)
	p.assertFieldError(t, "order-type", "Choose a type")
	p = l.submit(t, p, createPath, url.Values{"type": {"cx23"}, "location": {"fsn1", "ash"}}, http.StatusUnprocessableEntity)
	p.assertFieldError(t, "order-location", "not sold in")
	p = l.submit(t, p, createPath, url.Values{"type": {"cpx32"}, "location": {"fsn1"}}, http.StatusOK)
	p.assertText(t, "Order 5 servers for 179.95 EUR per month", "shop-control-plane-3", "shop-worker-2", "sold out")
	p = l.submit(t, l.get(t, p.linkWithText(t, "Back"), http.StatusOK), createPath, nil, http.StatusOK)

	l.sim.Cloud.SetPrice("cpx32", 3950)
	p = l.submit(t, p, createPath, nil, http.StatusOK)
	p.assertText(t, "the price has changed", "Order 5 servers for 200.00 EUR per month")
	l.assertOpenOrders(t, 0)

	run := l.submit(t, p, createPath, nil, http.StatusOK)
	run.assertText(t, "shop-control-plane-1", "Ordering cpx32 in fsn1")
	l.assertFirewall(t, "shop", fleet.FirewallSettings{On: true})
	l.get(t, "/clusters/shop", http.StatusOK).assertText(t, "3 open orders", "Node pool worker", "2 ordered")

	p = l.submit(t, l.get(t, createPath, http.StatusOK), createPath, oneValue("type", "cpx32"), http.StatusOK)
	l.submit(t, p, createPath, nil, http.StatusOK)
	again := l.submit(t, p, createPath, nil, http.StatusOK)
	again.assertText(t, "Nothing new was ordered")
	if again.path != run.path {
		t.Errorf("the second click leads to %s, want %s", again.path, run.path)
	}
	l.get(t, p.path, http.StatusOK).assertText(t, "This form was already submitted", "Review cost")
	l.assertOpenOrders(t, 6)
}

func TestAClusterShowsItsBalancerAndNetwork(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	l.sim.Cloud.AddLoadBalancer(cloudToken, "front", l.sim.Cloud.AddNetwork(cloudToken, "back", "eu-central"), 6443)
	fill := url.Values{"type": {"cpx32"}, "loadBalancer": {"front"}, "cloudNetwork": {"back"}}
	form := l.get(t, createPath, http.StatusOK)
	form.assertText(t, "front (")
	plain := l.submit(t, form, createPath, withoutProduction(oneValue("type", "cpx32")), http.StatusOK)
	plain.assertText(t, "The endpoint is a single point of failure")
	quote := l.submit(t, form, createPath, fill, http.StatusOK)
	quote.assertNoText(t, "single point of failure")
	l.submit(t, quote, createPath, oneValue("shareToken", "true"), http.StatusOK)
	l.get(t, "/clusters/prod", http.StatusOK).assertText(t, "Load balancer front", "not checked yet", "Private network back", "in eu-central")
}

func TestNothingIsOfferedWithoutAPrice(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	_, err := l.store.CreateAccount(t.Context(), fleet.Account{Name: "old", Provider: fleet.HetznerCloud, Token: hetzner.Token("revoked")})
	must(t, err)
	p := l.get(t, createPath, http.StatusOK)
	p.assertText(t, "Cannot load server types and prices", "Check account old")
	if p.hasForm(createPath) {
		t.Error("the page has the form")
	}
}

func TestAGroupChangesOnlyAsItsPreviewShowed(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1", "worker-1", "worker-2")
	c, worker := l.nodes.ClusterRecord(t), l.serverNamed(t, "worker-1")
	form := "/clusters/" + c.ID + "/workers"
	p := l.get(t, l.get(t, "/clusters/prod", http.StatusOK).linkWithText(t, "Create node pool…"), http.StatusOK)
	p = l.submit(t, p, form, url.Values{"type": {"cpx32"}, "count": {"101"}, "add": {worker.ID}}, http.StatusUnprocessableEntity)
	p.assertFieldError(t, "group-count", "0 to 100")
	p = l.submit(t, p, form, oneValue("count", "1"), http.StatusOK)
	p.assertText(t, "Adopt worker-1", "Run 1 worker for up to 35.99")
	l.sim.Cloud.SetPrice("cpx32", 3950)
	p = l.submit(t, p, form, nil, http.StatusOK)
	p.assertText(t, "Nothing was saved", "Run 1 worker for up to 40.00")
	cluster := l.submit(t, p, form, nil, http.StatusOK)
	cluster.assertText(t, "Node pool worker", "1 of 1", "created manually, never deleted")

	change := cluster.linkWithText(t, "Edit…")
	p = l.submit(t, l.get(t, change, http.StatusOK), form, oneValue("add", l.serverNamed(t, "worker-2").ID), http.StatusOK)
	l.submit(t, p, form, nil, http.StatusOK).assertText(t, "2 of 2")
	l.submit(t, l.get(t, change, http.StatusOK), form, oneValue("count", ""), http.StatusUnprocessableEntity).assertFieldError(t, "group-count", "required")

	l.browser = l.loginAs(t, "ann", l.binding(t, administrator, "prod")).browser
	p = l.get(t, change, http.StatusOK)
	p.assertNoText(t, "Current monthly prices")
	p = l.submit(t, p, form, oneValue("count", "1"), http.StatusOK)
	p.assertText(t, "Wipe worker-2", "Remove 1 worker")
	p = l.submit(t, p, form, oneValue("confirm", "yes"), http.StatusUnprocessableEntity)
	p.assertFieldError(t, "group-confirm", "confirmation required")
	l.submit(t, p, form, oneValue("confirm", "prod"), http.StatusOK).assertText(t, "1 of 1, 1 leaving")
}

func TestPagesFollowServersFromTheirOrderToTheirDeletion(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1", "worker-1")
	l.nodes.InstallSteps = []workflow.Step{{Name: "check the records", Do: func(ctx context.Context, run *workflow.Run) error {
		return l.store.SetState(ctx, run.Operation().ServerID, fleet.Known, fleet.Ready)
	}}}
	l.nodes.StartEngine(t, workflow.Options{})
	l.sim.Cloud.SetLimits(cloudToken, hetzner.Limits{Servers: 3})
	outsidePools := client.NewServers{Cluster: "prod", Type: "cx33", Locations: []string{"fsn1"}, Workers: 2}
	outsidePools.Agreed = managetest.OK(l.nodes.Cloud.Quote(t.Context(), outsidePools))(t).Monthly
	id := managetest.OK(l.nodes.Cloud.Create(t.Context(), "admin", outsidePools))(t).Operation.ID
	l.nodes.WantFailure(t, id, "1 of 2", "")
	run := l.get(t, "/operations/"+id, http.StatusOK)
	run.assertText(t, "1 of 2 done", "prod-worker-1", "prod-worker-2", "limit")
	orders := l.get(t, run.linkWithText(t, "View orders"), http.StatusOK)
	p := l.submit(t, l.get(t, orders.linkWithText(t, "Replace…"), http.StatusOK), createPath, oneValue("type", "cpx22"), http.StatusOK)
	p.assertText(t, "Cancel prod-worker-2", "1 server, 2 shared vCPUs", "This takes about")
	l.submit(t, orders, orders.actionEndingIn(t, "/drop"), nil, http.StatusOK).assertText(t, "No open orders")

	p = l.get(t, "/servers/prod-worker-1", http.StatusOK)
	p.assertText(t, "by the manager")
	l.get(t, p.linkWithText(t, "Remove node…"), http.StatusOK).assertText(t, "is deleted at Hetzner")
	p = l.get(t, "/servers/worker-1/destroy", http.StatusOK)
	p.assertText(t, "cannot delete it")
	p.assertNoText(t, "backups and IP addresses")

	l.sim.Cloud.SetLimits(cloudToken, hetzner.Limits{})
	l.leaveServerOver(t, "forgotten")
	must(t, l.nodes.Reconciler.SyncAll(t.Context()))
	l.nodes.WaitBooted(t, "forgotten") // until then it may be a node
	p = l.get(t, "/accounts?ask=now", http.StatusOK)
	p.assertText(t, "forgotten", "has no order for it", "5.99 EUR net")
	l.submit(t, p, p.actionEndingIn(t, "/take-over"), nil, http.StatusOK).assertText(t, "Adopted forgotten")
	p = l.get(t, l.get(t, "/accounts?ask=now", http.StatusOK).linkWithText(t, "Delete…"), http.StatusOK)
	p = l.submit(t, p, p.path, oneValue("confirm", "yes"), http.StatusUnprocessableEntity)
	run = l.submit(t, p, p.actionEndingIn(t, "/destroy"), oneValue("confirm", "forgotten"), http.StatusOK)
	l.nodes.WaitSuccess(t, path.Base(run.path))
	p = l.get(t, run.path, http.StatusOK)
	p.assertText(t, "Destroy forgotten")
	if strings.Contains(p.source, `href="/servers/`) {
		t.Error("the page links to the server that is gone")
	}
	l.get(t, run.path+"/steps", http.StatusOK)
	if slices.ContainsFunc(l.sim.Cloud.Ledger(cloudToken), func(e hetzner.LedgerEntry) bool { return e.Exists() == (e.Name == "forgotten") }) {
		t.Errorf("only forgotten should be deleted: %+v", l.sim.Cloud.Ledger(cloudToken))
	}
}

// actionEndingIn returns the address of the first form that ends in suffix.
func (p *parsedPage) actionEndingIn(t *testing.T, suffix string) string {
	t.Helper()
	for _, form := range p.byTag("form") {
		if strings.HasSuffix(attr(form, "action"), suffix) {
			return attr(form, "action")
		}
	}
	t.Fatalf("%s has no form for %s:\n%s", p.path, suffix, p.text())
	return ""
}
