package reconcile_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/reconcile"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// startSampling runs the sampler until stop is called or the test ends.
func startSampling(t *testing.T, r *reconcile.Reconciler) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { r.SampleUsage(ctx) })
	t.Cleanup(wg.Wait)
	return func() {
		cancel()
		wg.Wait()
	}
}

// sleepRounds sleeps until n more rounds have ended.
func sleepRounds(n time.Duration) {
	time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(n*time.Minute + 50*time.Second)))
}

func clusterUsage(t *testing.T, s *store.Store, id string) client.ClusterUsage {
	t.Helper()
	all, err := s.ClusterUsages(t.Context())
	must(t, err)
	return all[id]
}

// addUnreachableNodes records nodes that no machine stands behind.
func addUnreachableNodes(t *testing.T, s *store.Store, c fleet.Cluster, n int) {
	t.Helper()
	account, err := s.CreateAccount(t.Context(), fleet.Account{Name: "manual", Provider: fleet.Manual})
	must(t, err)
	for i := range n {
		addUnreachableNode(t, s, account, i, fleet.Assignment{ClusterID: c.ID, Role: fleet.Worker})
	}
}

func addUnreachableNode(t *testing.T, s *store.Store, account fleet.Account, i int, a fleet.Assignment) {
	t.Helper()
	server, err := s.AddServer(t.Context(), fleet.Server{
		AccountID: account.ID, Provider: fleet.Manual, ProviderID: fmt.Sprint(i),
		Name: fmt.Sprint("absent-", i), IPv4: fmt.Sprint("10.99.0.", i+1),
	})
	must(t, err)
	_, err = s.Assign(t.Context(), server.ID, a)
	must(t, err)
	must(t, s.SetState(t.Context(), server.ID, fleet.Known, fleet.Ready))
}

func TestSamplingFollowsANodeThroughAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t)
		l.Store.SetSampleInterval(0)
		l.SampleUsage(t.Context())
		if u := clusterUsage(t, l.Store, c.ID); !u.Time.IsZero() {
			t.Fatal("sampled while disabled")
		}

		l.Store.SetSampleInterval(time.Minute)
		must(t, l.ListPods(t.Context()))
		dials := l.dials.Load()
		var announced atomic.Int64
		l.BeforeSampling = func(nodes int) { announced.Store(int64(nodes)) }
		startSampling(t, l.Reconciler)
		sleepRounds(1)
		both := clusterUsage(t, l.Store, c.ID)
		if both.Unsampled != 0 || *both.CPU.Used <= 0 || *both.Disk.Used <= 0 || *both.Received <= 0 {
			t.Errorf("with both nodes: %+v", both)
		}
		if n := l.dials.Load() - dials; n != 2 || announced.Load() != 2 {
			t.Errorf("two rounds opened %d connections to two nodes, and announced %d", n, announced.Load())
		}

		worker := l.machine(t, "worker-1")
		worker.CutPower()
		sleepRounds(1)
		if u := clusterUsage(t, l.Store, c.ID); u.Unsampled != 1 || *u.CPU.Capacity != *both.CPU.Capacity/2 {
			t.Errorf("with one node: %+v", u)
		}

		worker.PowerOn()
		sleepRounds(2)
		id := l.server(t, "worker-1").ID
		hour, err := l.Store.UsageHistory(t.Context(), id, client.LastHour)
		must(t, err)
		first, down, booted, after := hour[55], hour[57], hour[58], hour[59]
		if first.CPU.Requested == nil || down.Memory.Used != nil || booted.Received != nil || after.Received == nil {
			t.Errorf("history: %+v", hour[55:])
		}
		if boots, err := l.Store.NodeBoots(t.Context(), id); len(boots) != 2 {
			t.Errorf("boots: %v, %v", boots, err)
		}

		c, err = l.Store.Cluster(t.Context(), c.ID)
		must(t, err)
		rotated := c
		rotated.Secrets = []byte(string(c.Secrets) + "\n")
		must(t, l.Store.SetClusterCAs(t.Context(), c, rotated))
		dials = l.dials.Load()
		sleepRounds(1)
		if n := l.dials.Load() - dials; n != 2 {
			t.Errorf("new secrets opened %d connections to two nodes", n)
		}
	})
}

func TestSamplingOutlastsHangingNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t)
		startSampling(t, l.Reconciler)
		time.Sleep(time.Second)
		l.blockTalos.Store(true)                // only new connections hang
		addUnreachableNodes(t, l.Store, c, 100) // more than a round of 5 s has time for

		time.Sleep(20 * time.Second)
		if u := clusterUsage(t, l.Store, c.ID); u.Unsampled != 100 || time.Since(u.Time) > 10*time.Second {
			t.Errorf("%d nodes were not sampled %s ago", u.Unsampled, time.Since(u.Time))
		}
	})
}

func TestSamplingRunsOnOneReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := storetest.PostgresInBubble(t)
		first, second := d.Open(t), d.Open(t)
		c, err := first.CreateCluster(t.Context(), fleet.Cluster{Name: "prod"})
		must(t, err)
		addUnreachableNodes(t, first, c, 1)
		wantLease := func(want bool) {
			t.Helper()
			if held, err := first.AcquireLease(t.Context(), "usage", 90*time.Second); held != want || err != nil {
				t.Fatalf("the first replica has the lease: %v, %v", held, err)
			}
		}

		wantLease(true)
		refuse := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
		stop := startSampling(t, &reconcile.Reconciler{
			Store: second, Now: time.Now, Log: slog.New(slog.DiscardHandler),
			Operations: operation.New(operation.Env{Store: second, Dial: refuse}),
		})
		sleepRounds(1)
		if !clusterUsage(t, first, c.ID).Time.IsZero() {
			t.Error("the second replica sampled without the lease")
		}
		sleepRounds(1)
		if clusterUsage(t, first, c.ID).Time.IsZero() {
			t.Error("the second replica did not take over the expired lease")
		}
		sleepRounds(2)
		wantLease(false)

		stop()
		must(t, second.ReleaseNamedLeases(t.Context()))
		wantLease(true)
	})
}

// A recorded node with a load of 30 took most of a second for each call.
func TestAnOverloadedNodeIsSampled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t)
		l.machine(t, "worker-1").SetFaults(func(f *world.Faults) { f.TalosDelay = 2 * time.Second })
		l.Store.SetSampleInterval(time.Minute)
		startSampling(t, l.Reconciler)
		time.Sleep(40 * time.Second)
		if u := clusterUsage(t, l.Store, c.ID); u.Time.IsZero() || u.Unsampled > 0 {
			t.Errorf("got %+v", u)
		}
	})
}
