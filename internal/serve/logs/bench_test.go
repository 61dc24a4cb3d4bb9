package logs

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
)

const (
	benchNodes     = 500
	benchRate      = 200 // lines per node and second
	benchTime      = 10 * time.Second
	benchTargetEnv = "LOGS_BENCHMARK_SENDS_TO"
)

// TestMain also acts as the sending process of BenchmarkLogs.
func TestMain(m *testing.M) {
	if to := os.Getenv(benchTargetEnv); to != "" {
		sendAsNodes(to)
		return
	}
	os.Exit(m.Run())
}

// sendAsNodes sends as Talos does: one connection per node, one write per line. It prints the number of lines and the seconds it took.
func sendAsNodes(to string) {
	const pause = 20 * time.Millisecond
	connections := make([]net.Conn, benchNodes)
	for i := range connections {
		c, err := net.Dial("tcp", to)
		if err != nil {
			panic(err)
		}
		connections[i] = c
	}
	var all sync.WaitGroup
	sent, first := make([]int, benchNodes), time.Now()
	for i, c := range connections {
		all.Go(func() {
			defer c.Close()
			r := rand.New(rand.NewPCG(uint64(i), 1))
			begun := time.Now().Add(time.Duration(i) * pause / benchNodes)
			for sent[i] < benchRate*int(benchTime/time.Second) {
				due := int(time.Since(begun).Seconds() * benchRate)
				for ; sent[i] < due && sent[i] < benchRate*int(benchTime/time.Second); sent[i]++ {
					if _, err := c.Write(talosLine(r, i, time.Now())); err != nil {
						panic(err)
					}
				}
				time.Sleep(pause)
			}
		})
	}
	all.Wait()
	sum := 0
	for _, n := range sent {
		sum += n
	}
	fmt.Println(sum, time.Since(first).Seconds())
}

// talosLine returns a realistic line of about 250 bytes that compresses as badly as real ones.
func talosLine(r *rand.Rand, node int, at time.Time) []byte {
	services := []string{"kubelet", "kubelet", "kubelet", "containerd", "cri", "etcd", "machined", "ext-tailscale"}
	texts := []string{
		`I%04d %d operation_generator.go:615] \"MountVolume.SetUp succeeded for volume\" volume=\"kube-api-access-%x\" pod=\"default/web-%x\"`,
		`time=\"%d\" level=info msg=\"RemoveContainer for %d returns successfully\" id=%016x pod=%x`,
		`apply request took too long: %d of %d ms, range_response_count %x, key /registry/pods/default/web-%x`,
		`E%04d %d pod_workers.go:1301] \"Error syncing pod, skipping\" err=\"back-off 5m0s restarting failed container %x\" podUID=%x`,
	}
	text := fmt.Sprintf(texts[r.IntN(len(texts))], r.IntN(1300), r.IntN(10000), r.Uint64(), r.Uint32())
	return fmt.Appendf(nil, `{"msg":"%s","node":"node-%d","talos-level":"%s","talos-service":"%s","talos-time":"%s"}`+"\n",
		text, node, []string{"info", "info", "info", "warn"}[r.IntN(4)], services[r.IntN(len(services))], at.UTC().Format(time.RFC3339Nano))
}

// BenchmarkLogs has 500 nodes send 200 lines per second each, then searches for one line in a million.
func BenchmarkLogs(b *testing.B) {
	for b.Loop() {
		s, r := benchStore(b)
		ctx, stop := context.WithCancel(b.Context())
		var running sync.WaitGroup
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			b.Fatal(err)
		}
		running.Go(func() { s.Run(ctx) })
		running.Go(func() { _ = r.Serve(ctx, l, nil) })

		before, begun := cpuTime(b), time.Now()
		cmd := exec.CommandContext(ctx, os.Args[0])
		cmd.Env, cmd.Stderr = append(os.Environ(), benchTargetEnv+"="+l.Addr().String()), os.Stderr
		out, err := cmd.Output()
		if err != nil {
			b.Fatal(err)
		}
		var sent int
		var seconds float64
		if _, err := fmt.Sscan(string(out), &sent, &seconds); err != nil {
			b.Fatal(err)
		}
		took := time.Since(begun)
		if err := wait.Until(ctx, "every line", 10*time.Millisecond, func(context.Context) (bool, error) { return r.Connections.Load() == 0, nil }); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(sent)/seconds, "lines/s-sent(>95000)")
		b.ReportMetric(float64(int64(sent)-s.Stored.Load()), "lines-lost(=0)")
		b.ReportMetric((cpuTime(b)-before).Seconds()/took.Seconds(), "processors(<1)")
		b.ReportMetric(residentMB(b), "MB-resident(<300)")
		stop()
		running.Wait()
		b.ReportMetric(float64(s.DiskUsage())/float64(sent), "bytes/line-on-disk")
		benchSearch(b, s, "ms-search-newest", Query{Limit: 200})
		benchSearch(b, s, "ms-search-text(<1000)", Query{Filter: Filter{Text: "nobody logs this"}, Limit: 200})
		benchSearch(b, s, "ms-search-Case", Query{Filter: Filter{Text: "Nobody logs this"}, Limit: 200})
		benchSearch(b, s, "ms-search-regexp(<1000)", Query{Filter: Filter{Regexp: `back-off \d+h`}, Limit: 200})
		benchSearch(b, s, "ms-search-service+level", Query{Filter: Filter{Services: []string{"etcd"}, Level: "error"}, Limit: 200})
	}
}

func benchSearch(b *testing.B, s *Store, name string, q Query) {
	b.Helper()
	begun := time.Now()
	f, err := s.Search(b.Context(), q)
	if err != nil || len(f.Lines) == 0 && f.SearchedLines < benchNodes*benchRate*int64(benchTime/time.Second) {
		b.Fatalf("%s: of %d lines, %v", name, f.SearchedLines, err)
	}
	b.ReportMetric(float64(time.Since(begun).Microseconds())/1000, name)
}

func benchStore(b *testing.B) (*Store, *Receiver) {
	b.Helper()
	s := newTestStore(b, b.TempDir())
	nodes := []Node{}
	for i := range benchNodes {
		name := fmt.Sprintf("node-%d", i)
		nodes = append(nodes, Node{Name: name, Names: []string{name}, Addresses: loopback})
	}
	return s, newTestReceiver(s, nodes...)
}

func cpuTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func residentMB(b *testing.B) float64 {
	b.Helper()
	f, err := os.Open("/proc/self/status")
	if err != nil {
		return 0
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		var kb float64
		if n, _ := fmt.Sscanf(lines.Text(), "VmRSS: %f kB", &kb); n == 1 {
			return kb / 1024
		}
	}
	return 0
}
