package web_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
	"github.com/talos-manager/talos-manager/internal/store"
)

// madeUpSample returns the load of a number of equal nodes. It varies with seed.
func madeUpSample(seed, nodes int) usage.Sample {
	x := float64(seed)
	wave := math.Sin(x/7) + math.Sin(x*1.3)/3 + math.Sin(x*2.9)/5
	of := func(capacity, used, requested float64) client.ResourceUsage {
		capacity *= float64(nodes)
		return client.ResourceUsage{Used: new(used * capacity), Requested: new(requested * capacity), Capacity: &capacity}
	}
	return usage.Sample{Usage: client.Usage{
		CPU: of(12, 0.36+wave/9, 0.62), Memory: of(64<<30, 0.52+wave/25, 0.7), Disk: of(512e9, 0.31+wave/150, 0.1),
		Received: new((2 + wave) * 4e6), Sent: new((2 + wave) * 1e6), Pods: new(24 + int(8*wave)),
	}}
}

// seedUsage stores prices, samples and pods for the nodes of a cluster. The cluster and its first ready node get a
// history in each range, with a gap of the given number of points.
func (l *lab) seedUsage(t testing.TB, cluster string, gap int) {
	t.Helper()
	ctx, now := t.Context(), time.Now()
	c, err := l.store.Cluster(ctx, cluster)
	must(t, err)
	servers, err := l.store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, WithoutFacts: true})
	must(t, err)
	l.seedPrices(t, servers)
	l.store.SetSampleInterval(time.Minute)

	var ready []string
	latest := map[string]usage.Sample{}
	for i, v := range servers {
		if latest[v.ID] = (usage.Sample{}); v.State == fleet.Ready {
			ready, latest[v.ID] = append(ready, v.ID), madeUpSample(i*9, 1)
		}
	}
	for _, r := range []struct {
		step   time.Duration
		points int
	}{{6 * time.Hour, 120}, {15 * time.Minute, 96}, {time.Minute, 60}} {
		for i := r.points; i >= 0; i-- {
			// To save time, the last node stands for all but the first.
			samples := map[string]usage.Sample{ready[len(ready)-1]: madeUpSample(i, len(ready)-1)}
			samples[ready[0]] = madeUpSample(i, 1)
			if i < 20 || i >= 20+gap {
				must(t, l.store.SaveUsage(ctx, c.ID, now.Add(-time.Duration(i)*r.step), samples))
			}
		}
	}
	must(t, l.store.SaveUsage(ctx, c.ID, now.Add(time.Hour), latest)) // so that they do not go stale in a slow test

	pods := make([]fleet.Pod, 110)
	for i := range pods {
		pods[i] = fleet.Pod{Namespace: "shop", Name: fmt.Sprint("cart-7c9d8b6f54-", i), Status: "Running", CreatedAt: now}
	}
	pods[0].Failing, pods[0].Status = true, "CrashLoopBackOff"
	must(t, l.store.SavePodList(ctx, fleet.PodList{
		ClusterID: c.ID, ListedAt: now, ExpiresAt: now.Add(time.Hour), Nodes: map[string]fleet.NodePods{ready[0]: {Pods: pods}},
	}))
}

// seedPrices makes each server cost 39 EUR.
func (l *lab) seedPrices(t testing.TB, servers []fleet.Server) {
	t.Helper()
	prices := fleet.PriceList{Servers: map[string]map[string]fleet.Price{}, IPv4: map[string]fleet.Price{}}
	byLocation := map[string]fleet.Price{}
	must(t, l.store.Edit(t.Context(), "enter prices", nil, func(e *store.Edit) error {
		for _, v := range servers {
			if v.Provider == fleet.HetznerCloud {
				byLocation[v.Location] = fleet.Price{Net: "38.50", Currency: "EUR"}
				prices.Servers[v.Product], prices.IPv4[v.Location] = byLocation, fleet.Price{Net: "0.50", Currency: "EUR"}
			} else if err := e.SetServerPrice(t.Context(), v.ID, "39.00 EUR"); err != nil {
				return err
			}
		}
		return nil
	}))
	cloud, err := l.store.Account(t.Context(), "cloud")
	must(t, err)
	must(t, l.store.SaveBill(t.Context(), fleet.Bill{AccountID: cloud.ID, Prices: prices, ReadAt: time.Now()}))
}

func (l *lab) seedUsagePages(t testing.TB) []string {
	t.Helper()
	l.seedUsage(t, "big", 5)
	return []string{"/clusters/big?sort=-cpu&range=30d", "/servers/big-0"}
}

// seedInstalls gives nodes versions and ages. The first node is the oldest.
func (l *lab) seedInstalls(t testing.TB, c fleet.Cluster, nodes []fleet.Server) {
	t.Helper()
	for i, v := range nodes {
		at := time.Now().Add(-90 * 24 * time.Hour / time.Duration(i+1))
		must(t, l.store.SetInstalled(t.Context(), v.ID, fleet.InstallRecord{ClusterID: c.ID, At: at}))
		must(t, l.store.SetNodeVersions(t.Context(), v.ID, c.TalosVersion, c.KubernetesVersion))
	}
}

func (l *lab) seedPool(t testing.TB, c fleet.Cluster, name string, members ...fleet.Server) {
	t.Helper()
	pool := fleet.WorkerGroup{ID: fleet.NewID(), ClusterID: c.ID, AccountID: members[0].AccountID, Name: name}
	pool.GroupSpec = fleet.GroupSpec{Type: "cx53", Locations: []string{"fsn1"}, Count: len(members)}
	for _, v := range members {
		pool.Added = append(pool.Added, v.ID)
	}
	create := func(e *store.Edit) error { return e.CreateWorkerGroup(t.Context(), pool) }
	must(t, l.store.Edit(t.Context(), "store a pool", nil, create))
}
