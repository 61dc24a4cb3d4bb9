package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
	talos "github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

// clientSuite tests an exposed demo with the official clients, using only the files that the demo writes.
type clientSuite struct {
	*demoProcess
	ctx       context.Context
	envValues map[string]string
	hcloud    *hcloud.Client
	talos     *clientconfig.Config
}

// The subtests share one demo and must run in this order: the last ones wipe a worker and restore it.
func TestOfficialClientsWorkOnAnExposedDemo(t *testing.T) {
	t.Parallel()
	d := startDemo(t, "--expose", "--speed", "40")
	seen := watchPort(t, 2222)
	output := d.waitForOutput(waitTimeout, staysUpMessage)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	g := &clientSuite{demoProcess: d, ctx: ctx, envValues: d.readEnv()}
	g.checkEnvFile(output)
	var err error
	if g.talos, err = clientconfig.Open(g.envValues["TALOSCONFIG"]); err != nil {
		t.Fatal(err)
	}

	g.hcloud = hcloud.NewClient(hcloud.WithEndpoint(g.envValues["HCLOUD_ENDPOINT"]), hcloud.WithToken(g.envValues["HCLOUD_TOKEN"]),
		hcloud.WithPollOpts(hcloud.PollOpts{BackoffFunc: hcloud.ConstantBackoff(10 * time.Millisecond)}))
	t.Run("every server has its own addresses", func(t *testing.T) { g.checkPorts(t, seen()) })
	t.Run("hcloud reads", g.testHcloudReads)
	t.Run("hcloud keys", g.testHcloudSSHKeys)
	t.Run("hcloud power", g.testHcloudPower)
	t.Run("Kubernetes", g.testKubernetes)
	t.Run("Talos reads", g.testTalosReads)
	t.Run("Talos resources", g.testTalosResources)
	t.Run("Talos streams", g.testTalosStreams)
	t.Run("Talos health", g.testTalosHealth)
	t.Run("Talos roles", g.testTalosRoles)
	t.Run("own access", g.testOwnAccess)
	t.Run("Talos refuses", g.testTalosRejections)
	t.Run("rescue and maintenance", g.testRescueAndMaintenance)
	t.Run("in and out of the rescue system", g.testRescueSSH)
}

// checkEnvFile checks that env.sh sets every needed variable and that the demo's output explains its use.
func (cs *clientSuite) checkEnvFile(output string) {
	cs.t.Helper()
	for _, name := range []string{
		"TALOS_MANAGER_URL", "TALOS_MANAGER_TOKEN", "TALOSCONFIG", "KUBECONFIG", "HCLOUD_ENDPOINT", "HCLOUD_TOKEN",
		"ROBOT_URL", "HETZNER_WEBSERVICE_USER", "HETZNER_WEBSERVICE_PASSWORD", "FACTORY_URL", "CHART_MIRROR",
	} {
		if cs.envValues[name] == "" {
			cs.t.Errorf("env.sh lacks %s", name)
		}
	}
	for _, name := range []string{"env.sh", "talosconfig", "kubeconfig"} {
		if info, err := os.Stat(filepath.Join(cs.dir, name)); err != nil || info.Mode().Perm() != 0o600 {
			cs.t.Errorf("%s: %v %v; it holds secrets", name, info, err)
		}
	}
	for _, command := range []string{"talos-manager server list", "hcloud server list", "talosctl version", "kubectl get nodes"} {
		if !strings.Contains(output, command) {
			cs.t.Errorf("it does not say: %s", command)
		}
	}
}

// watchPort records which loopback addresses open this port from now on. The returned function stops it and lists them.
func watchPort(t *testing.T, port int) func() []string {
	t.Helper()
	stop, done := make(chan struct{}), make(chan struct{})
	seen := map[string]bool{}
	suffix := fmt.Sprintf(":%04X", port)
	go func() {
		defer close(done)
		for tick := time.NewTicker(20 * time.Millisecond); ; {
			text, err := os.ReadFile("/proc/net/tcp")
			for line := range strings.Lines(string(text)) {
				if f := strings.Fields(line); err == nil && len(f) > 3 && f[3] == "0A" && strings.HasSuffix(f[1], suffix) {
					seen[parseProcNetAddress(f[1])] = true
				}
			}
			select {
			case <-tick.C:
			case <-stop:
				tick.Stop()
				return
			}
		}
	}()
	end := func() []string {
		select {
		case <-stop:
		default:
			close(stop)
		}
		<-done
		var all []string
		for a := range seen {
			all = append(all, a)
		}
		return all
	}
	t.Cleanup(func() { end() })

	return end
}

