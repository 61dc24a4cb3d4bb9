package logs

import (
	"bufio"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/freeport"
)

// startForwarder runs a forwarder until the test ends.
func startForwarder(t *testing.T, s *Store, to string) *Forwarder {
	t.Helper()
	f, err := NewForwarder(to, http.DefaultClient, (&net.Dialer{}).DialContext, s.Log)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { f.Run(ctx, s) })
	t.Cleanup(func() { stop(); running.Wait() })
	waitUntil(t, "it follows", func() bool {
		s.mu.RLock()
		defer s.mu.RUnlock()
		return len(s.followers) > 0
	})
	return f
}

// sampleTime returns the arrival time of the sample lines.
func sampleTime() time.Time { return time.Date(2026, 12, 21, 17, 0, 0, 5000, time.UTC) }

// addSampleLines adds a service line, a kernel line and a plain line.
func addSampleLines(s *Store) {
	now := sampleTime()
	s.Now = sampleTime
	p := parser{maxAge: time.Hour}
	var text []byte
	for _, line := range []string{
		`{"msg":"a <b>","talos-level":"warn","talos-service":"kubelet","talos-time":"2026-12-21T17:00:00.000001Z","err":"c"}`,
		`{"msg":"link\n","facility":"kern","priority":"info","seq":1,"talos-level":"info","talos-time":"2026-12-21T17:00:00.000002Z"}`,
		"two\tparts",
	} {
		p.parse([]byte(line), now)
		text = p.appendRecord(text)
	}
	s.add(NodeKey("d0f3k2a0000000000000", "worker-1"), now.UnixNano(), now.UnixNano(), 3, text)
}

func TestLokiGetsLinesWithTheLabelsOfTheGuide(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var got []string
	tries := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if tries++; tries == 1 {
			http.Error(w, "not ready", http.StatusServiceUnavailable)
			return
		}
		user, password, _ := r.BasicAuth()
		zipped, err := gzip.NewReader(r.Body)
		if err != nil || r.URL.Path != "/loki/api/v1/push" || r.Header.Get("X-Scope-OrgID") != "ops" || user+password != "mepw" {
			t.Errorf("%s %s %v", r.URL, r.Header, err)
			return
		}
		var body struct{ Streams []lokiStream }
		if err := json.NewDecoder(zipped).Decode(&body); err != nil {
			t.Error(err)
		}
		for _, s := range body.Streams {
			got = append(got, fmt.Sprint(s.Labels, s.Values))
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	defer server.Close()
	s := newTestStore(t, t.TempDir())
	f := startForwarder(t, s, strings.Replace(server.URL, "://", "://me:pw@", 1)+"?tenant=ops")
	addSampleLines(s)
	waitUntil(t, "Loki has them", func() bool { return f.Sent.Load() == 3 })
	mu.Lock()
	defer mu.Unlock()
	want := []string{
		`map[hostname:worker-1 service:kubelet] [[1797872400000001000 {"err":"c","msg":"a <b>","talos-level":"warn","talos-service":"kubelet","talos-time":"2026-12-21T17:00:00.000001Z"}]]`,
		`map[facility:kern hostname:worker-1] [[1797872400000002000 {"facility":"kern","msg":"link","priority":"info","talos-level":"info","talos-time":"2026-12-21T17:00:00.000002Z"}]]`,
		`map[hostname:worker-1] [[1797872400000005000 {"msg":"two\tparts","talos-level":"info","talos-time":"2026-12-21T17:00:00.000005Z"}]]`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("it got\n%s", strings.Join(got, "\n"))
	}
	if strings.Contains(f.Name, "pw") || f.LastError() != "" {
		t.Errorf("it is called %s, with the problem %q", f.Name, f.LastError())
	}
}

func TestLinesThatTheTargetRejectsAreCounted(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "entry too far behind", http.StatusBadRequest)
	}))
	defer server.Close()
	s := newTestStore(t, t.TempDir())
	f := startForwarder(t, s, server.URL)
	addSampleLines(s)
	waitUntil(t, "they are lost", func() bool { return f.Lost.Load() == 3 })
	if f.LastError() != "HTTP 400: entry too far behind" {
		t.Errorf("the problem is %q", f.LastError())
	}
}

