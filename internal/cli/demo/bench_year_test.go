package demo

import (
	"context"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// BenchmarkYear simulates 500 servers that are upgraded weekly for two years. Ten are really upgraded on a simulated Hetzner,
// and their records are copied for the other servers and weeks. Records older than a year are pruned along the way, as the
// manager does.
func BenchmarkYear(b *testing.B) {
	const (
		real, all = 10, 500
		week      = 7 * 24 * time.Hour
	)
	for b.Loop() {
		s := startBenchRunner(b, Options{Story: "upgrade", Servers: real, Speed: 20, Dir: b.TempDir()})
		ctx, cancel := context.WithTimeout(b.Context(), 20*time.Minute)
		if err := s.runWithTimeout(ctx); err != nil {
			b.Fatal(err)
		}
		operations, err := s.app.Store.Operations(ctx, store.OperationFilter{Kind: verb.ByKind(string(verb.Server) + ".upgrade").Kind})
		if err != nil || len(operations) != real {
			b.Fatalf("%d upgrades, %v", len(operations), err)
		}
		from, to := operations[len(operations)-1].CreatedAt, time.Now()
		for w := range 104 {
			for fleet := range all / real {
				storetest.DuplicateHistory(b, s.app.Store, from, to, time.Duration(w+1)*week, w+1, fleet)
			}
			if _, _, err := s.app.Store.Prune(ctx, to.Add(time.Duration(w+1)*week-s.app.Settings.HistoryMaxAge), s.app.Settings.HistoryMaxCount); err != nil {
				b.Fatal(err)
			}
			if w == 51 || w == 103 {
				b.ReportMetric(float64(storetest.SQLiteSize(b, s.app.Store))/1e6, map[int]string{51: "MB-after-a-year", 103: "MB-after-two"}[w])
			}
		}
		cancel()
		s.shutdown()
	}
}
