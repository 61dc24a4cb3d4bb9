package kubeapi

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// ControlPlane is a real etcd and API server with its controllers. See package realkube, which implements it.
type ControlPlane interface {
	Transport(user string, groups ...string) http.RoundTripper
	RunControllers(ctx context.Context, rootCAs []byte, flags ...string) error
	Snapshot(ctx context.Context) (id int, err error)
	Restore(ctx context.Context, id int) error
	Stop() error
	Restart(ctx context.Context) error
	Close() error
}

// A StartFunc starts the control plane of a cluster. workloads answers the API server's calls to pods.
type StartFunc func(ctx context.Context, cluster string, workloads http.Handler) (ControlPlane, error)

// NewReal is like New, but each cluster has one real control plane behind all its API servers. Only kubelets and the
// pods that they run remain simulated. Failures of a control plane go to the world's log, as errors.
func NewReal(w *world.World, start StartFunc) *Kubernetes {
	k := New(w)
	k.newBackend = func(c *cluster) backend {
		c.minLeaseAge = time.Second // real writes are costly
		return &realBackend{cluster: c, start: start, log: w.Log.With("cluster", c.name)}
	}
	return k
}

// realBackend uses the cluster's store as a mirror of a real API.
type realBackend struct {
	cluster *cluster
	start   StartFunc
	log     *slog.Logger
	*mirror // set by the first initialize or snapshot; until then the cluster is unavailable, and nothing writes

	mu           sync.Mutex // held while the control plane starts, stops, or handles a snapshot
	controlPlane ControlPlane
	pause        func()    // stops the mirror and the controllers; nil unless the control plane runs
	usedAt       time.Time // when it was last started or available
	isClosed     bool
}

// maxIdleTime is how long a control plane runs without an API server in front of it, as after its nodes were deleted.
// It needs half a gigabyte of memory.
const maxIdleTime = 10 * time.Minute

var errClosed = errors.New("the control plane is closed")

// ensureStarted requires b.mu.
func (b *realBackend) ensureStarted() (err error) {
	w := b.cluster.world
	defer func() { b.usedAt = time.Now() }()
	switch {
	case b.isClosed:
		return errClosed
	case b.pause != nil:
		return nil
	case b.mirror != nil:
		return b.resumeUnless(b.controlPlane.Restart(w.Context()))
	}

	if b.controlPlane, err = b.start(w.Context(), b.cluster.name, http.HandlerFunc(b.serveWorkloads)); err != nil {
		return err
	}
	b.mirror = newMirror(b.cluster.store, b.controlPlane, b.log)
	w.Go(func(ctx context.Context) {
		defer b.dropAll()
		for w.Sleep(ctx, time.Minute) {
			b.stopIfIdle()
		}
	})
	return b.resumeUnless(w.Context().Err()) // a closed world has started no goroutine
}

// resumeUnless resumes after a start of the control plane, or closes it if that start has failed with err.
func (b *realBackend) resumeUnless(err error) error {
	if err != nil {
		b.close()
		return err
	}
	b.resume()
	return nil
}

// stopIfIdle keeps the data, because a powered-off node may return, or a backup may be restored.
func (b *realBackend) stopIfIdle() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cluster.hasServers() {
		b.usedAt = time.Now()
	}
	if b.pause != nil && time.Since(b.usedAt) > b.cluster.world.RealDuration(maxIdleTime) {
		b.suspend()
		b.report("stop", b.controlPlane.Stop())
	}
}

// suspend undoes resume.
func (b *realBackend) suspend() {
	if b.pause != nil {
		b.pause()
		b.pause = nil
	}
}

// resume starts the mirror and the controllers, and returns when the mirror is current.
func (b *realBackend) resume() {
	ctx, cancel := context.WithCancel(b.cluster.world.Context())
	var running sync.WaitGroup
	b.pause = func() { cancel(); running.Wait() }
	b.mirror.start(ctx, &running)
	running.Go(func() { b.runControllers(ctx) })
}

