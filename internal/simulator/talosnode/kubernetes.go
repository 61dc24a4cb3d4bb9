package talosnode

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// kubeRuntime runs a node's Kubernetes components: the kubelet and, on a control plane, the static pods.
type kubeRuntime struct {
	node          *node
	cordonRefused atomic.Bool // see reportShutdown
	specs         controllerSpecs
	manifests     manifestState

	mu             sync.Mutex
	registeredKey  string                          // cluster that the kubelet is registered with
	certificate    atomic.Pointer[tls.Certificate] // the kubelet's, for this boot
	servingKey     string                          // cluster whose API server runs here
	cancelPods     context.CancelFunc
	podsDone       chan struct{}
	status         *nodeStatus // as last read from Kubernetes
	servingSince   time.Time
	quorumLostAt   time.Time
	kubeletRestart chan struct{}
	staticPods     staticPodSet
	podCredentials *staticPodCredentials
}

func newKubeRuntime(n *node) *kubeRuntime {
	return &kubeRuntime{
		node: n, kubeletRestart: make(chan struct{}, 1), staticPods: newStaticPodSet(), podCredentials: &staticPodCredentials{},
		manifests: manifestState{changes: make(chan struct{}, 1)},
	}
}

// version returns the node's Kubernetes version: the tag of the kubelet's image.
func (k *kubeRuntime) version() string {
	image := ""
	if c := k.kubeletSpec(); c != nil {
		image = c.Image()
	}
	return imageTag(image)
}

func imageTag(image string) string {
	if i := strings.LastIndex(image, ":"); i >= 0 {
		return image[i+1:]
	}
	return "v1.36.3"
}

func (k *kubeRuntime) nodeName() string {
	if !k.node.isConfigured() {
		return ""
	}
	if cfg := k.node.config(); cfg != nil && cfg.K8sNodeConfig() != nil && cfg.K8sNodeConfig().RegisterWithFQDN() {
		return strings.ToLower(k.node.fqdn())
	}
	return strings.ToLower(k.node.hostname())
}

// notifyConfigChange signals a new config to the kubelet, the static pods and the manifests.
func (k *kubeRuntime) notifyConfigChange() {
	for _, changes := range []chan struct{}{k.kubeletRestart, k.staticPods.changes, k.manifests.changes} {
		select {
		case changes <- struct{}{}:
		default:
		}
	}
}

func (k *kubeRuntime) pullKubeletImage(ctx context.Context) error {
	image := []byte(k.version())
	if string(k.node.readFile(ephemeralLabel, "kubelet-image")) == string(image) {
		return k.node.sleepOrErr(ctx, stepTime)
	}
	if k.node.isBlockedAtRegistry() { // a real kubelet starts, but can run no pod and never becomes Ready
		return fmt.Errorf("failed to pull image \"%s/pause\": 403 Forbidden", world.KubernetesRegistry)
	}
	if k.node.machine.CurrentFaults().KubeletPullFails { // permanently
		if err := k.node.sleepOrErr(ctx, imagePullTimeout); err != nil {
			return err
		}
		return fmt.Errorf("failed to pull image \"ghcr.io/siderolabs/kubelet:%s\": not found", k.version())
	}
	if err := k.node.sleepOrErr(ctx, pullTime); err != nil {
		return err
	}
	return k.node.writeFile(ephemeralLabel, "kubelet-image", image)
}

func (k *kubeRuntime) runKubelet(ctx context.Context) {
	if k.node.env.Kubernetes == nil {
		return
	}
	if k.crashLoopKubelet(ctx); ctx.Err() != nil {
		return
	}
	k.startPods()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { k.serveKubeletAPI(ctx) })
	for {
		key := k.waitForAPIServer(ctx)
		if key == "" {
			return
		}
		k.runRegistration(ctx, key)
		if k.node.machine.CurrentFaults().KubeletDies {
			k.node.services.crashLoop(ctx, "kubelet", `"command failed" err="failed to parse kubelet flag"`)
		}
		if k.crashLoopKubelet(ctx); ctx.Err() != nil {
			return
		}
	}
}

// waitForAPIServer waits for a reachable API server and returns its cluster's key, or "" if ctx ends.
func (k *kubeRuntime) waitForAPIServer(ctx context.Context) string {
	for {
		if _, key := k.node.env.Clusters.findAPIServer(k.node); key != "" && !k.isStandalone() {
			return key
		}
		if !k.node.sleep(ctx, registerRetryInterval) {
			return ""
		}
	}
}

// isStandalone reports whether the kubelet runs without registering. Source: controllers/k8s/kubelet_spec.go.
func (k *kubeRuntime) isStandalone() bool {
	c := k.node.config().K8sNodeConfig()
	return c != nil && c.SkipNodeRegistration()
}

