package demo

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

// BenchmarkCloud times a cluster of five Cloud servers from the first request until all nodes are Ready: of servers that exist, and
// of servers that the manager creates. The two take turns, so that other load on the machine hits both.
func BenchmarkCloud(b *testing.B) {
	const rounds = 3
	for b.Loop() {
		var existing, created []time.Duration
		for range rounds {
			existing = append(existing, timeCloudCluster(b, (*runner).prepareExistingServers))
			created = append(created, timeCloudCluster(b, (*runner).prepareOrder))
		}
		slices.Sort(existing)
		slices.Sort(created)
		fmt.Printf("servers that exist: %v\nfrom nothing:       %v\n", existing, created)
		b.ReportMetric(existing[rounds/2].Seconds(), "s-existing")
		b.ReportMetric(created[rounds/2].Seconds(), "s-from-nothing")
		b.ReportMetric(created[rounds/2].Seconds()/existing[rounds/2].Seconds(), "ratio(<1.1)")
	}
}

// startFunc starts a cluster, and returns the operations that lead to it.
type startFunc func(ctx context.Context) ([]client.Operation, error)

func timeCloudCluster(b *testing.B, prepare func(*runner) startFunc) time.Duration {
	b.Helper()
	r := startBenchRunner(b, Options{Servers: 2, Dir: b.TempDir()}) // the fewest with a Cloud project; they stay free
	defer r.shutdown()
	ctx, cancel := context.WithTimeout(b.Context(), 3*time.Minute)
	defer cancel()
	start := prepare(r)
	if err := r.addAccounts(ctx); err != nil {
		b.Fatal(err)
	}

	began := time.Now()
	operations, err := start(ctx)
	if err == nil {
		err = r.waitForOperations(ctx, operations)
	}
	took := time.Since(began)
	if err != nil {
		b.Fatal(err)
	}
	nodes, err := r.client.Servers(ctx, client.ServerFilter{Cluster: clusterName})
	if err != nil || nodes.Total != 5 || slices.ContainsFunc(nodes.Items, func(s client.Server) bool { return s.State != "ready" }) {
		b.Fatalf("want five ready nodes, got %+v: %v", nodes.Items, err)
	}
	return took.Round(10 * time.Millisecond)
}

func (r *runner) prepareExistingServers() startFunc {
	r.inventory.machines = nil
	for _, name := range serverNames(5) {
		r.inventory.machines = append(r.inventory.machines, r.sim.AddCloud(r.inventory.tokens[0], "bench-"+name))
	}
	return func(ctx context.Context) ([]client.Operation, error) {
		c, err := r.client.CreateCluster(ctx, client.NewCluster{Name: clusterName, Endpoint: "https://" + r.inventory.machines[0].IPv4.String() + ":6443"})
		if err != nil {
			return nil, err
		}
		for i, m := range r.inventory.machines {
			role := client.Worker
			if i < controlPlaneCount(5) {
				role = client.ControlPlane
			}
			if _, err := r.client.AssignServer(ctx, m.Name, client.AssignmentChange{Cluster: &c.ID, Role: &role}); err != nil {
				return nil, err
			}
		}
		return r.startInstalls(ctx)
	}
}

func (r *runner) prepareOrder() startFunc {
	return func(ctx context.Context) ([]client.Operation, error) {
		n := client.NewServers{NewCluster: &client.NewCluster{Name: clusterName}, Type: "cpx32", Locations: []string{"fsn1"}, ControlPlanes: 3, Workers: 2}
		quote, err := r.client.QuoteServers(ctx, n)
		if err != nil {
			return nil, err
		}
		n.Agreed = quote.Monthly
		ordered, err := r.client.CreateServers(ctx, n)
		return []client.Operation{ordered.Operation}, err
	}
}
