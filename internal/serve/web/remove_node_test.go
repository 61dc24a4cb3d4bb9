package web_test

import (
	"net/http"
	"net/url"
	"path"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// markOrdered records an order for a server, and returns the address of the page that removes it.
func (l *lab) markOrdered(t *testing.T, name string) string {
	t.Helper()
	v := l.serverNamed(t, name)
	order := fleet.Order{
		ID: fleet.NewID(), ClusterID: v.Assignment.ClusterID, AccountID: v.AccountID, State: fleet.OrderJoined,
		Name: name, ProviderID: v.ProviderID, ServerID: v.ID,
	}
	must(t, l.store.Edit(t.Context(), "order", nil, func(e *store.Edit) error {
		_, err := e.CreateOrder(t.Context(), order)
		return err
	}))
	return "/servers/" + v.ID + "/remove-node"
}

func TestRemovingANodeNeedsAChoiceAndItsName(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1", "worker-1", "worker-2", "worker-3")
	remove := l.markOrdered(t, "worker-1")
	l.get(t, "/servers", http.StatusOK).linkWithText(t, "Remove node…")
	p := l.get(t, "/servers/worker-1", http.StatusOK)
	p.assertNoText(t, "Destroy…", "Wipe and detach", "Detach from cluster", "Delete server…")
	p = l.get(t, p.linkWithText(t, "Remove node…"), http.StatusOK)
	p.assertText(t, "Delete the server", "It is billed until")
	l.get(t, p.linkWithText(t, "Detach only…"), http.StatusOK).assertText(t, "Only its record changes")

	l.submit(t, p, remove, oneValue("confirm", "worker-1"), http.StatusUnprocessableEntity).assertText(t, "Choose what")
	l.submit(t, p, remove, oneValue("then", "delete"), http.StatusUnprocessableEntity).
		assertFieldError(t, "remove-node-confirm", "confirmation required")
	p = l.get(t, "/servers/worker-1/leave?ask=now", http.StatusOK)
	p.assertText(t, "Remove worker-1 and keep its server", "Prechecks")
	l.submit(t, p, remove, url.Values{"then": {"delete"}, "confirm": {"worker-1"}}, http.StatusOK)
	if options := l.startedOptions(t, verb.Destroy); options == nil || options["yes"] == true {
		t.Errorf("the page showed the other choice, so the deletion must prompt; got %v", options)
	}

	p = l.get(t, "/servers/worker-2/destroy", http.StatusOK)
	p.assertText(t, "cannot delete it", "Choose what")
	p.assertNoText(t, "Delete the server")
	l.get(t, "/servers/control-plane-1/remove-node?ask=now", http.StatusOK).assertText(t, "is the last control plane")

	manual := l.serverNamed(t, "worker-2")
	must(t, l.store.SetState(t.Context(), manual.ID, manual.State, fleet.Known))
	p = l.get(t, "/servers/worker-2/destroy", http.StatusOK)
	p.assertText(t, "cannot delete it")
	p.assertNoText(t, "is deleted at Hetzner")

	rejected := l.postNoRedirect(t, "/servers/worker-3/leave", url.Values{"form": {"leave"}, "confirm": {"wrong"}})
	l.get(t, rejected.Header.Get("Location"), http.StatusUnprocessableEntity).assertText(t, "confirmation required")
	l.postNoRedirect(t, "/servers/worker-3/leave", oneValue("confirm", "worker-3"))
	if l.startedOptions(t, verb.Leave) == nil {
		t.Error("the released route started nothing")
	}
}

func TestAKeptServerIsShownAsStillBilled(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1", "worker-1")
	remove := l.markOrdered(t, "worker-1")
	l.get(t, "/", http.StatusOK).assertNoText(t, "still billed")
	p := l.get(t, remove+"?then=keep&ask=now", http.StatusOK)
	run := l.submit(t, p, remove, oneValue("confirm", "worker-1"), http.StatusOK)
	if options := l.startedOptions(t, verb.Leave); options["yes"] != true {
		t.Fatalf("the page showed this removal, so it must not prompt; got %v", options)
	}
	v := l.serverNamed(t, "worker-1")
	must(t, l.store.SetState(t.Context(), v.ID, v.State, fleet.Known))
	_, err := l.store.Assign(t.Context(), v.ID, fleet.Assignment{})
	must(t, err)
	done := workflow.Change{State: fleet.Succeeded, Finished: new(time.Now()), Release: true}
	l.updateOperation(t, path.Base(run.path), done)

	l.nodes.Manager.RefreshBills(t.Context())
	run = l.get(t, run.path, http.StatusOK)
	run.assertText(t, "worker-1 is still billed", "EUR per month")
	l.get(t, run.linkWithText(t, "Delete server…"), http.StatusOK).assertText(t, "Delete server worker-1")
	l.get(t, "/", http.StatusOK).assertText(t, "worker-1 is unassigned and still billed")
}

func TestAPoolIsScaledDownOrDeletedWithItsServers(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1", "worker-1")
	form := "/clusters/" + l.nodes.ClusterRecord(t).ID + "/workers"
	fill := url.Values{"type": {"cpx32"}, "count": {"1"}, "add": {l.serverNamed(t, "worker-1").ID}}
	l.submit(t, l.submit(t, l.get(t, form, http.StatusOK), form, fill, http.StatusOK), form, nil, http.StatusOK)

	p := l.get(t, "/servers/worker-1/remove-node?ask=now", http.StatusOK)
	p.assertText(t, "buys a replacement")
	p.assertNoText(t, "pool scale")
	p = l.get(t, p.linkWithText(t, "Scale down instead…"), http.StatusOK)
	l.submit(t, p, form, nil, http.StatusOK).assertText(t, "Remove 1 worker")

	l.get(t, l.markOrdered(t, "worker-1")+"?then=keep", http.StatusOK).assertText(t, "once this server is deleted")

	p = l.submit(t, l.get(t, form, http.StatusOK), form, oneValue("delete", "true"), http.StatusOK)
	p.assertText(t, "Delete pool and servers", "worker-1")
	p = l.submit(t, p, form, nil, http.StatusUnprocessableEntity)
	l.submit(t, p, form, oneValue("confirm", "prod"), http.StatusOK)
	pools, err := l.store.WorkerGroups(t.Context(), l.nodes.ClusterRecord(t).ID)
	if err != nil || len(pools) != 1 || !pools[0].Deleting {
		t.Errorf("got %+v, %v", pools, err)
	}
}

func TestDeletingAClusterWithServersLeadsOn(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populateRunning(t)
	p := l.get(t, "/clusters/prod/delete", http.StatusOK)
	l.get(t, p.linkWithText(t, "Destroy all servers…"), http.StatusOK).assertText(t, "The cluster's secrets")
}

func TestThePrechecksOfARemovalMentionItsApproval(t *testing.T) {
	t.Parallel()
	l, ctx := newLabWithNodes(t, "control-plane-1", "worker-1"), t.Context()
	id := l.nodes.ClusterRecord(t).ID
	must(t, l.store.Edit(ctx, "", nil, func(e *store.Edit) error { return e.RequireApproval(ctx, id, true) }))
	l.nodes.Machine(t, "worker-1").CutPower()
	l.get(t, "/servers/worker-1/remove-node?lost=true&ask=now", http.StatusOK).assertText(t, "Prechecks: approval required")
}
