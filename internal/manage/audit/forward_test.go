package audit_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage/audit"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func addEntries(t *testing.T, s *store.Store, n int) {
	t.Helper()
	for range n {
		check(t, s.AddAuditEntry(t.Context(), store.AuditEntry{Action: "rule.create", Text: "two\nlines"}))
	}
}

// webhook notes the numbers that it takes, and fails from failFrom on.
type webhook struct {
	mu       sync.Mutex
	got      []int64
	failFrom int64
}

func (h *webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var e client.AuditEntry
	if _, password, _ := r.BasicAuth(); json.NewDecoder(r.Body).Decode(&e) != nil || password != "s3cret" || h.failFrom > 0 && e.Seq >= h.failFrom {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	h.got = append(h.got, e.Seq)
}

func TestAReceiverThatWasAwayGetsEachEntryOnceAndInOrder(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		hook := &webhook{failFrom: 3}
		server := httptest.NewServer(hook)
		defer server.Close()
		r, err := audit.NewWebhook(strings.Replace(server.URL, "//", "//user:s3cret@", 1)+"/s3cret", nil)
		check(t, err)
		now := time.Now()
		f := &audit.Forwarder{Store: s, Receivers: []audit.Receiver{r}, Now: func() time.Time { return now }}

		addEntries(t, s, 5)
		if err := f.CatchUp(t.Context(), r); err == nil {
			t.Error("no error")
		}
		statuses, err := f.Statuses(t.Context())
		if err != nil || statuses[0].Unsent != 3 || !strings.Contains(statuses[0].Problem, "status 502") {
			t.Errorf("%+v, %v", statuses, err)
		}

		hook.failFrom, now = 0, now.Add(time.Minute)
		var replicas sync.WaitGroup
		for range 3 {
			replicas.Go(func() {
				if err := f.CatchUp(t.Context(), r); err != nil {
					t.Error(err)
				}
			})
		}
		replicas.Wait()
		statuses, err = f.Statuses(t.Context())
		if !slices.Equal(hook.got, []int64{1, 2, 3, 4, 5}) || err != nil || statuses[0] != (audit.Status{Receiver: "webhook"}) {
			t.Errorf("got %v; %+v, %v", hook.got, statuses, err)
		}

		server.Close()
		addEntries(t, s, 1)
		if err := f.CatchUp(t.Context(), r); err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("error: %v", err)
		}
	})
}

// The cursor is that of a replica that died while it sent, restored into a database whose entries have other numbers.
func TestAStaleCursorLosesNothing(t *testing.T) {
	s := storetest.SQLite(t).Open(t)
	addEntries(t, s, 2)
	_, err := s.SwapAuditCursor(t.Context(), "r", store.AuditCursor{}, store.AuditCursor{Seq: 1, ID: "other", BusyUntil: time.Now().UTC()})
	check(t, err)

	got := make(chan int64)
	r := audit.Receiver{Name: "r", Send: func(_ context.Context, entries []client.AuditEntry) (int, error) {
		for _, e := range entries {
			got <- e.Seq
		}
		return len(entries), nil
	}}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		(&audit.Forwarder{Store: s, Receivers: []audit.Receiver{r}, Log: slog.Default(), Now: time.Now}).Run(ctx)
	})

	first, second := <-got, <-got
	addEntries(t, s, 1)
	if third := <-got; first != 1 || second != 2 || third != 3 {
		t.Errorf("got %d, %d, %d", first, second, third)
	}
	stop()
	running.Wait()
}

// readFrames reads messages that are framed by octet counting.
func readFrames(conn net.Conn) (all []string) {
	defer conn.Close()
	for r := bufio.NewReader(conn); ; {
		var length int
		if _, err := fmt.Fscanf(r, "%d", &length); err != nil {
			return all
		}
		message := make([]byte, 1+length)
		if _, err := io.ReadFull(r, message); err != nil {
			return all
		}
		all = append(all, string(message[1:]))
	}
}

func TestSyslogOverTLS(t *testing.T) {
	certified := httptest.NewTLSServer(nil)
	defer certified.Close()
	l, err := tls.Listen("tcp", "127.0.0.1:0", certified.TLS)
	check(t, err)
	defer l.Close()
	got := make(chan []string, 2)
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			got <- readFrames(conn)
		}
	}()
	entries := []client.AuditEntry{
		{Seq: 1, At: time.Unix(1, 0), Result: "done", Text: "zwölf\nlines"},
		{Seq: 2, Result: "refused", Changes: []client.AuditChange{{After: strings.Repeat("x", 9000)}}},
	}

	untrusting, err := audit.NewSyslog("syslog+tls://"+l.Addr().String(), nil, nil)
	check(t, err)
	if n, err := untrusting.Send(t.Context(), entries); n != 0 || err == nil || len(<-got) != 0 {
		t.Errorf("an unknown authority: %d, %v", n, err)
	}

	r, err := audit.NewSyslog("syslog+tls://"+l.Addr().String(), nil, certified.Client().Transport.(*http.Transport).TLSClientConfig)
	check(t, err)
	_, err = r.Send(t.Context(), entries)
	check(t, err)
	want := `^<109>1 1970-01-01T00:00:01.000000Z \S+ talos-manager - audit - \{"seq":1,.*zwölf\\nlines"\}\n<108>1 .*too long for syslog"\}\]\}$`
	if text := strings.Join(<-got, "\n"); !regexp.MustCompile(want).MatchString(text) {
		t.Errorf("got %s", text)
	}
}

// The kernel takes connections and data for a receiver that hangs.
func TestEntriesThatSyslogDidNotReadAreNotSent(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer l.Close()
	r, err := audit.NewSyslog("syslog+tcp://"+l.Addr().String(), nil, nil)
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if n, err := r.Send(ctx, []client.AuditEntry{{Seq: 1}}); n != 0 || err == nil {
		t.Errorf("%d, %v", n, err)
	}
}

func TestAnExportHasEveryEntry(t *testing.T) {
	s := storetest.SQLite(t).Open(t)
	const n = 501 // more than a batch
	check(t, s.Edit(t.Context(), "fill", nil, func(e *store.Edit) (err error) {
		for i := 0; i < n && err == nil; i++ {
			err = e.Audit(t.Context(), "anna", "rule.create", "", "", "two\nlines")
		}
		return err
	}))
	w := httptest.NewRecorder()
	audit.ServeExport(t.Context(), s, client.AuditFilter{Person: "anna"}, w)
	lines := slices.Collect(strings.Lines(w.Body.String()))
	if len(lines) != n || !strings.HasPrefix(lines[0], `{"seq":1,`) || !strings.HasPrefix(lines[n-1], `{"seq":501,`) {
		t.Errorf("%d lines, the first %s", len(lines), lines[0])
	}
}
