package demo

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// BenchmarkFirewall gives new rules to all nodes of running clusters. The times include the simulator's work.
func BenchmarkFirewall(b *testing.B) {
	sizes := []int{25, 100}
	for b.Loop() {
		var columns [][]measurement
		for _, n := range sizes {
			columns = append(columns, measureFirewall(b, n))
		}
		fmt.Print(formatTable("nodes", sizes, columns))
	}
}

func measureFirewall(b *testing.B, nodes int) []measurement {
	b.Helper()
	s := startBenchRunner(b, Options{Servers: nodes, Speed: 10, Dir: b.TempDir()})
	defer s.shutdown()
	ctx, cancel := context.WithTimeout(b.Context(), 20*time.Minute)
	defer cancel()
	if err := s.runWithTimeout(ctx); err != nil {
		b.Fatal(err)
	}
	s.updateFirewall(ctx, b, fleet.FirewallSettings{On: true, TalosOnly: true})

	var connections atomic.Int64
	dial := s.app.Operations.Dial
	s.app.Operations.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		connections.Add(1)
		return dial(ctx, network, addr)
	}
	start, used := time.Now(), cpuTime(b)
	s.updateFirewall(ctx, b, fleet.FirewallSettings{On: true, TalosOnly: true, Ports: []string{"web"}})
	return []measurement{
		{name: "seconds until all nodes have a new port", value: time.Since(start).Seconds()},
		{name: "ms of processor time a node (goal: no growth)", value: float64((cpuTime(b) - used).Milliseconds()) / float64(nodes)},
		{name: "connections a node", value: float64(connections.Load()) / float64(nodes)},
	}
}

func (r *runner) updateFirewall(ctx context.Context, b *testing.B, settings fleet.FirewallSettings) {
	b.Helper()
	op, err := r.app.Operations.SetFirewall(ctx, "bench", clusterName, settings)
	for err == nil && !op.State.IsFinal() {
		time.Sleep(20 * time.Millisecond)
		op, err = r.app.Store.Operation(ctx, op.ID)
	}
	if err != nil || op.State != fleet.Succeeded {
		b.Fatalf("%s %s, %v", op.State, op.Error, err)
	}
}
