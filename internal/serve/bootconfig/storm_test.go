package bootconfig_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

const (
	stormMachines = 10_000
	stormRounds   = 3 // the median round is reported
)

// BenchmarkStorm has a large fleet fetch its configs at once, each server with its own code and UUID, over few or many
// keep-alive connections. It runs the whole program on a real listener. A baseline server sends the same bytes from memory to
// the same client, which also uses CPU. Every commit reaches the disk before its config is sent, on Postgres too.
func BenchmarkStorm(b *testing.B) {
	b.Run("sqlite", func(b *testing.B) {
		benchmarkStorm(b, map[string]string{"data-dir": b.TempDir()})
	})
	b.Run("postgres", func(b *testing.B) {
		d := storetest.PostgresOn(b, storetest.DedicatedServer(b, "fsync=on", "synchronous_commit=on", "full_page_writes=on"))
		benchmarkStorm(b, map[string]string{"data-dir": b.TempDir(), "database-url": d.Options.DatabaseURL})
	})
}

func benchmarkStorm(b *testing.B, settings map[string]string) {
	f := newFleet(b, settings, stormMachines)
	b.Run("cold", func(b *testing.B) {
		for b.Loop() {
			runColdStorm(b, f)
		}
		b.ReportMetric(0, "ns/op")
	})
	for _, conns := range []int{256, 1024} {
		b.Run(fmt.Sprintf("warm-%d-connections", conns), func(b *testing.B) {
			for b.Loop() {
				runWarmStorm(b, f, conns)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// runColdStorm measures a program that has just started and has an empty cache.
func runColdStorm(b *testing.B, f *bootingFleet) {
	a := f.start(b)
	f.issueCodes(b)
	address := serve(b, func(ctx context.Context, l net.Listener) error {
		return httpd.Serve(ctx, l, httpd.Options{Handler: a.Handler, Log: discardLog}) // not App.Run, which would fill the cache
	})
	got := f.fetchAll(b, address, 256, nil)
	f.checkServed(b)
	report(b, "", got)
	b.ReportMetric(residentMB(b), "MB-resident")
}

// runWarmStorm measures a program with a full cache, alternating with the baseline server.
func runWarmStorm(b *testing.B, f *bootingFleet, conns int) {
	a := f.start(b)
	address := serve(b, a.Run)
	plain := serve(b, func(ctx context.Context, l net.Listener) error {
		server := &http.Server{Handler: http.HandlerFunc(f.serveBaseline)}
		context.AfterFunc(ctx, func() { server.Close() })
		_ = server.Serve(l)
		return nil
	})
	var ours, theirs []stormStats
	for range stormRounds {
		f.issueCodes(b)
		f.waitUntilReady(b, a)
		configs := f.render(b, a)
		runtime.GC()
		theirs = append(theirs, f.fetchAll(b, plain, conns, configs))
		runtime.GC()
		ours = append(ours, f.fetchAll(b, address, conns, configs))
		f.checkServed(b)
	}

	f.checkRefused(b, address)
	us, them := median(ours), median(theirs)
	report(b, "", us)
	report(b, "plain-", them)
	b.ReportMetric(us.perSecond/them.perSecond, "of-plain(>0.5)")
	b.ReportMetric(residentMB(b), "MB-resident")
}

// serveBaseline is the upper bound: a handler that does nothing but send the bytes.
func (f *bootingFleet) serveBaseline(w http.ResponseWriter, r *http.Request) {
	config := f.plain[r.URL.RawQuery]
	w.Header().Set("Content-Type", "application/yaml")
	w.Header().Set("Content-Length", strconv.Itoa(len(config)))
	_, _ = w.Write(config) // the client reports a short body
}

type stormStats struct {
	perSecond float64
	p50, p99  time.Duration
}

func median(all []stormStats) stormStats {
	slices.SortFunc(all, func(a, b stormStats) int { return int(a.perSecond - b.perSecond) })
	return all[len(all)/2]
}

func report(b *testing.B, prefix string, f stormStats) {
	b.ReportMetric(f.perSecond, prefix+"req/s")
	b.ReportMetric(float64(f.p50.Microseconds())/1000, prefix+"ms-p50")
	b.ReportMetric(float64(f.p99.Microseconds())/1000, prefix+"ms-p99")
}

// serve runs a server on a free port until the benchmark ends.
func serve(b *testing.B, run func(context.Context, net.Listener) error) (address string) {
	b.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- run(ctx, l) }()
	b.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			b.Error(err)
		}
	})
	return l.Addr().String()
}