func TestSyslogGetsMessages(t *testing.T) {
	t.Parallel()
	want := []string{
		`<28>1 2026-12-21T17:00:00.000001Z worker-1 kubelet - - - a <b> {"err":"c"}`,
		`<6>1 2026-12-21T17:00:00.000002Z worker-1 kernel - - - link`,
		"<30>1 2026-12-21T17:00:00.000005Z worker-1 - - - - two\tparts",
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer packets.Close()

	s := newTestStore(t, t.TempDir())
	startForwarder(t, s, "syslog+tcp://"+l.Addr().String())
	addSampleLines(s)
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	in := bufio.NewReader(c)
	for _, message := range want {
		size := 0
		if _, err := fmt.Fscanf(in, "%d ", &size); err != nil {
			t.Fatal(err)
		}
		text := make([]byte, size)
		if _, err := io.ReadFull(in, text); err != nil || string(text) != message {
			t.Errorf("over TCP it got %q, %v", text, err)
		}
	}

	s = newTestStore(t, t.TempDir())
	startForwarder(t, s, "syslog+udp://"+packets.LocalAddr().String())
	addSampleLines(s)
	for _, message := range want {
		text := make([]byte, 1000)
		n, _, err := packets.ReadFrom(text)
		if err != nil || string(text[:n]) != message {
			t.Errorf("over UDP it got %q, %v", text[:n], err)
		}
	}
}

// A second manager, or any other receiver of Talos logs, gets lines in the nodes' own format.
func TestLinesAreForwardedInTalosFormat(t *testing.T) {
	t.Parallel()
	second := newTestReceiver(newTestStore(t, t.TempDir()), Node{ID: "d0f3k2a0000000000000", Name: "worker-1", Names: []string{"worker-1"}, Addresses: loopback})
	second.Store.Now = sampleTime // otherwise the sample lines would eventually be too old
	tcp, udp := startReceiver(t, second)
	for i, to := range []string{"tcp://" + tcp, "udp://" + udp} {
		s := newTestStore(t, t.TempDir())
		startForwarder(t, s, to)
		addSampleLines(s)
		waitForLines(t, second, int64(3*(i+1)))
	}
	want := []string{`worker-1 kubelet warn a <b> {"err":"c"}`, `worker-1 kernel info link {"facility":"kern","priority":"info"}`, "worker-1  info two\tparts "}
	if got := searchTexts(t, second.Store, Query{}); len(got) != 6 || !slices.Equal(slices.Compact(got), want) {
		t.Errorf("the other one has\n%q", got)
	}
}

// The target restarts between two lines, as for an update. The second line must not be lost in the old connection.
func TestLinesArriveAfterTheTargetRestarts(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", freeport.Address(t))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	s := newTestStore(t, t.TempDir())
	f := startForwarder(t, s, "tcp://"+l.Addr().String())
	for i := range 3 {
		text := fmt.Sprintf("line %d", i)
		p := parser{maxAge: s.MaxAge}
		p.parse([]byte(`{"msg":"`+text+`"}`), s.Now())
		s.add("n", p.at.UnixNano(), p.at.UnixNano(), 1, p.appendRecord(nil))
		c, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		got, err := bufio.NewReader(c).ReadString('\n')
		if err != nil || !strings.Contains(got, text) {
			t.Errorf("after %d restarts it got %q, %v", i, got, err)
		}
		c.Close()
		waitUntil(t, "the end of the connection to be heard", func() bool {
			select {
			case <-f.target.(*socketTarget).closed:
				return true
			default:
				return false
			}
		})
	}
	if f.Sent.Load() != 3 || f.Lost.Load() != 0 {
		t.Errorf("sent are %d, lost %d", f.Sent.Load(), f.Lost.Load())
	}
}

// While the target is down, lines are buffered up to a limit. The overflow is counted.
func TestTheForwardBufferIsBounded(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, t.TempDir())
	_, f, err := s.Follow(t.Context(), Query{})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	f.queuedBytes.Store(maxQueuedBytes - 2<<20) // simulate a backlog
	line := append(time.Now().UTC().AppendFormat(nil, timeLayout), " info a "+strings.Repeat("x", 1<<20)+"\n"...)
	for range 5 {
		s.add("n", 1, 1, 1, line)
	}
	lines, missed := 0, int64(0)
	for missed == 0 {
		some, m, err := f.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		lines, missed = lines+len(some), m
	}
	if missed != 3 {
		t.Errorf("%d lines were missed after %d", missed, lines)
	}
}

func TestWrongAddressesAreRefused(t *testing.T) {
	t.Parallel()
	for _, to := range []string{"", "loki:3100", "ftp://a", "syslog+tcp://a", "http://"} {
		if _, err := NewForwarder(to, nil, nil, nil); err == nil {
			t.Errorf("%q is taken", to)
		}
	}
}
