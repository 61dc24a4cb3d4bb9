package logs

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
)

var loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}

func newTestStore(t testing.TB, dir string) *Store {
	t.Helper()
	s := &Store{Dir: dir, MaxBytes: 10e9, MaxAge: 24 * time.Hour, Log: slog.New(slog.DiscardHandler), Now: time.Now}
	if err := s.Open(); err != nil {
		t.Fatal(err)
	}
	return s
}

func newTestReceiver(s *Store, nodes ...Node) *Receiver {
	return &Receiver{Store: s, Log: s.Log, ListNodes: func(context.Context) ([]Node, error) { return nodes, nil }}
}

// startReceiver runs r until the test ends and returns its TCP and UDP addresses.
func startReceiver(t *testing.T, r *Receiver) (tcp, udp string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	packets, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = r.Serve(ctx, l, packets) })
	t.Cleanup(func() { stop(); running.Wait() })
	return l.Addr().String(), packets.LocalAddr().String()
}

func send(t *testing.T, network, to string, texts ...string) {
	t.Helper()
	c, err := net.Dial(network, to)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, text := range texts {
		if _, err := c.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
	}
}

func waitForLines(t *testing.T, r *Receiver, lines int64) {
	t.Helper()
	waitUntil(t, "the lines", func() bool {
		_, refused := r.RejectedSenders()
		return r.Store.Stored.Load()+refused >= lines
	})
}

func waitUntil(t *testing.T, what string, cond func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := wait.Until(ctx, what, 5*time.Millisecond, func(context.Context) (bool, error) { return cond(), nil }); err != nil {
		t.Fatal(err)
	}
}

func searchTexts(t *testing.T, s *Store, q Query) (texts []string) {
	t.Helper()
	q.Limit = max(q.Limit, 1000)
	f, err := s.Search(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range f.Lines {
		_, name := SplitNodeKey(l.Node)
		texts = append(texts, fmt.Sprintf("%s %s %s %s %s", name, l.Service, l.Level, l.Text, l.Fields))
	}
	return texts
}

func TestEachLineIsKeptForItsNode(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, t.TempDir())
	r := newTestReceiver(s, Node{ID: "d0f3k2a0000000000000", Name: "worker-1", Names: []string{"worker-1"}, Addresses: loopback})
	tcp, udp := startReceiver(t, r)
	at := time.Now().Add(-time.Minute).UTC()
	stamp := func(i int) string { return at.Add(time.Duration(i) * time.Second).Format(time.RFC3339Nano) }
	long := strings.Repeat("x", 100_000)
	send(t, "tcp", tcp,
		`{"msg":"a <b> \"c\"","node":"worker-1","talos-level":"info","talos-service":"kubelet","talos-time":"`+stamp(1)+`","err":"x \u0026 y"}`+"\n",
		`{"clock":6252819,"facility":"user","msg":"[talos] task\n","priority":"warning","seq":711,"talos-level":"warn","talos-time":"`+stamp(2)+`"}`+"\n",
		`{"msg":"`+long, `","talos-service":"etcd","talos-level":"info","talos-time":"`+stamp(3)+`"}`+"\nno JSON\n", `{"msg":"hal`)
	waitForLines(t, r, 5)
	send(t, "udp", udp, `{"msg":"by packet","talos-service":"cri","talos-level":"error","talos-time":"`+stamp(4)+`"}`)
	waitForLines(t, r, 6)

	want := []string{
		`worker-1 kubelet info a <b> "c" {"err":"x & y"}`, `worker-1 kernel warn [talos] task {"facility":"user","priority":"warning"}`,
		"worker-1 etcd info " + long + " ", "worker-1 cri error by packet ", "worker-1   no JSON ", `worker-1   {"msg":"hal `,
	}
	if got := searchTexts(t, s, Query{}); !slices.Equal(got, want) {
		t.Errorf("there are\n%.300q", got)
	}
	s.flush()
	if got := searchTexts(t, s, Query{}); !slices.Equal(got, want) {
		t.Errorf("on disk there are\n%.300q", got)
	}
	if _, ok := r.DroppedPackets(); !ok {
		t.Error("nobody says how many packets the kernel has dropped")
	}
}

