package web_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// seedCloudPages gives prod a group that is held and some orders, leaves something over, and returns the URLs of these pages.
func (l *lab) seedCloudPages(t testing.TB) []string {
	t.Helper()
	ctx := t.Context()
	c, err := l.store.Cluster(ctx, "prod")
	must(t, err)
	account, err := l.store.Account(ctx, "cloud")
	must(t, err)
	g := fleet.WorkerGroup{
		ID: fleet.NewID(), ClusterID: c.ID, AccountID: account.ID, Name: "a-group-with-a-long-name",
		GroupSpec: fleet.GroupSpec{Type: "ccx13", Locations: []string{"nbg1", "fsn1"}, Count: 5, ReplaceAfter: time.Hour},
		GroupProgress: fleet.GroupProgress{Hold: fleet.GroupHold{
			Reason: "limit reached", RetryAt: time.Now().Add(time.Hour),
			Hint: fleet.Advicef("ask Hetzner for a higher limit, or keep fewer: %s", fleet.Command("cluster workers", "prod", "--group", "a-group-with-a-long-name", "--count", "3")),
		}},
	}
	must(t, l.store.Edit(ctx, "store a group", nil, func(e *store.Edit) error {
		must(t, e.CreateWorkerGroup(ctx, g))
		for i, o := range []fleet.Order{
			{GroupID: g.ID, State: fleet.OrderCreated},
			{GroupID: g.ID, State: fleet.OrderWanted, OrderProgress: fleet.OrderProgress{Problem: "the project has reached its limit of servers", RetryAt: g.Hold.RetryAt}},
			{State: fleet.OrderSent},
		} {
			o.ClusterID, o.AccountID, o.Actor, o.Name = c.ID, account.ID, "admin", fmt.Sprintf("prod-%s-%d", g.Name, i+1)
			o.OrderSpec = fleet.OrderSpec{Role: fleet.Worker, Type: g.Type, Locations: g.Locations}
			_, err := e.CreateOrder(ctx, o)
			must(t, err)
		}
		return nil
	}))
	l.leaveServerOver(t, "prod-worker-77")
	return []string{
		"/servers/create", "/servers/create?new=true", "/orders", "/clusters/prod/workers?group=" + g.Name, "/accounts?ask=now",
		fmt.Sprintf("/accounts/%s/leftovers/%d/delete?kind=volume", account.ID, l.leaveVolumeOver(t, "pvc-left")),
	}
}

// leaveVolumeOver creates a detached volume with the labels of a deleted cluster, and returns its ID.
func (l *lab) leaveVolumeOver(t testing.TB, name string) int64 {
	t.Helper()
	manager, err := l.store.ManagerID(t.Context())
	must(t, err)
	var created schema.VolumeCreateResponse
	request := schema.VolumeCreateRequest{
		Name: name, Size: 10, Location: &schema.IDOrName{Name: "fsn1"}, Labels: new(provider.ClusterLabels(manager, fleet.NewID())),
	}
	must(t, l.sim.Cloud.Call(cloudToken, "POST", "/volumes", request, &created))
	return created.Volume.ID
}

// leaveServerOver creates a server with the manager's labels and no order, as a restored database finds it.
func (l *lab) leaveServerOver(t testing.TB, name string) {
	t.Helper()
	manager, err := l.store.ManagerID(t.Context())
	must(t, err)
	l.sim.Cloud.OrderServer(cloudToken, name, map[string]string{provider.ManagerLabel: manager, provider.OrderLabel: fleet.NewID()})
}
