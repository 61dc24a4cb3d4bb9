package kubeapi

import (
	"cmp"
	"context"
	"net/netip"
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

	startingSince, stoppingSince map[types.UID]time.Time // by pod; used only by the kubelet's loop
	renewedAt                    time.Time               // of the lease; likewise

	podServers podServers
	nodePorts  *nodePorts
}

// RunKubelet registers the node once the API is reachable, turns it Ready, and maintains its lease and pods until ctx ends. It
// registers again if the cluster's state is discarded.
func (k *Kubernetes) RunKubelet(ctx context.Context, clusterName string, conf world.Kubelet) {
	c := k.getOrCreateCluster(clusterName)
	kl := &kubelet{cluster: c, conf: conf, bootID: cmp.Or(conf.BootID, newUUID()), podsChanged: make(chan struct{}, 1), shuttingDown: make(chan struct{}), startingSince: map[types.UID]time.Time{}, stoppingSince: map[types.UID]time.Time{}, podServers: podServers{world: k.world}}
	c.membersMu.Lock()
	c.kubelets[conf.Node], c.lastKubelets[conf.Node] = kl, kl
	c.missedHeartbeats[conf.Node] = 0
	c.membersMu.Unlock()
	defer kl.detach()
	kl.nodePorts = k.nodePortsOf(ctx, kl)
	for ctx.Err() == nil {
		kl.registerAndRun(ctx, c.currentEpoch())
	}
}

// detach removes the kubelet from the cluster and leaves the Node to the node controller.
func (kl *kubelet) detach() {
	kl.podServers.stopAll()
	kl.membersMu.Lock()
	defer kl.membersMu.Unlock()
	if kl.kubelets[kl.conf.Node] == kl {
		delete(kl.kubelets, kl.conf.Node)
	}
}

// NodeShutdown cordons the node as Talos does, with its annotation, and makes the kubelet report the shutdown (recorded: both
// within a second of the sequence's start). Its pods end, mirror pods as Failed. A reboot does not cordon. It reports whether
// Kubernetes refused the cordon, which leaves the node schedulable.
func (k *Kubernetes) NodeShutdown(clusterName, node string, cordoned bool) (refused bool) {
	c := k.getOrCreateCluster(clusterName)
	kl := c.findKubelet(node)
	if kl == nil {
		return false
	}

	select {
	case <-kl.shuttingDown:
	default:
		close(kl.shuttingDown)
	}

	kl.podServers.stopAll()
	if !kl.canReachAPI() {
		return false
	}
	if cordoned {
		kl.applyNodeConfig(true) // the Node shows whether this was refused
	}
	c.update(nodes, "", node, func(o object) error {
		n := o.(*corev1.Node)
		refused = cordoned && !n.Spec.Unschedulable
		setNodeReady(n, corev1.ConditionFalse, "KubeletNotReady", "node is shutting down")
		n.Status.VolumesInUse = nil
		return nil
	})
	kl.stopPods()
	return refused
}

// registerAndRun registers the node and runs the kubelet's loop until the cluster's epoch changes.
func (kl *kubelet) registerAndRun(ctx context.Context, epoch int) {
	for !kl.canReachAPI() {
		if !kl.world.Sleep(ctx, time.Second) {
			return
		}
	}
	isNewNode := kl.register()
	if kl.conf.ServingCSR {
		kl.requestServingCertificate()
	}
	kl.world.Log.Debug("kubelet registered", "cluster", kl.name, "node", kl.conf.Node, "new", isNewNode)
	talosCtx, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() { defer close(done); kl.runNodeApplyController(talosCtx, isNewNode) }()
	defer func() { stop(); <-done }()

	if !kl.world.Sleep(ctx, kl.randomDuration(time.Second, 10*time.Second)) {
		return
	}
	interval := kl.leaseInterval()
	for ctx.Err() == nil && kl.currentEpoch() == epoch {
		kl.reportReady()
		if kl.canReachAPI() {
			kl.renewLease()
			kl.syncPods()
			kl.nodePorts.serve(kl, kl.servicesByNodePort())
		}
		kl.waitForWork(ctx, interval)
	}
}