func TestUnknownSendersAreRejectedAndCounted(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, t.TempDir())
	r := newTestReceiver(s, Node{ID: "d0f3k2a0000000000000", Name: "worker-1", Names: []string{"worker-1"}, Addresses: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/32")}})
	tcp, _ := startReceiver(t, r)
	send(t, "tcp", tcp, `{"msg":"a","node":"worker-1"}`+"\n", `{"msg":"b"}`+"\n")
	waitForLines(t, r, 2)
	if all, lines := r.RejectedSenders(); lines != 2 || len(all) != 1 || all[0].Address != loopback[0].Addr().String() || s.Stored.Load() != 0 {
		t.Errorf("%d lines are kept; refused are %+v", s.Stored.Load(), all)
	}

	open := newTestReceiver(s, Node{ID: "d0f3k2a0000000000000", Name: "worker-1", Names: []string{"worker-1"}})
	open.AllowFrom = loopback
	tcp, _ = startReceiver(t, open)
	send(t, "tcp", tcp, `{"msg":"a","node":"worker-1"}`+"\n", `{"msg":"b"}`+"\n")
	waitForLines(t, open, 2)
	if got := searchTexts(t, s, Query{}); !slices.Equal(got, []string{"worker-1   a ", "127.0.0.1   b "}) {
		t.Errorf("with the setting there are %q", got)
	}
}

// A node can only write into the logs of its own cluster.
func TestNamesCountWithinACluster(t *testing.T) {
	t.Parallel()
	at := func(ip string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(ip + "/32")} }
	k := newNodeIndex([]Node{
		{ID: "1", Name: "a", Cluster: "x", Names: []string{"worker-1"}, Addresses: at("10.0.0.1")},
		{ID: "2", Name: "b", Cluster: "x", Names: []string{"worker-2"}, Addresses: at("10.0.0.2")},
		{ID: "3", Name: "c", Cluster: "y", Names: []string{"worker-1"}, Addresses: at("10.0.0.3")},
		{ID: "4", Name: "d", Cluster: "y", Names: []string{"worker-4"}, Addresses: at("10.0.0.1")}, // the same private address in another cluster
	})
	for _, c := range []struct{ from, name, want string }{
		{"10.0.0.2", "", "b/2"},
		{"10.0.0.2", "worker-1", "a/1"},
		{"10.0.0.2", "worker-4", "b/2"},
		{"10.0.0.3", "worker-1", "c/3"},
		{"10.0.0.1", "worker-4", "d/4"},
		{"10.0.0.1", "", "10.0.0.1"},
		{"10.0.0.9", "worker-2", ""},
		{"10.0.0.1", "c/3", "c_3"},
	} {
		if got, _ := k.identify(netip.MustParseAddr(c.from), c.name, false); got != c.want {
			t.Errorf("%s that says %q is %q, want %q", c.from, c.name, got, c.want)
		}
	}
}

// The accept loop must end however the goroutines are scheduled.
func TestAReceiverAlwaysEnds(t *testing.T) {
	t.Parallel()
	r := newTestReceiver(newTestStore(t, t.TempDir()))
	for range 2000 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		time.AfterFunc(50*time.Microsecond, stop)
		if err := r.Serve(ctx, l, nil); err != nil {
			t.Fatal(err)
		}
	}
}

// fillStore adds lines for two nodes, one second apart, and flushes after every flushAfter lines.
func fillStore(s *Store, begin time.Time, lines, flushAfter int) {
	p := parser{maxAge: s.MaxAge}
	for i := range lines {
		at := begin.Add(time.Duration(i) * time.Second)
		p.parse(fmt.Appendf(nil, `{"msg":"line %d","talos-level":%q,"talos-service":"s%d","talos-time":%q}`, i, Levels[i%4], i%3, at.UTC().Format(time.RFC3339Nano)), s.Now())
		s.add(fmt.Sprintf("n%d", i%2), at.UnixNano(), at.UnixNano(), 1, p.appendRecord(nil))
		if i%flushAfter == flushAfter-1 {
			s.flush()
		}
	}
}

