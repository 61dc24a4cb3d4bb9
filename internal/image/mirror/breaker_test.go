package mirror_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
)

// blackHole is a transport whose requests hang until the test or the client gives up.
type blackHole struct {
	requests atomic.Int64
	open     atomic.Bool   // pass requests through
	started  chan struct{} // signals each hanging request
	giveUp   chan struct{} // fails one hanging request
}

func (b *blackHole) RoundTrip(r *http.Request) (*http.Response, error) {
	b.requests.Add(1)
	if b.open.Load() {
		return http.DefaultTransport.RoundTrip(r)
	}
	b.started <- struct{}{}
	select {
	case <-b.giveUp:
		return nil, os.ErrDeadlineExceeded
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// Only one node waits for an unreachable registry. The others fail at once and fall back to the registry itself.
func TestASilentRegistryHoldsUpOneNodeOnly(t *testing.T) {
	t.Parallel()
	u := newUpstream(t)
	first, second := u.push(t, "owner/first:v1", 1), u.push(t, "owner/second:v1", 1)
	u.push(t, "owner/third:v1", 1)
	net := &blackHole{started: make(chan struct{}, 100), giveUp: make(chan struct{})}
	s := startMirror(t, options{dir: t.TempDir(), registries: []string{"ghcr.io=" + u.URL}, transport: net, tries: 3})

	asks := func(what string) string {
		resp, err := http.Get(s.URL + "/v2/owner/" + what + "?ns=ghcr.io")
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		return fmt.Sprint(resp.StatusCode, " ", string(text), err)
	}

	answer := make(chan string)
	go func() { answer <- asks("first/manifests/" + first) }()
	<-net.started // over HTTPS
	<-net.started // over plain HTTP
	s.hoursAhead.Store(1)
	close(net.giveUp)
	if got := <-answer; !strings.HasPrefix(got, "503 ") {
		t.Errorf("the first node got %s", got)
	}
	asked := net.requests.Load()
	for _, what := range []string{"second/manifests/" + second, "second/manifests/v1", "second/blobs/" + second, "first/manifests/v1"} {
		if got := asks(what); !strings.HasPrefix(got, "503 ") || !strings.Contains(got, "it was recently unreachable") {
			t.Errorf("%s: %s", what, got)
		}
	}
	if n := net.requests.Load(); n != asked {
		t.Errorf("it was asked %d times more", n-asked)
	}

	net.open.Store(true)
	s.hoursAhead.Store(2)
	if got := asks("third/manifests/v1"); !strings.HasPrefix(got, "200 ") {
		t.Errorf("when it answers again: %s", got)
	}
}