// runRegistration runs the kubelet against one cluster until ctx ends, the config changes, or the reachable cluster changes.
func (k *kubeRuntime) runRegistration(ctx context.Context, key string) {
	n := k.node
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	k.mu.Lock()
	k.registeredKey = key
	k.mu.Unlock()
	conf := k.prepareKubeletStart(key)
	n.spawn(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-k.kubeletRestart:
				cancel()
				return
			case <-time.After(n.pollInterval(5 * time.Second)):
			}
			if _, currentKey := n.env.Clusters.findAPIServer(n); currentKey != "" && currentKey != key {
				cancel()
				return
			}
		}
	})
	n.env.Kubernetes.RunKubelet(ctx, key, conf)
}

func (k *kubeRuntime) prepareKubeletStart(key string) world.Kubelet {
	n := k.node
	conf := world.Kubelet{
		Node: k.nodeName(), BootID: n.bootID, Version: k.recordKubeletStart(), StaticPods: k.currentImages, SecretsVersion: k.staticPods.secretsVersion, TalosVersion: n.bootInfo.Version, Arch: n.machine.Arch,
		ControlPlane: n.isControlPlane(), Addresses: n.kubeletAddresses(), Cores: n.machine.Cores, MemoryBytes: n.machine.MemoryBytes,
		IssuerCA: k.kubeletIssuerCA(), JoinLabels: n.joinLabels(), JoinTaints: n.joinTaints(),
		HostAddresses: n.machine.Addresses(), Load: n.api.server.Load,
		CanReachAPI: func() bool {
			other, currentKey := n.env.Clusters.findAPIServer(n)
			return other != nil && currentKey == key
		},
		APIServerNode: k.apiServerNodeName,
		Down:          n.ctx.Done(),
		FlannelAddress: func() netip.Addr {
			args, _ := flannelArgs(n.env.Clusters.runningNodes(n))
			return n.net.Load().flannelAddress(args)
		},
	}
	if n.config().K8sAPIServerCAConfig() != nil {
		conf.TrustedCAs = n.kubeCAsPEM()
	}
	if c := k.kubeletSpec(); c != nil {
		conf.ServingCSR = slices.Equal(c.ExtraArgs()["rotate-server-certificates"], []string{"true"})
	}
	if c := n.config().K8sNodeConfig(); c != nil {
		conf.Labels, conf.Annotations, conf.Taints = c.Labels(), c.Annotations(), c.Taints()
		_, tainted := conf.Taints["node-role.kubernetes.io/control-plane"]
		conf.Schedulable = conf.ControlPlane && !tainted
	}
	return conf
}

// apiServerNodeName returns the node whose API server the kubelet uses, or "".
func (k *kubeRuntime) apiServerNodeName() string {
	server, _ := k.node.env.Clusters.findAPIServer(k.node)
	if server == nil {
		return ""
	}
	return server.kube.nodeName()
}

// startPods starts a control plane's static pods unless they are already running.
func (k *kubeRuntime) startPods() {
	n := k.node
	k.mu.Lock()
	defer k.mu.Unlock()
	if !n.isControlPlane() || k.cancelPods != nil {
		return
	}
	ctx, cancel := context.WithCancel(n.ctx)
	done := make(chan struct{})
	k.cancelPods, k.podsDone = cancel, done
	n.spawn(func() { defer close(done); k.runPods(ctx) })
	n.spawn(func() { k.replaceChangedPods(ctx) })
}

// stopPods stops the static pods and waits for them.
func (k *kubeRuntime) stopPods() {
	k.mu.Lock()
	cancel, done := k.cancelPods, k.podsDone
	k.cancelPods = nil
	k.mu.Unlock()
	if cancel != nil {
		cancel()
		<-done
	}
}

// runPods serves the Kubernetes API once etcd is up. Images that are not on the disk are pulled first.
func (k *kubeRuntime) runPods(ctx context.Context) {
	n := k.node
	for ctx.Err() == nil {
		if !n.services.waitUntil(ctx, func() bool { return n.services.isUp("etcd") }) {
			return
		}
		wait := podsStartTime
		if len(n.readFile(ephemeralLabel, "pod-images")) == 0 {
			wait = podsPullTime
		}
		wait = max(wait, n.machine.CurrentFaults().APIServerStartTime)
		if !n.sleep(ctx, wait) {
			return
		}
		if _, rendered := k.renderedSchedulerConfig(); !rendered || !k.tryStartPod(ctx, apiServerPod) {
			continue
		}
		_ = n.writeFile(ephemeralLabel, "pod-images", []byte(k.version()))
		k.runAPIServer(ctx)
	}
}