func TestLinesAreFoundInTheirOrder(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, t.TempDir())
	begin := time.Now().Add(-time.Hour).Truncate(time.Second)
	fillStore(s, begin, 1000, 30)
	numbers := func(q Query) (all []int, ids []string) {
		t.Helper()
		f, err := s.Search(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range f.Lines {
			n := 0
			_, _ = fmt.Sscanf(l.Text, "line %d", &n)
			all, ids = append(all, n), append(ids, l.ID())
		}
		return all, ids
	}
	newest, ids := numbers(Query{Limit: 3})
	if !slices.Equal(newest, []int{997, 998, 999}) {
		t.Errorf("the newest are %v", newest)
	}
	if older, _ := numbers(Query{Limit: 3, Before: ids[0]}); !slices.Equal(older, []int{994, 995, 996}) {
		t.Errorf("before them are %v", older)
	}
	oldest, ids := numbers(Query{Limit: 3, PreferOldest: true})
	if !slices.Equal(oldest, []int{0, 1, 2}) {
		t.Errorf("the oldest are %v", oldest)
	}
	if next, _ := numbers(Query{Limit: 3, PreferOldest: true, After: ids[2]}); !slices.Equal(next, []int{3, 4, 5}) {
		t.Errorf("after them are %v", next)
	}

	for _, c := range []struct {
		what string
		f    Filter
		want []int
	}{
		{"a node", Filter{Nodes: []string{"n1"}, Since: begin.Add(994 * time.Second)}, []int{995, 997, 999}},
		{"a service", Filter{Services: []string{"s0"}, Since: begin.Add(990 * time.Second), Until: begin.Add(999 * time.Second)}, []int{990, 993, 996}},
		{"a level and worse", Filter{Level: "warn", Since: begin.Add(992 * time.Second)}, []int{994, 995, 998, 999}},
		{"a text", Filter{Text: "line 99"}, []int{99, 990, 991, 992, 993, 994, 995, 996, 997, 998, 999}},
		{"a text in another case", Filter{Text: "Line 99"}, nil},
		{"what is before the text only", Filter{Text: "info s"}, nil},
		{"a regular expression", Filter{Regexp: `ne (12|9[0-9]0)$`}, []int{12, 900, 910, 920, 930, 940, 950, 960, 970, 980, 990}},
	} {
		if got, _ := numbers(Query{Filter: c.f, Limit: 20}); !slices.Equal(got, c.want) {
			t.Errorf("by %s there are %v, want %v", c.what, got, c.want)
		}
	}
	for _, f := range []Filter{{Level: "loud"}, {Regexp: "("}, {Regexp: "a", Text: "b"}} {
		if f.Validate() == nil {
			t.Errorf("%+v is taken", f)
		}
	}
}

// However the last write was cut off, earlier lines survive a restart and new ones can be added.
func TestLogsSurviveACrash(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := newTestStore(t, dir)
	fillStore(s, time.Now().Add(-time.Hour), 40, 10)
	files, err := filepath.Glob(filepath.Join(dir, "n0", "*"+openSuffix))
	if err != nil || len(files) != 1 {
		t.Fatalf("there are %v, %v", files, err)
	}
	text, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	for cut := 1; cut < len(text)/4; cut += 7 {
		if err := os.WriteFile(files[0], text[:len(text)-cut], 0o600); err != nil {
			t.Fatal(err)
		}
		again := newTestStore(t, dir)
		if got := searchTexts(t, again, Query{Filter: Filter{Nodes: []string{"n0"}}}); len(got) != 15 {
			t.Fatalf("without the last %d bytes there are %d lines", cut, len(got))
		}
		all, err := filepath.Glob(filepath.Join(dir, "n0", "*"))
		if err != nil || len(all) != 1 {
			t.Fatalf("there are %v, %v", all, err)
		}
		if err := os.Remove(all[0]); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLinesBeyondTheAgeAndSizeLimitsAreRemoved(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, t.TempDir())
	now := time.Now()
	s.Now = func() time.Time { return now }
	for range 3 {
		fillStore(s, now.Add(-time.Minute), 60, 60)
		now = now.Add(maxFileAge + time.Hour)
		fillStore(s, now.Add(-time.Minute), 2, 2) // the files reach their maximum age
	}
	if got := len(searchTexts(t, s, Query{})); got != 186 {
		t.Fatalf("there are %d lines", got)
	}
	s.MaxAge = maxFileAge + 2*time.Hour
	s.trim()
	if got := len(searchTexts(t, s, Query{})); got != 124 {
		t.Errorf("after a day there are %d lines", got)
	}
	s.MaxBytes = 1
	s.trim()
	if got := len(searchTexts(t, s, Query{})); got != 0 {
		t.Errorf("without room there are %d lines", got)
	}
}

func TestFailedCompactionKeepsTheLines(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, t.TempDir())
	fillStore(s, time.Now().Add(-time.Hour), 10, 2)
	for _, n := range s.allNodes() {
		// As on a full disk, the temporary file exists but cannot be written.
		if err := os.Symlink("missing/file", n.files[0].path+".new"); err != nil {
			t.Fatal(err)
		}
		if s.compactFile(n, n.files[0]) == nil {
			t.Fatal("compaction succeeded, want an error")
		}
	}
	if got := len(searchTexts(t, s, Query{})); got != 10 {
		t.Errorf("found %d lines, want 10", got)
	}
}

