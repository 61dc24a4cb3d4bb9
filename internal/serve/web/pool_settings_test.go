package web_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

func TestThePoolFormChangesSettingsAndControlsARoll(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1")
	form := "/clusters/" + l.nodes.ClusterRecord(t).ID + "/workers"
	values := url.Values{"type": {"cpx32"}, "count": {"1"}, "labels": {"tier=db"}, "taints": {"db:Never"}}
	p := l.submit(t, l.get(t, form, http.StatusOK), form, values, http.StatusUnprocessableEntity)
	p.assertFieldError(t, "group-taints", "unknown effect")
	p = l.submit(t, p, form, oneValue("taints", "db:NoSchedule"), http.StatusOK)
	l.submit(t, p, form, nil, http.StatusOK).assertText(t, "tier=db", "db:NoSchedule")

	p = l.submit(t, l.get(t, form, http.StatusOK), form, oneValue("roll", "true"), http.StatusOK)
	p.assertText(t, "Replace 1 worker, and pay up to 71.98 EUR")
	p = l.submit(t, p, form, oneValue("confirm", "yes"), http.StatusUnprocessableEntity)
	l.submit(t, p, form, oneValue("confirm", "prod"), http.StatusOK).assertText(t, "0 of 1 replaced", "tier=db")

	p = l.submit(t, l.get(t, form, http.StatusOK), form, oneValue("cancelRoll", "true"), http.StatusOK)
	l.submit(t, p, form, nil, http.StatusOK).assertNoText(t, "0 of 1 replaced")
}

func TestThePoolFormLimitsTheWorkersThatItOffers(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	_, cloud := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, cloud, "prod", 1, 110)
	l.seedPool(t, c, "web", nodes[1:6]...)

	p := l.get(t, "/clusters/prod/workers?new=true", http.StatusOK)
	p.assertText(t, "prod-w-106", "These are the first 100")
	if n := strings.Count(p.source, `name="add"`); n != 100 {
		t.Errorf("the form offers %d workers, want 100", n)
	}
}

func TestEditingLabelsBuysNoSuccessorForADetachedMember(t *testing.T) {
	t.Parallel()
	l, ctx := newLabWithNodes(t, "control-plane-1", "worker-1"), t.Context()
	l.markOrdered(t, "worker-1")
	orders, err := l.store.Orders(ctx, store.OrderFilter{})
	must(t, err)
	kept := orders[0]
	pool := fleet.WorkerGroup{ID: fleet.NewID(), ClusterID: kept.ClusterID, AccountID: kept.AccountID, Name: "worker"}
	pool.GroupSpec = fleet.GroupSpec{Type: "cpx32", Locations: []string{"fsn1"}, Count: 1}
	pool.Detached = []fleet.DetachedMember{{OrderID: kept.ID}}
	pool.Hold = fleet.GroupHold{Reason: "worker-1 left the pool", NeedsPerson: true}
	must(t, l.store.Edit(ctx, "store a pool", nil, func(e *store.Edit) error { return e.CreateWorkerGroup(ctx, pool) }))

	form := "/clusters/" + pool.ClusterID + "/workers"
	p := l.get(t, form, http.StatusOK)
	l.submit(t, p, form, nil, http.StatusOK).assertText(t, "Create prod-worker-1")
	l.submit(t, p, form, oneValue("labels", "tier=db"), http.StatusOK).assertNoText(t, "Create prod-worker")
}
