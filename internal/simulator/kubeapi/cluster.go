package kubeapi

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// cluster is one Kubernetes cluster: its state, its API servers and its running kubelets.
type cluster struct {
	warmingUp       atomic.Bool  // see SetWarmingUp
	crashing        sync.Map     // see SetCrashing
	cloudController *atomic.Bool // see SetCloudController

	cloud         CloudAPI
	balancerSyncs map[types.UID]balancerSync // by Service; guarded by leaderLock

	backend     backend
	minLeaseAge time.Duration // wall-clock time before a kubelet renews its lease again

	*store
	name           string
	world          *world.World
	wakeup         chan struct{}                                         // signals work for the controllers
	leaderLock     chan struct{}                                         // held by the API server that runs the controllers
	syncedVersions struct{ daemonSets, deployments, replicaSets uint64 } // last versions that these controllers processed; guarded by leaderLock

	manifestLock sync.Mutex // Talos takes a lock in etcd

	membersMu        sync.Mutex // separate from store.mu, which is held during onStoreChange
	servers          []*apiServer
	kubelets         map[string]*kubelet // running, by node
	lastKubelets     map[string]*kubelet // includes stopped kubelets
	missedHeartbeats map[string]int      // consecutive node controller ticks, by node
	epoch            int                 // incremented when the state is discarded
}

func newCluster(w *world.World, name string) *cluster {
	c := &cluster{
		name: name, world: w, wakeup: make(chan struct{}, 1), leaderLock: make(chan struct{}, 1),
		kubelets: map[string]*kubelet{}, missedHeartbeats: map[string]int{}, balancerSyncs: map[types.UID]balancerSync{},
		lastKubelets: map[string]*kubelet{},
	}
	c.store = newStore(c.onStoreChange)
	return c
}

func (c *cluster) addServer(s *apiServer) {
	c.membersMu.Lock()
	c.servers = append(c.servers, s)
	c.membersMu.Unlock()
	c.wake()
}

func (c *cluster) removeServer(s *apiServer) {
	c.membersMu.Lock()
	defer c.membersMu.Unlock()
	for i, other := range c.servers {
		if other == s {
			c.servers = append(c.servers[:i:i], c.servers[i+1:]...)
			return
		}
	}
}

func (c *cluster) hasServers() bool {
	c.membersMu.Lock()
	defer c.membersMu.Unlock()
	return len(c.servers) > 0
}

// isAvailable reports whether any API server can read and write. Otherwise nothing in the cluster changes.
func (c *cluster) isAvailable() bool { return c.availableServer() != nil }

func (c *cluster) availableServer() *apiServer {
	c.membersMu.Lock()
	servers := c.servers
	c.membersMu.Unlock()
	for _, s := range servers {
		if s.hasQuorum() {
			return s
		}
	}
	return nil
}

// apiServerVersion returns the version of the API server on a node, or "".
func (c *cluster) apiServerVersion(node string) string {
	c.membersMu.Lock()
	defer c.membersMu.Unlock()
	for _, s := range c.servers {
		if s.conf.Node == node {
			return s.conf.Version
		}
	}
	return ""
}

func (c *cluster) wipe() {
	c.membersMu.Lock()
	c.epoch++
	c.missedHeartbeats = map[string]int{}
	servers := c.servers
	c.membersMu.Unlock()
	c.backend.dropAll()
	for _, s := range servers {
		if err := c.backend.initialize(s.conf); err != nil {
			c.world.Log.Debug("kubernetes API server outlives its etcd", "cluster", c.name, "error", err)
		}
	}
}

func (c *cluster) currentEpoch() int {
	c.membersMu.Lock()
	defer c.membersMu.Unlock()
	return c.epoch
}

func (c *cluster) findKubelet(node string) *kubelet {
	c.membersMu.Lock()
	defer c.membersMu.Unlock()
	return c.kubelets[node]
}

// onStoreChange wakes the controllers and the affected kubelet. It runs with the store locked, so it must not read from the store.
func (c *cluster) onStoreChange(ch change) {
	if ch.res == leases || ch.res == events {
		return // nothing reacts to these
	}
	c.wake()
	if ch.res != pods {
		return
	}
	if k := c.findKubelet(ch.after.object.(*corev1.Pod).Spec.NodeName); k != nil {
		k.wake()
	}
}

func (c *cluster) wake() {
	select {
	case c.wakeup <- struct{}{}:
	default:
	}
}

// listTyped lists objects as type T. They are shared and must not be modified.
func listTyped[T object](c *cluster, res *resource, namespace string) []T {
	all, _ := c.listStored(res, namespace)
	typed := make([]T, len(all))
	for i, e := range all {
		typed[i] = e.object.(T)
	}
	return typed
}

func getTyped[T object](c *cluster, res *resource, namespace, name string) (T, bool) {
	if e := c.getStored(res, namespace, name); e != nil {
		return e.object.(T), true
	}
	var none T
	return none, false
}

// updateTyped applies f to the stored object. It does nothing if the object has been deleted or replaced, which is normal for a
// controller.
func updateTyped[T object](c *cluster, res *resource, target T, f func(T)) {
	c.update(res, target.GetNamespace(), target.GetName(), func(o object) error {
		if o.GetUID() == target.GetUID() {
			f(o.(T))
		}
		return nil
	})
}

// recordEvent creates an Event about an object, as shown by kubectl describe.
func (c *cluster) recordEvent(subject object, component, eventType, reason, format string, args ...any) {
	namespace := subject.GetNamespace()
	if namespace == "" {
		namespace = metav1.NamespaceDefault
	}
	gvk := subject.GetObjectKind().GroupVersionKind()
	now := apiNow()
	c.create(events, &corev1.Event{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: fmt.Sprintf("%s.%016x", subject.GetName(), time.Now().UnixNano())},
		InvolvedObject: corev1.ObjectReference{
			Kind: gvk.Kind, APIVersion: gvk.GroupVersion().String(), Namespace: subject.GetNamespace(),
			Name: subject.GetName(), UID: subject.GetUID(),
		},
		Reason: reason, Message: fmt.Sprintf(format, args...), Type: eventType, Count: 1, FirstTimestamp: now, LastTimestamp: now,
		Source: corev1.EventSource{Component: component}, ReportingController: component,
	})
}
