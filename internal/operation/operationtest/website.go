package operationtest

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Website answers every request with Status.
type Website struct {
	Status atomic.Int64
}

func (s *Website) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Location", "http://10.0.0.1/")
	w.WriteHeader(int(s.Status.Load()))
}

// AddWebsiteGate gives the cluster gates for its nodes, pods and etcd, and the gate "shop" for the returned website.
func (l *Lab) AddWebsiteGate(t *testing.T) *Website {
	t.Helper()
	listener, err := l.Sim.World.Net.Listen("198.51.100.80:80")
	if err != nil {
		t.Fatal(err)
	}
	s := &Website{}
	s.Status.Store(http.StatusOK)
	site := &http.Server{Handler: s, ReadHeaderTimeout: time.Minute}
	go func() { _ = site.Serve(listener) }()
	t.Cleanup(func() { _ = site.Close() })
	for _, g := range []fleet.Gate{{Name: "nodes"}, {Name: "pods"}, {Name: "etcd"}, {Name: "shop", URL: "http://198.51.100.80/health", StableFor: time.Minute, Timeout: 3 * time.Minute}} {
		if _, err := l.Manager.SetGate(t.Context(), "test", "prod", g); err != nil {
			t.Fatal(err)
		}
	}
	return s
}