// checkPorts expects Talos on port 50000 of each server's own loopback address and Kubernetes on 6443 of each control plane. SSH
// must have been on 2222 during rescue, because this user may not bind port 22.
func (cs *clientSuite) checkPorts(t *testing.T, rescueAddresses []string) {
	addresses := map[string]bool{}
	for _, c := range cs.nodeAddresses(t) {
		if !net.ParseIP(c).IsLoopback() || c == "127.0.0.1" || addresses[c] {
			t.Errorf("address %s", c)
		}
		addresses[c] = true
	}

	if len(addresses) != 5 {
		t.Errorf("%d addresses", len(addresses))
	}
	for address := range addresses {
		for _, port := range []string{"50000", "6443"} {
			if port == "6443" && !slices.Contains(cs.talos.Contexts[cs.talos.Context].Endpoints, address) {
				continue
			}
			// The API server of a joining control plane comes up after its node is Ready.
			eventually(t, address+" listens on "+port, func() bool {
				return slices.Contains(listeningAddresses(t, cs.cmd.Process.Pid), net.JoinHostPort(address, port))
			})
		}
		if !slices.Contains(rescueAddresses, net.JoinHostPort(address, "2222")) {
			t.Errorf("SSH never listened on %s:2222", address)
		}
	}
}

// nodeAddresses returns the nodes' addresses according to Kubernetes.
func (cs *clientSuite) nodeAddresses(t *testing.T) (all []string) {
	t.Helper()
	nodes, err := cs.kubeClient(t).CoreV1().Nodes().List(cs.ctx, metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes.Items {
		for _, a := range n.Status.Addresses {
			if a.Type == corev1.NodeInternalIP && strings.HasPrefix(a.Address, "127.") {
				all = append(all, a.Address)
			}
		}
	}
	return all
}

func (cs *clientSuite) kubeClient(t *testing.T) *kubernetes.Clientset {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", cs.envValues["KUBECONFIG"])
	if err != nil {
		t.Fatal(err)
	}
	c, err := kubernetes.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// testKubernetes makes the calls behind kubectl get, cordon and taint.
func (cs *clientSuite) testKubernetes(t *testing.T) {
	c := cs.kubeClient(t)
	version, err := c.ServerVersion()
	if err != nil || !strings.HasPrefix(version.GitVersion, "v1.") {
		t.Fatalf("version %v, %v", version, err)
	}

	nodes, err := c.CoreV1().Nodes().List(cs.ctx, metav1.ListOptions{})
	if err != nil || len(nodes.Items) != 5 {
		t.Fatalf("%d nodes, %v", len(nodes.Items), err)
	}
	for _, n := range nodes.Items {
		if !isNodeReady(&n) || n.Status.NodeInfo.KubeletVersion != version.GitVersion {
			t.Errorf("%s: ready %v, %s", n.Name, isNodeReady(&n), n.Status.NodeInfo.KubeletVersion)
		}
		_, plane := n.Labels["node-role.kubernetes.io/control-plane"]
		if _, worker := n.Labels["node-role.kubernetes.io/worker"]; plane == worker || plane != strings.HasPrefix(n.Name, "control-plane") {
			t.Errorf("%s has labels %v", n.Name, n.Labels)
		}
	}

	if taints := getNode(t, cs, c, "worker-1").Spec.Taints; len(taints) != 1 || taints[0] != (corev1.Taint{Key: "role", Value: "database", Effect: "NoSchedule"}) {
		t.Errorf("taints of worker-1: %v", taints)
	}
	patch := []byte(`{"spec":{"unschedulable":true}}`)
	if n, err := c.CoreV1().Nodes().Patch(cs.ctx, "worker-1", types.StrategicMergePatchType, patch, metav1.PatchOptions{}); err != nil || !n.Spec.Unschedulable {
		t.Errorf("cordon: %v, %v", n.Spec.Unschedulable, err)
	}

	patch = []byte(`{"spec":{"unschedulable":null}}`)
	if n, err := c.CoreV1().Nodes().Patch(cs.ctx, "worker-1", types.StrategicMergePatchType, patch, metav1.PatchOptions{}); err != nil || n.Spec.Unschedulable {
		t.Errorf("uncordon: %v, %v", n.Spec.Unschedulable, err)
	}
	pods, err := c.CoreV1().Pods("kube-system").List(cs.ctx, metav1.ListOptions{LabelSelector: "tier=control-plane"})
	if err != nil || len(pods.Items) != 9 {
		t.Errorf("%d static pods of three control planes, %v", len(pods.Items), err)
	}
}

func getNode(t *testing.T, cs *clientSuite, c *kubernetes.Clientset, name string) *corev1.Node {
	t.Helper()
	n, err := c.CoreV1().Nodes().Get(cs.ctx, name, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func isNodeReady(n *corev1.Node) bool {
	return slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
}

// talosClient returns the official Talos client for one node.
func (cs *clientSuite) talosClient(t *testing.T, config *clientconfig.Config, address string) *talos.Client {
	t.Helper()
	c, err := talos.New(cs.ctx, talos.WithConfig(config), talos.WithEndpoints(address))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func (cs *clientSuite) cloudServerAddress(t *testing.T, name string) string {
	t.Helper()
	s, _, err := cs.hcloud.Server.GetByName(cs.ctx, name)
	if err != nil || s == nil {
		t.Fatalf("server %s: %v, %v", name, s, err)
	}
	return s.PublicNet.IPv4.IP.String()
}
