package demo

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/store"
)

// BenchmarkIdle measures a manager that only monitors a cluster of five nodes.
func BenchmarkIdle(b *testing.B) {
	dir := b.TempDir()
	binary := filepath.Join(dir, "talos-manager")
	buildBinary(b, binary)
	for b.Loop() {
		s, pid := startManagerProcess(b, binary, Options{Servers: 5, Speed: 20, Dir: b.TempDir()})
		defer s.stop()
		ctx, cancel := context.WithTimeout(b.Context(), 10*time.Minute)
		defer cancel()
		if err := s.addAccounts(ctx); err != nil {
			b.Fatal(err)
		}
		if _, err := s.createCluster(ctx); err != nil {
			b.Fatal(err)
		}
		operations, err := s.startInstalls(ctx)
		if err != nil {
			b.Fatal(err)
		}
		if err := s.waitForOperations(ctx, operations); err != nil {
			b.Fatal(err)
		}

		time.Sleep(3 * time.Minute) // let it settle
		m := &meter{b: b, pid: pid}
		before := s.databaseSize(b)
		m.recordCPUPercent("", 2*time.Minute)
		b.ReportMetric(m.measurements[0].value, "%-of-a-core(<0.5)")
		b.ReportMetric(float64(s.databaseSize(b)-before), "bytes-stored(=0)")
	}
}

func (r *runner) databaseSize(b *testing.B) (bytes int64) {
	b.Helper()
	for _, file := range []string{store.FileName, store.FileName + "-wal"} {
		info, err := os.Stat(filepath.Join(r.opts.Dir, "data", file))
		if err != nil {
			b.Fatal(err)
		}
		bytes += info.Size()
	}
	return bytes
}
