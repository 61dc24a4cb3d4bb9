package install_test

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/imagecache"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// startImageCache serves images at manager.sim and returns a function that counts the requests.
func startImageCache(t *testing.T, l *operationtest.Lab) (requests func() int) {
	t.Helper()
	cache := imagecache.New(imagecache.Options{
		Dir: t.TempDir(), MaxBytes: 1e9, Client: l.HTTP, URL: "http://manager.sim", Key: []byte("key"), Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	listener, err := l.Sim.World.Net.Listen("manager.sim:80")
	if err != nil {
		t.Fatal(err)
	}

	var mu sync.Mutex
	n := 0
	mux := http.NewServeMux()
	mux.HandleFunc(imagecache.Route, func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		n++
		mu.Unlock()
		cache.ServeHTTP(w, r)
	})
	server := &http.Server{Handler: mux}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { server.Serve(listener) })
	running.Go(func() { cache.Run(ctx) })
	t.Cleanup(func() { cancel(); server.Close(); running.Wait() })
	l.Ops.ImageCache = cache

	return func() int {
		mu.Lock()
		defer mu.Unlock()
		return n
	}
}

// An image that one machine fetched through the manager is served to the next while the factory is down.
func TestACachedImageIsServedDuringAFactoryOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1", "worker-1"}, nil)
		asked := startImageCache(t, l)
		l.StartEngine(t, workflow.Options{})
		for i, name := range []string{"control-plane-1", "worker-1"} {
			if i == 1 {
				l.Sim.Factory.SetFaults(func(f *factory.Faults) { f.Outage = -1 })
			}
			before := asked()
			op, err := l.InstallOps.Install(t.Context(), "test", name, install.Options{ViaManager: true})
			if err != nil {
				t.Fatal(err)
			}
			if op = l.Wait(t, op.ID, 90*time.Second); op.State != fleet.Succeeded {
				l.LogOperation(t, op)
				t.Fatalf("install of %s is %s", name, op.State)
			}
			if asked() == before {
				t.Errorf("%s has its image from elsewhere", name)
			}
		}
	})
}

func TestAKernelIsServedFromTheCacheToo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		asked := startImageCache(t, l)
		l.StartEngine(t, workflow.Options{})
		op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{ViaManager: true, Boot: fleet.BootKexec})
		if err != nil {
			t.Fatal(err)
		}
		if op = l.Wait(t, op.ID, 90*time.Second); op.State != fleet.Succeeded || asked() < 2 {
			l.LogOperation(t, op)
			t.Errorf("install is %s, machines asked us %d times", op.State, asked())
		}
	})
}

func TestAnUnavailableImageIsReportedBeforeTheMachineIsTouched(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		startImageCache(t, l)
		l.UsePlainImage(l.Sim.FactoryURL() + "/image/" + factory.VanillaID + "/v9.9.9/metal-amd64.raw.zst")
		l.StartEngine(t, workflow.Options{})
		op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{ViaManager: true})
		if err != nil {
			t.Fatal(err)
		}
		if op = l.Wait(t, op.ID, 60*time.Second); op.State != fleet.Failed || op.Step != "check the records" || !strings.Contains(op.Error, "404") {
			l.LogOperation(t, op)
			t.Errorf("install is %s at %q: %s", op.State, op.Step, op.Error)
		}
	})
}
