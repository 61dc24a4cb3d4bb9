package demo

import (
	"syscall"
	"testing"
	"time"
)

// BenchmarkSyncLargeFleet measures the CPU time, simulator included, to sync 5,000 servers of 97 accounts and then assign them
// one by one. It should grow linearly with the number of servers.
func BenchmarkSyncLargeFleet(b *testing.B) {
	for b.Loop() {
		s := startBenchRunner(b, Options{Servers: 5000, Speed: 100, Dir: b.TempDir()})
		if err := s.addAccounts(b.Context()); err != nil {
			b.Fatal(err)
		}
		start := cpuTime(b)
		if _, err := s.client.SyncServers(b.Context()); err != nil {
			b.Fatal(err)
		}
		listed := cpuTime(b)
		if _, err := s.createCluster(b.Context()); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric((listed - start).Seconds(), "cpu-s-sync-5000")
		b.ReportMetric((cpuTime(b) - listed).Seconds(), "cpu-s-assign-5000")
		s.shutdown()
	}
}

// cpuTime returns the CPU time that this process has used.
func cpuTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