// runAPIServer runs the API server for as long as this node's etcd process runs.
func (k *kubeRuntime) runAPIServer(ctx context.Context) {
	n := k.node
	e, m := n.etcd.runningMembership()
	conf, err := n.kubeServerTLS()
	if e == nil || err != nil {
		n.sleep(ctx, time.Second)
		return
	}

	l, err := n.listenAll("6443")
	if err != nil {
		n.sleep(ctx, time.Second)
		return
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	k.staticPods.markAPIServerStarted(cancel)
	k.setServingClusterKey(e.kubeStateKey)
	defer k.setServingClusterKey("")
	n.spawn(func() {
		n.services.waitUntil(ctx, func() bool { s, ok := n.services.snapshot("etcd"); return !ok || !s.isRunning() })
		cancel()
	})
	n.spawn(func() { k.applyManifests(ctx, e.kubeStateKey) })
	proxy := n.config().K8sProxyConfig()
	n.env.Kubernetes.ServeAPI(ctx, e.kubeStateKey, l, world.APIServer{
		Node: k.nodeName(), Version: k.apiServerVersion(), TLS: conf, RootCAs: n.kubeRootCA(), AcceptedCAs: n.kubeCAsPEM(), IssuerCA: n.config().K8sAPIServerCAConfig().IssuingCA().Crt,
		HasQuorum: func() bool { return n.env.Clusters.canWriteThrough(e, m) }, Flannel: flannelSpec(n.config()),
		NoKubeProxy: proxy == nil || !proxy.Enabled(),
	})
	l.Close()
}

func (k *kubeRuntime) setServingClusterKey(key string) {
	k.mu.Lock()
	k.servingKey, k.servingSince = key, time.Now()
	k.mu.Unlock()
	k.node.env.Clusters.setKubeAPIServing(k.node, key != "")
	k.node.status.refresh()
}

func (k *kubeRuntime) servingClusterKey() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.servingKey
}

// reportShutdown notifies Kubernetes of a graceful shutdown.
func (k *kubeRuntime) reportShutdown(cordoned bool) {
	k.mu.Lock()
	key := k.registeredKey
	k.mu.Unlock()
	if key != "" && k.node.env.Kubernetes != nil {
		k.cordonRefused.Store(k.node.env.Kubernetes.NodeShutdown(key, k.nodeName(), cordoned))
	}
}

// podProblems lists the static pods that are not ready, because they crash or because the controllers lost their leases without quorum.
func (k *kubeRuntime) podProblems() []string {
	n := k.node
	notReady := func(pod string) string {
		return fmt.Sprintf("kube-system/%s-%s not ready", pod, strings.ToLower(n.hostname()))
	}
	var problems []string
	for _, pod := range staticPodNames {
		if k.staticPods.isCrashLooping(pod) {
			problems = append(problems, notReady(pod))
		}
	}
	if len(problems) > 0 || k.servingClusterKey() == "" {
		return problems
	}

	quorum := n.env.Clusters.canWriteThrough(n.etcd.membership())
	k.mu.Lock()
	defer k.mu.Unlock()
	if quorum {
		k.quorumLostAt = time.Time{}
		return nil
	}
	if k.quorumLostAt.IsZero() {
		k.quorumLostAt = time.Now()
	}
	for i, pod := range []string{"kube-controller-manager", "kube-scheduler"} {
		if time.Since(k.quorumLostAt) >= n.world.RealDuration(quorumPodsDelay+time.Duration(i)*15*time.Second) {
			problems = append(problems, notReady(pod))
		}
	}
	return problems
}

// nodeProblem returns why the node is not ready in Kubernetes, or "".
func (k *kubeRuntime) nodeProblem() string {
	name := k.nodeName()
	if name == "" || k.node.env.Kubernetes == nil || k.isStandalone() {
		return ""
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.status == nil:
		return fmt.Sprintf("node %q status is not available yet", name)
	case !k.status.ready:
		return fmt.Sprintf("node %q is not ready", name)
	}
	return ""
}

// findAPIServer returns a node whose API server n can reach, and the key of its state. With KubePrism any server will do;
// otherwise it must be behind the cluster's endpoint.
func (c *Clusters) findAPIServer(n *node) (*node, string) {
	cfg := n.config()
	if cfg == nil || cfg.K8sClusterConfig() == nil {
		return nil, ""
	}
	c.mu.Lock()
	servers := slices.Clone(c.stateFor(n).apiServers)
	var endpointNode *node // set if the endpoint is a node's address
	if ip, err := netip.ParseAddr(cfg.K8sClusterConfig().ClusterEndpoint().Hostname()); err == nil {
		endpointNode = c.stateFor(n).byAddr[ip]
	}
	c.mu.Unlock()
	servers = slices.DeleteFunc(servers, func(o *node) bool {
		return o.kube.servingClusterKey() == "" || !c.canWriteThrough(o.etcd.membership()) || !n.canReach(o, 6443)
	})
	for _, wanted := range []*node{n, endpointNode} {
		if slices.Contains(servers, wanted) {
			return wanted, wanted.kube.servingClusterKey()
		}
	}
	// Any other endpoint is a DNS name or a load balancer, which leads to any server.
	if len(servers) == 0 || endpointNode != nil && cfg.K8sKubePrismConfig() == nil {
		return nil, ""
	}
	return servers[0], servers[0].kube.servingClusterKey()
}
