package bootconfig

import (
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// addServers stores worker-1, two servers that share an address, and one that its account no longer lists.
func addServers(t *testing.T, s *store.Store) {
	t.Helper()
	a, err := s.CreateAccount(t.Context(), fleet.Account{Name: "cloud", Provider: fleet.HetznerCloud, Token: "x"})
	if err != nil {
		t.Fatal(err)
	}
	all := []fleet.Server{
		{ProviderID: "1", Name: "worker-1", IPv4: "203.0.113.9", IPv6: "2001:db8:1::1", IPv6Net: "2001:db8:1::/64"},
		{ProviderID: "2", Name: "twin-1", IPv4: "203.0.113.10"},
		{ProviderID: "3", Name: "twin-2", IPv4: "203.0.113.10"},
		{ProviderID: "4", Name: "returned", IPv4: "203.0.113.11"},
	}
	for _, listed := range [][]fleet.Server{all, all[:3]} {
		if _, err := s.SyncServers(t.Context(), a.ID, listed, nil, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
}

// newReplica returns a handler without a renderer, so it could not send a config.
func newReplica(s *store.Store, now *time.Time) *Handler {
	return &Handler{Store: s, Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return *now }, Proxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
}

func allEvents(t *testing.T, s *store.Store) []fleet.Event {
	t.Helper()
	events, err := s.Events(t.Context(), store.EventFilter{})
	if err != nil {
		t.Fatal(err)
	}
	return events
}

func TestAServerThatAsksWithoutAnInstallIsNamed(t *testing.T) {
	s, now := storetest.SQLite(t).Open(t), time.Now()
	addServers(t, s)
	for _, tc := range []struct {
		why, query, from, forwarded string
		status                      int
		named                       bool
	}{
		{"no UUID", "", "203.0.113.9", "", 403, true},
		{"a UUID", "?uuid=" + uuid, "203.0.113.9", "", 425, true},
		{"the code of an earlier install", "?uuid=" + uuid + "&code=OLD", "203.0.113.9", "", 403, true},
		{"its IPv6 network", "", "[2001:db8:1::abcd]", "", 403, true},
		{"IPv4 at an IPv6 socket", "", "[::ffff:203.0.113.9]", "", 403, true},
		{"behind our proxy", "", "10.1.2.3", "198.51.100.1, 203.0.113.9", 403, true},
		{"its address, claimed before our proxy", "", "10.1.2.3", "203.0.113.9, 198.51.100.1", 403, false},
		{"its address, claimed without a proxy", "", "198.51.100.1", "203.0.113.9", 403, false},
		{"a stranger", "", "198.51.100.1", "", 403, false},
		{"a stranger with a UUID", "?uuid=" + uuid, "198.51.100.1", "", 425, false},
		{"the next IPv6 network", "", "[2001:db8:1:1::1]", "", 403, false},
		{"an address of two servers", "", "203.0.113.10", "", 403, false},
		{"the former address of a server", "", "203.0.113.11", "", 403, false},
	} {
		now = now.Add(eventInterval)
		before := len(allEvents(t, s))
		status, body := get(newReplica(s, &now), "/config"+tc.query, tc.from, tc.forwarded)
		if status != tc.status || body != rejectionText+"\n" {
			t.Errorf("%s: got %d %q", tc.why, status, body)
		}
		events := allEvents(t, s)
		if added := events[:len(events)-before]; tc.named != (len(added) > 0) || tc.named && !strings.HasPrefix(added[0].Text, "worker-1 requested a machine config") {
			t.Errorf("%s: the new events are %+v", tc.why, added)
		}
	}
}

func TestReplicasAddOneEventAnHour(t *testing.T) {
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		s, begun := d.Open(t), time.Now()
		addServers(t, s)
		now := begun
		replicas := []*Handler{newReplica(s, &now), newReplica(s, &now), newReplica(s, &now)}
		for _, step := range []struct {
			after time.Duration
			want  int
		}{{0, 1}, {30 * time.Minute, 1}, {59 * time.Minute, 1}, {61 * time.Minute, 2}, {120 * time.Minute, 2}, {122 * time.Minute, 3}} {
			now = begun.Add(step.after)
			replicas[0] = newReplica(s, &now) // it has restarted
			var wg sync.WaitGroup
			for i := range 30 {
				wg.Go(func() { get(replicas[i%3], "/config", []string{"203.0.113.9", "[2001:db8:1::2]"}[i%2], "") })
			}
			wg.Wait()
			if events := allEvents(t, s); len(events) != step.want {
				t.Fatalf("after %s there are %d events, want %d", step.after, len(events), step.want)
			}
		}
	})
}

func TestAFloodWithoutUUIDNeedsNoDatabase(t *testing.T) {
	s, now := storetest.SQLite(t).Open(t), time.Now()
	addServers(t, s)
	h := newReplica(s, &now)
	get(h, "/config", "203.0.113.9", "")

	h.Store = nil // any use would panic
	for range 100 {
		for _, from := range []string{"203.0.113.9", "[2001:db8:1::7]", "198.51.100.1"} {
			if status, _ := get(h, "/config", from, ""); status != http.StatusForbidden {
				t.Fatalf("%s got %d", from, status)
			}
		}
	}
}
