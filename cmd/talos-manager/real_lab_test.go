//go:build e2e

package main

import (
	"bytes"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	talos "github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

// realCluster is an existing Talos cluster plus a manager started by the test. The test observes the nodes with the official clients.
type realCluster struct {
	*managerProcess
	nodes       []*realNode // reachable nodes
	unreachable []string    // names of the other nodes
	testNode    *realNode   // the node whose config changes; a worker, if there is one
	endpoint    string      // of Kubernetes

	talosconfig string // path
}

type realNode struct {
	name, address     string
	controlPlane, off bool
	client            *talos.Client
	originalConfig    []byte // nil once it is restored
}

// openRealCluster discovers the nodes of a cluster and starts a manager that knows none of them.
func openRealCluster(t *testing.T, path string) *realCluster {
	t.Helper()
	talosconfig, err := clientconfig.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	c := &realCluster{talosconfig: path}
	for _, m := range listMembers(t, talosconfig) {
		n := &realNode{name: m.Metadata().ID()}
		for _, a := range m.TypedSpec().Addresses {
			if n.address == "" && isTalosReachable(a.String()) {
				n.address = a.String()
			}
		}
		if n.address == "" {
			c.unreachable = append(c.unreachable, n.name)
			continue
		}
		n.client = newTalosClient(t, talosconfig, n.address)
		n.controlPlane = n.isControlPlane(t)
		c.nodes = append(c.nodes, n)
	}
	t.Logf("%d nodes answer; these do not: %q", len(c.nodes), c.unreachable)

	if len(c.controlPlanes()) == 0 {
		t.Fatal("no control plane answers")
	}
	c.testNode = c.nodes[max(0, slices.IndexFunc(c.nodes, func(n *realNode) bool { return !n.controlPlane }))]
	if c.isCordoned(t, c.testNode) {
		t.Fatalf("%s is cordoned: uncordon it first", c.testNode.name)
	}
	c.testNode.originalConfig = c.testNode.machineConfig(t, true)
	t.Cleanup(func() { c.testNode.restoreConfig(t) })

	c.managerProcess = newManagerProcess(t)
	c.start()
	return c
}

// isControlPlane queries the node itself, because the others may still remember a previous node of the same name.
func (n *realNode) isControlPlane(t *testing.T) bool {
	t.Helper()
	kind, err := safe.StateGetByID[*config.MachineType](t.Context(), n.client.COSI, config.MachineTypeID)
	if err != nil {
		t.Fatal(err)
	}
	return kind.MachineType() == machinetype.TypeControlPlane
}

// listMembers gets the cluster's members from the first reachable endpoint.
func listMembers(t *testing.T, talosconfig *clientconfig.Config) (all []*cluster.Member) {
	t.Helper()
	for _, endpoint := range talosconfig.Contexts[talosconfig.Context].Endpoints {
		if !isTalosReachable(endpoint) {
			continue
		}
		list, err := safe.StateListAll[*cluster.Member](t.Context(), newTalosClient(t, talosconfig, endpoint).COSI)
		if err != nil {
			t.Fatal(err)
		}
		for m := range list.All() {
			all = append(all, m)
		}
		return all
	}
	t.Fatal("no endpoint of the talosconfig answers")
	return nil
}

func isTalosReachable(address string) bool {
	conn, err := net.DialTimeout("tcp", net.JoinHostPort(address, "50000"), 3*time.Second)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

func newTalosClient(t *testing.T, talosconfig *clientconfig.Config, address string) *talos.Client {
	t.Helper()
	client, err := talos.New(context.Background(), talos.WithConfig(talosconfig), talos.WithEndpoints(address))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

func (c *realCluster) controlPlanes() (all []*realNode) {
	for _, n := range c.nodes {
		if n.controlPlane {
			all = append(all, n)
		}
	}
	return all
}

func (c *realCluster) runExpectingCode(t *testing.T, code int, args ...string) string {
	t.Helper()
	stdout, stderr, got := c.runWithTimeout(20*time.Minute, args...)
	t.Logf("$ talos-manager %s\n%s%s", strings.Join(args, " "), stderr, stdout)
	if got != code {
		t.Fatalf("it ends with %d, want %d", got, code)
	}
	return stdout + stderr
}

// downtimeArgs adds the flags for a command that takes c.testNode down briefly.
func (c *realCluster) downtimeArgs(args ...string) []string {
	args = append(args, "--pods=leave", "--yes", "--wait")
	if c.testNode.controlPlane && len(c.nodes) == 1 {
		args = append(args, "--lose-quorum")
	}
	return args
}

func (n *realNode) assertRunningConfigContains(t *testing.T, text string, want bool) {
	t.Helper()
	if got := bytes.Contains(n.machineConfig(t, false), []byte(text)); got != want {
		t.Errorf("%s runs %s: %v", n.name, text, got)
	}
}

// assertRebooted checks that the node has a new boot ID and is schedulable.
func (c *realCluster) assertRebooted(t *testing.T, n *realNode, oldBootID string) {
	t.Helper()
	if n.bootID(t) == oldBootID {
		t.Errorf("%s did not reboot", n.name)
	}
	if c.isCordoned(t, n) {
		t.Errorf("%s takes no pods", n.name)
	}
}

// isCordoned reports whether a node is unschedulable. It also fails the test unless the node is Ready.
func (c *realCluster) isCordoned(t *testing.T, n *realNode) bool {
	t.Helper()
	node, err := c.kubeClient(t).CoreV1().Nodes().Get(t.Context(), n.name, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	}) {
		t.Errorf("%s is not Ready", n.name)
	}
	return node.Spec.Unschedulable
}

// kubeClient connects to the Kubernetes API of a reachable control plane.
func (c *realCluster) kubeClient(t *testing.T) *kubernetes.Clientset {
	t.Helper()
	plane := c.runningControlPlane(t)
	text, err := plane.client.Kubeconfig(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	restConfig, err := clientcmd.RESTConfigFromKubeConfig(text)
	if err != nil {
		t.Fatal(err)
	}
	c.endpoint, restConfig.Host = restConfig.Host, "https://"+net.JoinHostPort(plane.address, "6443")
	client, err := kubernetes.NewForConfig(restConfig)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func (n *realNode) readFile(t *testing.T, path string) string {
	t.Helper()
	file, err := n.client.Read(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	text, err := io.ReadAll(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func (n *realNode) bootID(t *testing.T) string {
	t.Helper()
	return n.readFile(t, "/proc/sys/kernel/random/boot_id")
}

// machineConfig returns the config for the node's next boot if persistent is set, and the active config otherwise.
func (n *realNode) machineConfig(t *testing.T, persistent bool) []byte {
	t.Helper()
	id := config.ActiveID
	if persistent {
		id = config.PersistentID
	}
	resource, err := safe.StateGetByID[*config.MachineConfig](t.Context(), n.client.COSI, id)
	if state.IsNotFoundError(err) { // nothing was applied since it booted
		return n.machineConfig(t, false)
	}
	if err != nil {
		t.Fatal(err)
	}
	text, err := resource.Container().Bytes()
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// restoreConfig restores the node's original config, even after the test has failed.
func (n *realNode) restoreConfig(t *testing.T) {
	original := n.originalConfig
	if n.originalConfig = nil; original == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, err := n.client.ApplyConfiguration(ctx, &machine.ApplyConfigurationRequest{Data: original, Mode: machine.ApplyConfigurationRequest_NO_REBOOT})
	if err == nil {
		return
	}
	_, err = n.client.ApplyConfiguration(ctx, &machine.ApplyConfigurationRequest{Data: original, Mode: machine.ApplyConfigurationRequest_STAGED})
	t.Logf("%s has its old config again from its next reboot on, %v", n.name, err)
}
