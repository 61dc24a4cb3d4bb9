package api_test

import (
	"slices"
	"sync"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/store/seal"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestReplicasHonourOneIdempotencyKey(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	ctx, l := t.Context(), newLab(t)
	settings := l.app.Settings
	settings.DatabaseURL, settings.SealKey = storetest.UnmigratedPostgres(t).Options.DatabaseURL, seal.NewKey().Base64()
	var replicas []*client.Client
	for range 2 {
		settings.DataDir = t.TempDir()
		a, err := app.New(ctx, settings, app.Options{QuickSecrets: true})
		l.must(err)
		t.Cleanup(func() { a.Close() })
		c, err := client.New(client.Options{URL: l.serve(a.Handler).URL, Password: password})
		l.must(err)
		replicas = append(replicas, c)
	}
	_, err := replicas[0].AddAccount(ctx, client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: l.cloudToken})
	l.must(err)

	for _, n := range []client.NewServers{
		{IdempotencyKey: "first", NewCluster: &client.NewCluster{Name: "prod"}, ControlPlanes: 1},
		{IdempotencyKey: "second", Cluster: "prod", ControlPlanes: 2},
	} {
		n.Type, n.Locations, n.Agreed = "cpx32", []string{"fsn1"}, client.Price{Net: "99", Currency: "EUR"}
		var wg sync.WaitGroup
		for _, c := range slices.Repeat(replicas, 2) {
			wg.Go(func() {
				if placed, err := c.CreateServers(ctx, n); err != nil || len(placed.Orders) != n.ControlPlanes {
					t.Errorf("%s: %+v, %v", n.IdempotencyKey, placed.Orders, err)
				}
			})
		}
		wg.Wait()
	}
	if all, err := replicas[1].Orders(ctx, ""); len(all.Items) != 3 {
		t.Errorf("orders: %+v, %v", all.Items, err)
	}
}