// A quiet node's chunks are compacted. A concurrent search sees each line once.
func TestSmallChunksAreCompacted(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, t.TempDir())
	fillStore(s, time.Now().Add(-time.Hour), 2*maxFileChunks+20, 2)
	for _, n := range s.allNodes() {
		if f := n.files[0]; len(n.files) != 1 || f.chunks > 20 || f.lines != maxFileChunks+10 {
			t.Errorf("%s has %d files, the first of %d pieces and %d lines", n.key, len(n.files), f.chunks, f.lines)
		}
	}
	if f, err := s.Search(t.Context(), Query{Limit: 5000}); err != nil || len(f.Lines) != 2*maxFileChunks+20 || f.More {
		t.Errorf("there are %d lines, %v", len(f.Lines), err)
	}
}

// If the disk accepts no writes, lines are lost and counted, but nothing else fails.
func TestAFullDiskCostsLinesOnly(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "logs")
	s := newTestStore(t, dir)
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir, nil, 0o600); err != nil { // blocks creating the directory
		t.Fatal(err)
	}
	fillStore(s, time.Now().Add(-time.Hour), 10, 10)
	if s.Lost.Load() != 10 || s.Stored.Load() != 0 || *s.lostReason.Load() == "" {
		t.Errorf("%d lines are kept, %d lost", s.Stored.Load(), s.Lost.Load())
	}
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	fillStore(s, time.Now().Add(-time.Hour), 10, 10)
	if got := len(searchTexts(t, s, Query{})); got != 10 {
		t.Errorf("with room again there are %d lines", got)
	}
}

func TestFollowersGetEachLineOnce(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, t.TempDir())
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { fillStore(s, time.Now().Add(-time.Hour), 3000, 100) })
	found, f, err := s.Follow(ctx, Query{Limit: 5000, Filter: Filter{Nodes: []string{"n1"}}})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	all := found.Lines
	for len(all) < 1500 {
		lines, missed, err := f.Next(ctx)
		if err != nil || missed > 0 {
			t.Fatalf("%d missed, %v", missed, err)
		}
		all = append(all, lines...)
	}
	for i, l := range all {
		if l.Text != fmt.Sprintf("line %d", 2*i+1) {
			t.Fatalf("line %d is %q", i, l.Text)
		}
	}
}

// Results are cut off by size, so long lines cannot exhaust memory.
func TestASearchResultIsBounded(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, t.TempDir())
	begin := time.Now().Add(-time.Hour)
	const lines = 40
	for i := range lines {
		at := begin.Add(time.Duration(i) * time.Second)
		s.add("n", at.UnixNano(), at.UnixNano(), 1, append(at.UTC().AppendFormat(nil, timeLayout), " info a "+strings.Repeat("x", 1<<20)+"\n"...))
		s.flush()
	}
	f, err := s.Search(t.Context(), Query{Limit: lines})
	if err != nil || !f.More || len(f.Lines) < 10 || len(f.Lines) > 16 {
		t.Fatalf("there are %d lines, more: %v, %v", len(f.Lines), f.More, err)
	}
	if last := f.Lines[len(f.Lines)-1].At; !last.Equal(begin.Add((lines - 1) * time.Second)) {
		t.Errorf("the newest is of %s", last)
	}
}
