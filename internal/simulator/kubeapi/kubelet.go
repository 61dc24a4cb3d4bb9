package kubeapi

import (
	"cmp"
	"context"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// kubelet simulates a node's kubelet, plus the few changes that Talos itself makes to the Node object.
type kubelet struct {
	*cluster
	conf         world.Kubelet
	bootID       string
	podsChanged  chan struct{}
	shuttingDown chan struct{} // closed on graceful shutdown

	starting, stopping map[types.UID]time.Time // when each pod began to; used only by the kubelet's loop

	podServers podServers
}

// RunKubelet registers the node once the API is reachable, turns it Ready, and maintains its lease and pods until ctx ends. It
// registers again if the cluster's state is discarded.
func (k *Kubernetes) RunKubelet(ctx context.Context, name string, conf world.Kubelet) {
	c := k.getOrCreateCluster(name)
	l := &kubelet{cluster: c, conf: conf, bootID: cmp.Or(conf.BootID, newUUID()), podsChanged: make(chan struct{}, 1), shuttingDown: make(chan struct{}), starting: map[types.UID]time.Time{}, stopping: map[types.UID]time.Time{}, podServers: podServers{world: k.world}}
	c.membersMu.Lock()
	c.kubelets[conf.Node] = l
	c.missedHeartbeats[conf.Node] = 0
	c.membersMu.Unlock()
	defer l.detach()
	for ctx.Err() == nil {
		l.registerAndRun(ctx, c.currentEpoch())
	}
}

// detach removes the kubelet from the cluster and leaves the Node to the node controller.
func (l *kubelet) detach() {
	l.podServers.stopAll()
	l.membersMu.Lock()
	defer l.membersMu.Unlock()
	if l.kubelets[l.conf.Node] == l {
		delete(l.kubelets, l.conf.Node)
	}
}

// NodeShutdown cordons the node as Talos does, with its annotation, and makes the kubelet report the shutdown (recorded: both
// within a second of the sequence's start). Its pods end, mirror pods as Failed. A reboot does not cordon. It reports whether
// Kubernetes refused the cordon, which leaves the node schedulable.
func (k *Kubernetes) NodeShutdown(name, node string, cordoned bool) (refused bool) {
	c := k.getOrCreateCluster(name)
	l := c.findKubelet(node)
	if l == nil {
		return false
	}

	select {
	case <-l.shuttingDown:
	default:
		close(l.shuttingDown)
	}

	l.podServers.stopAll()
	if !l.canReachAPI() {
		return false
	}
	if cordoned {
		l.applyNodeConfig(true) // the Node shows whether this was refused
	}
	c.update(nodes, "", node, func(o object) error {
		n := o.(*corev1.Node)
		refused = cordoned && !n.Spec.Unschedulable
		setNodeReady(n, corev1.ConditionFalse, "KubeletNotReady", "node is shutting down")
		return nil
	})
	l.stopPods()
	return refused
}

// registerAndRun registers the node and runs the kubelet's loop until the cluster's epoch changes.
func (l *kubelet) registerAndRun(ctx context.Context, epoch int) {
	for !l.canReachAPI() {
		if !l.world.Sleep(ctx, time.Second) {
			return
		}
	}
	fresh := l.register()
	if l.conf.ServingCSR {
		l.requestServingCertificate()
	}
	l.world.Log.Debug("kubelet registered", "cluster", l.name, "node", l.conf.Node, "new", fresh)
	talos, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() { defer close(done); l.runNodeApplyController(talos, fresh) }()
	defer func() { stop(); <-done }()

	if !l.world.Sleep(ctx, l.randomDuration(time.Second, 10*time.Second)) {
		return
	}
	interval := l.leaseInterval()
	for ctx.Err() == nil && l.currentEpoch() == epoch {
		l.reportReady()
		if l.canReachAPI() {
			l.renewLease()
			l.syncPods()
		}
		l.waitForWork(ctx, interval)
	}
}

// reportReady sets the node Ready: at first, after the node controller marked it Unknown, and after a snapshot restored the Node
// of an earlier boot.
func (l *kubelet) reportReady() {
	n, ok := getTyped[*corev1.Node](l.cluster, nodes, "", l.conf.Node)
	if !ok || isNodeReady(n) && n.Status.NodeInfo.BootID == l.bootID || l.isShuttingDown() || !l.canReachAPI() {
		return
	}
	e, err := l.update(nodes, "", l.conf.Node, func(o object) error {
		n := o.(*corev1.Node)
		status := l.nodeStatus()
		n.Status.NodeInfo, n.Status.Conditions = status.NodeInfo, keepTransitionTimes(status.Conditions, n.Status.Conditions)
		setNodeReady(n, corev1.ConditionTrue, "KubeletReady", "kubelet is posting ready status")
		return nil
	})
	if err == nil {
		l.recordEvent(e.object, "kubelet", corev1.EventTypeNormal, "NodeReady", "Node %s status is now: NodeReady", l.conf.Node)
	}
}

// canReachAPI reports whether the kubelet can reach an API server that accepts writes.
func (l *kubelet) canReachAPI() bool {
	return l.isConnected() && l.isAvailable()
}

// isConnected reports whether the kubelet reaches an API server that does not reject it.
func (l *kubelet) isConnected() bool {
	return (l.conf.CanReachAPI == nil || l.conf.CanReachAPI()) && !l.isRejected()
}

// isShuttingDown reports whether a graceful shutdown has begun. The node then stays unready until the kubelet restarts.
func (l *kubelet) isShuttingDown() bool {
	select {
	case <-l.shuttingDown:
		return true
	default:
		return false
	}
}

// leaseInterval returns the time between lease renewals: the kubelet's 10 s, or more in a fast world, where a thousand renewals
// per second would be useless.
func (l *kubelet) leaseInterval() time.Duration {
	d := 10 * time.Second
	for l.world.RealDuration(d) < 250*time.Millisecond {
		d *= 2
	}
	return d
}

// waitForWork waits for the interval, or until shortly after a pod changes.
func (l *kubelet) waitForWork(ctx context.Context, interval time.Duration) {
	t := time.NewTimer(l.world.RealDuration(interval))
	defer t.Stop()
	select {
	case <-t.C:
	case <-l.podsChanged:
		l.world.Sleep(ctx, l.randomDuration(500*time.Millisecond, 2*time.Second))
	case <-ctx.Done():
	}
}

func (l *kubelet) wake() {
	select {
	case l.podsChanged <- struct{}{}:
	default:
	}
}

func (l *kubelet) randomDuration(least, most time.Duration) time.Duration {
	return least + time.Duration(l.world.IntN(int((most-least)/time.Millisecond)))*time.Millisecond
}

// renewLease renews the node's lease, creating it the first time.
func (l *kubelet) renewLease() {
	node, ok := getTyped[*corev1.Node](l.cluster, nodes, "", l.conf.Node)
	if !ok {
		return // the Node was deleted; a kubelet registers only at startup
	}
	at := metav1.NowMicro()
	_, err := l.update(leases, corev1.NamespaceNodeLease, l.conf.Node, func(o object) error {
		o.(*coordinationv1.Lease).Spec.RenewTime = &at
		return nil
	})
	if err == nil {
		return
	}
	seconds := int32(40)
	l.create(leases, &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Namespace: corev1.NamespaceNodeLease, Name: l.conf.Node, OwnerReferences: []metav1.OwnerReference{
			{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID},
		}},
		Spec: coordinationv1.LeaseSpec{HolderIdentity: &l.conf.Node, LeaseDurationSeconds: &seconds, RenewTime: &at},
	})
}