// runControllers runs the real controllers only while an API server is available. Otherwise they would act on the
// missing heartbeats of kubelets, which in a real cluster they could not see.
func (b *realBackend) runControllers(ctx context.Context) {
	c := b.cluster
	for c.world.Sleep(ctx, nodeMonitorPeriod) {
		server := c.availableServer()
		if server == nil {
			continue
		}
		available, cancel := context.WithCancel(ctx)
		var watcher sync.WaitGroup
		watcher.Go(func() {
			defer cancel()
			for c.isAvailable() && c.world.Sleep(available, nodeMonitorPeriod) {
			}
		})
		b.report("run the controllers", b.controlPlane.RunControllers(available, server.conf.RootCAs))
		cancel()
		watcher.Wait()
	}
}

func (b *realBackend) report(action string, err error) {
	if err != nil && b.cluster.world.Context().Err() == nil {
		b.log.Error("real Kubernetes failed", "action", action, "error", err)
	}
}

func (b *realBackend) initialize(conf world.APIServer) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.ensureStarted(); err != nil {
		return err
	}
	if b.cluster.getStored(configmaps, metav1.NamespaceSystem, inventoryName) == nil {
		b.cluster.createBootstrapBindings()
		b.cluster.createTalosObjects(conf)
	}
	return nil
}

// serve passes a request on under the name in its client certificate. The real server judges bearer tokens.
func (b *realBackend) serve(s *apiServer, w http.ResponseWriter, r *http.Request) {
	user, isKnown := s.authenticate(r)
	switch segment, _, _ := strings.Cut(strings.Trim(r.URL.Path, "/"), "/"); segment {
	case "healthz", "livez", "readyz":
		if isKnown && !s.hasQuorum() {
			s.serveHealth(w, r)
			return
		}
	case "api", "apis":
		if err := s.waitForQuorum(r.Context()); err != nil {
			writeError(w, err)
			return
		}
	}
	proxy := httputil.ReverseProxy{
		Rewrite:   func(*httputil.ProxyRequest) {},
		Transport: b.controlPlane.Transport(user.name, user.groups...),
		ErrorLog:  slog.NewLogLogger(b.log.Handler(), slog.LevelDebug),
	}
	proxy.ServeHTTP(w, r)
}

// serveWorkloads stands in for metrics-server, the only pod that answers the API server.
func (b *realBackend) serveWorkloads(w http.ResponseWriter, r *http.Request) {
	if !strings.HasPrefix(r.URL.Path, "/apis/"+nodeMetrics.version.String()) {
		writeError(w, pathNotFoundError())
		return
	}
	(&apiServer{cluster: b.cluster}).serveAPI(w, r, identity{groups: []string{mastersGroup}})
}

func (b *realBackend) reconcile(ticked bool) {
	if !ticked {
		return
	}
	if b.cluster.cloudController.Load() {
		b.cluster.syncCloudNodes()
	}
	b.cluster.syncLoadBalancers()
	b.cluster.syncCSISidecars()
}

func (b *realBackend) snapshot() (id int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	err := b.ensureStarted()
	if err == nil {
		id, err = b.controlPlane.Snapshot(b.cluster.world.Context())
	}
	b.report("take a snapshot", err)
	return id
}

func (b *realBackend) restore(id int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mirror == nil || b.isClosed { // the snapshot is from another world
		return
	}
	b.suspend()
	b.report("restore a snapshot", b.resumeUnless(b.controlPlane.Restore(b.cluster.world.Context(), id)))
	b.usedAt = time.Now()
}

// dropAll closes the control plane for good. A new etcd gets another cluster name.
func (b *realBackend) dropAll() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mirror != nil && !b.isClosed {
		b.close()
	}
}

func (b *realBackend) close() {
	b.suspend()
	b.isClosed = true
	b.cluster.store.dropAll()
	if err := b.controlPlane.Close(); err != nil {
		b.log.Error("real Kubernetes failed", "action", "close", "error", err)
	}
}
