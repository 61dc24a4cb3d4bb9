package demo

import (
	"context"
	"encoding/json"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

// BenchmarkRollout reboots 100 nodes, ten workers at a time. The lower bound comes from rebooting one worker and one control
// plane alone: control planes go one by one, and workers that go down together share a location.
func BenchmarkRollout(b *testing.B) {
	const atOnce = 10
	for b.Loop() {
		s := startBenchRunner(b, Options{Servers: 100, Speed: 20, Dir: b.TempDir()})
		ctx, cancel := context.WithTimeout(b.Context(), 20*time.Minute)
		if err := s.runWithTimeout(ctx); err != nil {
			b.Fatal(err)
		}
		clusters, err := s.app.Store.Clusters(ctx)
		if err != nil || len(clusters) != 1 {
			b.Fatalf("%d clusters, %v", len(clusters), err)
		}
		nodes, err := s.app.Store.Servers(ctx, store.ServerFilter{ClusterID: clusters[0].ID, WithoutFacts: true})
		if err != nil {
			b.Fatal(err)
		}

		alone, workers, least := map[fleet.Role]time.Duration{}, map[string]int{}, time.Duration(0)
		for _, n := range nodes {
			role := n.Assignment.Role
			if alone[role] == 0 {
				alone[role] = s.timeOperation(ctx, b, verb.Reboot.Kind, n.Name, verb.RebootOptions{Confirmation: verb.Confirmation{Yes: true}})
			}
			if role == fleet.ControlPlane {
				least += alone[role]
			} else {
				workers[n.Location]++
			}
		}
		for _, n := range workers {
			least += alone[fleet.Worker] * time.Duration((n+atOnce-1)/atOnce)
		}

		options := verb.RebootClusterOptions{Confirmation: verb.Confirmation{Yes: true}, RolloutOptions: verb.RolloutOptions{AtOnce: "10"}}
		text, err := json.Marshal(options)
		if err != nil {
			b.Fatal(err)
		}
		start := time.Now()
		if _, err := s.app.Operations.DryRun(ctx, verb.RebootCluster.Kind, clusters[0].Name, text); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(time.Since(start).Seconds(), "s-plan-of-100")
		var calls atomic.Int64 // connections to nodes and the Kubernetes API, each for a few calls at most
		dial := s.app.Operations.Dial
		s.app.Operations.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			calls.Add(1)
			return dial(ctx, network, addr)
		}
		took := s.timeOperation(ctx, b, verb.RebootCluster.Kind, clusters[0].Name, options)
		var memory runtime.MemStats
		runtime.ReadMemStats(&memory)
		b.ReportMetric(float64(calls.Load())/float64(len(nodes)), "connections-a-node")
		b.ReportMetric(float64(memory.HeapInuse>>20), "MB-with-the-simulator")
		b.ReportMetric(took.Seconds(), "s-rollout-of-100")
		b.ReportMetric(took.Seconds()/least.Seconds(), "of-the-least(<1.1)")
		cancel()
		s.shutdown()
	}
}

// timeOperation runs an operation, which must succeed, and returns its duration.
func (r *runner) timeOperation(ctx context.Context, b *testing.B, kind, ref string, options any) time.Duration {
	b.Helper()
	text, err := json.Marshal(options)
	if err != nil {
		b.Fatal(err)
	}
	start := time.Now()
	op, err := r.app.Operations.Start(ctx, "bench", kind, ref, text)
	for err == nil && !op.State.IsFinal() {
		if op.State == fleet.Asking {
			b.Fatalf("%s of %s asks: %s", kind, ref, op.Question.Text)
		}
		time.Sleep(20 * time.Millisecond)
		op, err = r.app.Store.Operation(ctx, op.ID)
	}
	if err != nil || op.State != fleet.Succeeded {
		b.Fatalf("%s of %s: %s %s, %v", kind, ref, op.State, op.Error, err)
	}
	return time.Since(start)
}