// reportReady sets the node Ready: at first, after the node controller marked it Unknown, and after a snapshot restored the Node
// of an earlier boot. It needs a CNI for that.
func (kl *kubelet) reportReady() {
	n, ok := getTyped[*corev1.Node](kl.cluster, nodes, "", kl.conf.Node)
	if !ok || isNodeReady(n) && n.Status.NodeInfo.BootID == kl.bootID || kl.isShuttingDown() || !kl.canReachAPI() {
		return
	}
	if !kl.hasPodNetwork() {
		kl.reportNoPodNetwork(n)
		return
	}

	var tunnelEnd netip.Addr
	if kl.conf.FlannelAddress != nil && kl.runsFlannel() {
		tunnelEnd = kl.conf.FlannelAddress()
	}
	e, err := kl.update(nodes, "", kl.conf.Node, func(o object) error {
		n := o.(*corev1.Node)
		if tunnelEnd.IsValid() {
			annotateForFlannel(n, tunnelEnd)
		}
		kl.refreshStatus(n)
		setNodeReady(n, corev1.ConditionTrue, "KubeletReady", "kubelet is posting ready status")
		return nil
	})
	if err == nil {
		kl.recordEvent(e.object, "kubelet", corev1.EventTypeNormal, "NodeReady", "Node %s status is now: NodeReady", kl.conf.Node)
	}
}

func (kl *kubelet) refreshStatus(n *corev1.Node) {
	status := kl.nodeStatus()
	n.Status.NodeInfo, n.Status.Conditions = status.NodeInfo, keepTransitionTimes(status.Conditions, n.Status.Conditions)
}

// canReachAPI reports whether the kubelet can reach an API server that accepts writes.
func (kl *kubelet) canReachAPI() bool {
	return kl.isConnected() && kl.isAvailable()
}

// isConnected reports whether the kubelet reaches an API server that does not reject it.
func (kl *kubelet) isConnected() bool {
	return (kl.conf.CanReachAPI == nil || kl.conf.CanReachAPI()) && !kl.isRejected()
}

// isShuttingDown reports whether a graceful shutdown has begun. The node then stays unready until the kubelet restarts.
func (kl *kubelet) isShuttingDown() bool {
	select {
	case <-kl.shuttingDown:
		return true
	default:
		return false
	}
}

// runsPods reports whether a node's containers run. They outlive a restart of the kubelet, but not one of the machine.
func (c *cluster) runsPods(node string) bool {
	c.membersMu.Lock()
	kl := c.lastKubelets[node]
	c.membersMu.Unlock()
	if kl == nil {
		return false
	}
	select {
	case <-kl.conf.Down:
		return false
	default:
		return !kl.isShuttingDown()
	}
}

// leaseInterval returns the time between lease renewals: the kubelet's 10 s, or more in a fast world, where a thousand renewals
// per second would be useless.
func (kl *kubelet) leaseInterval() time.Duration {
	d := 10 * time.Second
	for kl.world.RealDuration(d) < 250*time.Millisecond {
		d *= 2
	}
	return d
}

// waitForWork waits for the interval, or until shortly after a pod changes.
func (kl *kubelet) waitForWork(ctx context.Context, interval time.Duration) {
	t := time.NewTimer(kl.world.RealDuration(interval))
	defer t.Stop()
	select {
	case <-t.C:
	case <-kl.podsChanged:
		kl.world.Sleep(ctx, kl.randomDuration(500*time.Millisecond, 2*time.Second))
	case <-ctx.Done():
	}
}

func (kl *kubelet) wake() {
	select {
	case kl.podsChanged <- struct{}{}:
	default:
	}
}

func (kl *kubelet) randomDuration(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(kl.world.IntN(int((hi-lo)/time.Millisecond)))*time.Millisecond
}

// renewLease renews the node's lease, creating it the first time.
func (kl *kubelet) renewLease() {
	node, ok := getTyped[*corev1.Node](kl.cluster, nodes, "", kl.conf.Node)
	if !ok {
		return // the Node was deleted; a kubelet registers only at startup
	}
	if time.Since(kl.renewedAt) < kl.minLeaseAge {
		return
	}
	now := metav1.NowMicro()
	kl.renewedAt = now.Time
	_, err := kl.update(leases, corev1.NamespaceNodeLease, kl.conf.Node, func(o object) error {
		o.(*coordinationv1.Lease).Spec.RenewTime = &now
		return nil
	})
	if err == nil {
		return
	}
	seconds := int32(40)
	kl.create(leases, &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Namespace: corev1.NamespaceNodeLease, Name: kl.conf.Node, OwnerReferences: []metav1.OwnerReference{
			{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID},
		}},
		Spec: coordinationv1.LeaseSpec{HolderIdentity: &kl.conf.Node, LeaseDurationSeconds: &seconds, RenewTime: &now},
	})
}
