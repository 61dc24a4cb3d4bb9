package app

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"
)

// A load balancer learns of a shutdown before the replica stops serving.
func TestAManagerKeepsServingWhileItDrains(t *testing.T) {
	s := nowhere(t, t.TempDir())
	s.DrainDelay = 5 * time.Second
	a := newApp(t, s)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx, l) }()
	ask := func(path string) int {
		r, err := http.Get("http://" + l.Addr().String() + path)
		if err != nil {
			return 0
		}
		r.Body.Close()
		return r.StatusCode
	}
	if code := ask("/readyz"); code != http.StatusOK {
		t.Fatalf("while it runs: %d", code)
	}
	stop()
	for ask("/readyz") == http.StatusOK {
		time.Sleep(time.Millisecond)
	}
	if ready, works := ask("/readyz"), ask("/healthz"); ready != http.StatusServiceUnavailable || works != http.StatusOK {
		t.Errorf("once it shall stop: readyz %d, healthz %d", ready, works)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if code := ask("/readyz"); code != 0 {
		t.Errorf("in the end: %d", code)
	}
}
