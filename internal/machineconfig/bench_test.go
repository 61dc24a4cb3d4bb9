//go:build unix

package machineconfig

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/encoder"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	minRatioToLibrary = 0.7 // of the plain library's throughput
	rounds            = 9
)

// BenchmarkRender compares three cases on all cores: the plain library generating and encoding a config from parsed secrets, a
// cold render (with variables, patches and strict validation), and a cached render.
func BenchmarkRender(b *testing.B) {
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "\tbare/s\tcold/s\tof bare\tcached/s\tbare p50\tp99\tcold p50\tp99\tcached p50\tp99\tkept/config\tof heap\t1000 cold\t\n")
	for b.Loop() {
		for _, v := range versions {
			for _, role := range []fleet.Role{fleet.Worker, fleet.ControlPlane} {
				benchmarkVersion(b, w, v.talos, v.kubernetes, role)
			}
		}
	}
	w.Flush()
	fmt.Fprintf(os.Stdout, "\nper second and core, on %d cores; goal: cold at least %.1f of bare; bytes as the cache counts them, and as the heap grows\n%s\n", runtime.GOMAXPROCS(0), minRatioToLibrary, table.String())
}

func benchmarkVersion(b *testing.B, w *tabwriter.Writer, talos, kubernetes string, role fleet.Role) {
	in := readmeInput(b, talos, kubernetes, role)
	cold, warm := NewCache(0), NewCache(1<<30)
	if _, err := Render(in); err != nil {
		b.Fatal(err)
	}

	var server atomic.Int64
	bare := plainLibraryRender(b, &in)
	renders := []func(){
		bare,
		func() { mustRender(b, cold, withServerNumber(in, server.Add(1))) },
		func() { mustRender(b, warm, withServerNumber(in, server.Add(1)%1000)) },
	}
	before := liveHeapBytes()

	for i := range int64(1000) {
		mustRender(b, warm, withServerNumber(in, i))
	}
	resident := liveHeapBytes() - before
	var rates [3][]float64
	var times [3][]time.Duration
	var shares []float64
	for range rounds { // interleaved, so that background load affects all cases equally
		for i, render := range renders {
			rate, latencies := measure(render, 60*time.Millisecond)
			rates[i], times[i] = append(rates[i], rate), append(times[i], latencies...)
		}
		shares = append(shares, rates[1][len(shares)]/rates[0][len(shares)])
	}

	rate := func(i int) float64 { return median(rates[i]) }
	share := median(shares)
	stats := warm.Stats()
	fmt.Fprintf(w, "%s %s\t%.0f\t%.0f\t%.2f\t%.0f\t", talos, role, rate(0), rate(1), share, rate(2))
	for i := range times {
		fmt.Fprintf(w, "%v\t%v\t", percentile(times[i], 50), percentile(times[i], 99))
	}
	fmt.Fprintf(w, "%d\t%d\t%.0fms\t\n", stats.Bytes/int64(stats.Entries), resident/int64(stats.Entries), 1000*1000/rate(1)/float64(runtime.GOMAXPROCS(0)))
	b.ReportMetric(share, fmt.Sprintf("of-bare-%s-%s(>%.1f)", talos, role, minRatioToLibrary))
}

func mustRender(b *testing.B, c *Cache, in Input) {
	if _, err := c.Render(in); err != nil {
		b.Error(err)
	}
}

func plainLibraryRender(b *testing.B, in *Input) func() {
	contract, err := parseContract(in.TalosVersion)
	if err != nil {
		b.Fatal(err)
	}
	bundle, err := loadBundle(in.Secrets)
	if err != nil {
		b.Fatal(err)
	}
	return func() {
		p, err := in.generate(bundle, contract)
		if err != nil {
			b.Error(err)
			return
		}
		if _, err := p.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled)); err != nil {
			b.Error(err)
		}
	}
}

// measure runs do on every core for duration d. It returns the calls per CPU second, a rate that is insensitive to background
// load, and the latencies.
func measure(do func(), d time.Duration) (rate float64, latencies []time.Duration) {
	all := make([][]time.Duration, runtime.GOMAXPROCS(0))
	runtime.GC()
	used, begun := cpuTime(), time.Now()
	var wait sync.WaitGroup
	for c := range all {
		wait.Go(func() {
			for time.Since(begun) < d {
				at := time.Now()
				do()
				all[c] = append(all[c], time.Since(at))
			}
		})
	}
	wait.Wait()
	latencies = slices.Concat(all...)
	return float64(len(latencies)) / (cpuTime() - used).Seconds(), latencies
}

func cpuTime() time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		return 0
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

func liveHeapBytes() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

func percentile(latencies []time.Duration, p int) time.Duration {
	slices.Sort(latencies)
	return latencies[len(latencies)*p/100].Round(time.Microsecond)
}
