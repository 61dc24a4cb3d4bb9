package demo

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

// BenchmarkStart measures the stripped release binary: its size, the time to its first response, and its resident memory with
// 1,000 servers.
func BenchmarkStart(b *testing.B) {
	dir := b.TempDir()
	binary := filepath.Join(dir, "talos-manager")
	buildBinary(b, binary)
	info, err := os.Stat(binary)
	if err != nil {
		b.Fatal(err)
	}
	data := filepath.Join(dir, "data")
	seedDataDir(b, data, 1000)
	for b.Loop() {
		b.ReportMetric(timeStartup(b, binary, data, 1000), "s-to-answer(<1)")
	}
	b.ReportMetric(float64(info.Size())/1e6, "MB-binary(<100)")
}

// buildBinary builds the stripped release binary.
func buildBinary(b *testing.B, binary string) {
	b.Helper()
	build := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-o", binary, "../../../cmd/talos-manager")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		b.Fatalf("%v\n%s", err, out)
	}
}

// seedDataDir creates the data directory of a manager that has synced the given number of servers.
func seedDataDir(b *testing.B, data string, servers int) {
	b.Helper()
	s := startBenchRunner(b, Options{Servers: servers, Speed: 100, Dir: filepath.Dir(data)})
	defer s.shutdown()
	if err := s.addAccounts(b.Context()); err != nil {
		b.Fatal(err)
	}
}

func startBenchRunner(b *testing.B, o Options) *runner {
	b.Helper()
	o = o.withDefaults()
	o.Listen = "127.0.0.1:0"
	o.Log = discardLog
	if err := os.MkdirAll(filepath.Join(o.Dir, "data"), 0o700); err != nil {
		b.Fatal(err)
	}
	s, err := startRunner(b.Context(), o)
	if err != nil {
		b.Fatal(err)
	}
	return s
}

var rssPattern = regexp.MustCompile(`VmRSS:\s+(\d+) kB`)

func timeStartup(b *testing.B, binary, data string, servers int) float64 {
	b.Helper()
	password, err := os.ReadFile(filepath.Join(data, "password"))
	if err != nil {
		b.Fatal(err)
	}

	start := time.Now()
	const unreachableURL = "http://127.0.0.1:1"
	run := exec.Command(binary, "serve", "--listen", "127.0.0.1:18080", "--data-dir", data, "--robot-url", unreachableURL, "--cloud-url", unreachableURL, "--factory-url", unreachableURL)
	run.Stderr = os.Stderr
	if err := run.Start(); err != nil {
		b.Fatal(err)
	}
	defer func() {
		run.Process.Signal(os.Interrupt)
		run.Wait()
	}()

	for {
		resp, err := http.Get("http://127.0.0.1:18080/healthz")
		if err == nil {
			resp.Body.Close()
			break
		}
		if time.Since(start) > 20*time.Second {
			b.Fatal("it does not answer")
		}
		time.Sleep(2 * time.Millisecond)
	}

	took := time.Since(start).Seconds()
	c, err := client.New(client.Options{URL: "http://127.0.0.1:18080", Password: string(password[:len(password)-1])})
	if err != nil {
		b.Fatal(err)
	}

	start = time.Now()
	list, err := c.Servers(b.Context(), client.ServerFilter{})
	if err != nil || list.Total != servers {
		b.Fatalf("%d servers, %v", list.Total, err)
	}

	b.ReportMetric(float64(time.Since(start).Milliseconds()), "ms-list-1000")
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", run.Process.Pid))
	if err != nil {
		b.Fatal(err)
	}

	kb, _ := strconv.Atoi(rssPattern.FindStringSubmatch(string(status))[1])
	b.ReportMetric(float64(kb)/1024, "MB-resident(<150)")
	return took
}

// BenchmarkSync measures the time and the API calls that syncing 1,000 servers takes.
func BenchmarkSync(b *testing.B) {
	s := startBenchRunner(b, Options{Servers: 1000, Speed: 100, Dir: b.TempDir()})
	defer s.shutdown()
	if err := s.addAccounts(b.Context()); err != nil {
		b.Fatal(err)
	}
	before, _ := s.apiCallCounts()
	n := 0
	for b.Loop() {
		start := time.Now()
		if _, err := s.client.SyncServers(b.Context()); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(time.Since(start).Seconds(), "s-sync-1000")
		n++
	}
	after, refused := s.apiCallCounts()
	b.ReportMetric(float64(after-before)/float64(n), "calls/sync")
	b.ReportMetric(float64(refused), "refused(=0)")
}

// apiCallCounts returns how many calls the simulated APIs received and how many they rejected.
func (r *runner) apiCallCounts() (calls, refused int) {
	for _, l := range r.inventory.logins {
		for _, c := range r.sim.Robot.CallCounts(l.User) {
			calls, refused = calls+c.Calls, refused+c.Refused
		}
	}
	for _, t := range r.inventory.tokens {
		for _, c := range r.sim.Cloud.CallCounts(t) {
			calls, refused = calls+c.Calls, refused+c.Refused
		}
	}
	return calls, refused
}

// BenchmarkInstalls runs 200 installs at once, from rented servers to 200 Ready nodes.
func BenchmarkInstalls(b *testing.B) {
	for b.Loop() {
		s := startBenchRunner(b, Options{Servers: 200, Speed: 20, Dir: b.TempDir()})
		start := time.Now()
		ctx, cancel := context.WithTimeout(b.Context(), 9*time.Minute)
		err := s.runWithTimeout(ctx)
		cancel()
		_, refused := s.apiCallCounts()
		s.shutdown()
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(time.Since(start).Seconds(), "s-200-installs")
		b.ReportMetric(float64(refused), "refused(=0)")
	}
}
