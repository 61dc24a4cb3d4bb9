// Package kubeapi simulates Kubernetes. Each cluster has one state (the content of its etcd), any number of API servers that
// work with unmodified kubectl and client-go, a kubelet per node, and the controllers that matter to a node's life cycle: node
// lifecycle, daemon sets, deployments, scheduler, disruption budgets, certificate requests and garbage collection.
//
//	kubelet starts: (absent) --register--> NotReady --1 to 10 s--> Ready; Talos adds its labels meanwhile
//	shutdown:       Ready --NodeShutdown--> cordoned, NotReady at once --40 s silent--> Unknown
//	power cut:      Ready --40 s silent--> Unknown
//	comes back:     the same Node object turns Ready, and Talos removes its own cordon
//
// It runs no containers: pods only report that they run. Its only admission plugins are NamespaceLifecycle and NodeRestriction
// for nodes. It has no custom resources. system:masters may do everything, nodes what kubelets do, and others what RBAC allows
// them, with the built-in roles view, edit, admin and cluster-admin. Server-side apply merges without tracking field owners.
// Except for lists of pods, responses are JSON even if the client prefers protobuf. It imports none of the manager's code.
//
// This small API serves the demo and the short tests, and gets only what they need. For all else, NewReal puts a real
// control plane behind the same kubelets.
package kubeapi

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Kubernetes holds the clusters of one world. It implements world.Kubernetes.
type Kubernetes struct {
	// Cloud serves the pods of Hetzner's cloud controller and CSI driver. Set it before the first cluster starts.
	Cloud CloudAPI

	world      *world.World
	newBackend func(*cluster) backend

	mu       sync.Mutex
	clusters map[string]*cluster

	clockOffsets    sync.Map // by node
	cloudController atomic.Bool

	nodePorts sync.Map // *nodePorts, by boot ID
}

var _ world.Kubernetes = (*Kubernetes)(nil)

// New returns a Kubernetes without clusters.
func New(w *world.World) *Kubernetes {
	return &Kubernetes{world: w, newBackend: newSimulatedBackend, clusters: map[string]*cluster{}}
}

func (k *Kubernetes) getOrCreateCluster(name string) *cluster {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.clusters[name]
	if c == nil {
		c = newCluster(k.world, name)
		c.cloud, c.cloudController = k.Cloud, &k.cloudController
		c.backend = k.newBackend(c)
		k.clusters[name] = c
	}
	return c
}

// ServeAPI serves a cluster's API on l until ctx ends, and runs the cluster's controllers unless another API server already
// does. It closes l and returns when no request is in flight.
func (k *Kubernetes) ServeAPI(ctx context.Context, clusterName string, l net.Listener, conf world.APIServer) {
	c := k.getOrCreateCluster(clusterName)
	s := &apiServer{cluster: c, conf: conf, clockOffsets: &k.clockOffsets}
	if err := c.backend.initialize(conf); err != nil {
		if ctx.Err() == nil {
			k.world.Log.Error("kubernetes API server cannot start", "cluster", clusterName, "node", conf.Node, "error", err)
		}
		l.Close()
		return
	}
	c.addServer(s)
	defer c.removeServer(s)

	server := &http.Server{
		Handler:     s,
		TLSConfig:   serverTLSConfig(conf.TLS),
		ErrorLog:    log.New(io.Discard, "", 0), // the client reports failed handshakes
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	var wg sync.WaitGroup
	wg.Go(func() { <-ctx.Done(); server.Close() })
	wg.Go(func() { c.runControllers(ctx) })
	err := server.ServeTLS(l, "", "")
	if ctx.Err() == nil {
		k.world.Log.Error("kubernetes API server stopped", "cluster", clusterName, "node", conf.Node, "error", err)
	}
	wg.Wait()
	s.inflight.Wait()
}

// SetClockOffset makes the API server on a node report a time that is d ahead. It affects only the Date header.
func (k *Kubernetes) SetClockOffset(node string, d time.Duration) { k.clockOffsets.Store(node, d) }

// DeleteCluster discards the state of a cluster. Watches end with 410 Gone, as after wiping etcd.
func (k *Kubernetes) DeleteCluster(clusterName string) { k.getOrCreateCluster(clusterName).wipe() }
