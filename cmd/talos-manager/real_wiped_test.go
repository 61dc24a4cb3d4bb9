//go:build e2e

package main

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// Anything more invasive than a reboot must be enabled by a variable; docs/development/how-to-add/release.md has the table.
const (
	installerEnv = "TALOS_E2E_INSTALLER" // installer image to upgrade to
	machinesEnv  = "TALOS_E2E_MACHINES"  // program that controls the machines' power; also allows deleting their data
)

// requireEnv returns an environment variable, or skips the test if it is not set.
func requireEnv(t *testing.T, name string) string {
	t.Helper()
	value := os.Getenv(name)
	if value == "" {
		tier.Missing(t, "set %s for it", name)
	}
	return value
}

// testUpgrade upgrades c.testNode to another Talos version.
func (c *realCluster) testUpgrade(t *testing.T) {
	image := requireEnv(t, installerEnv)
	boot := c.testNode.bootID(t)
	c.runExpectingCode(t, 0, c.downtimeArgs("server", "upgrade", c.testNode.name, "--image", image)...)
	c.assertRebooted(t, c.testNode, boot)
	if tag := c.testNode.talosVersion(t); !strings.HasSuffix(image, ":"+tag) {
		t.Errorf("it runs Talos %s", tag)
	}
	c.runExpectingCode(t, 0, "plan", c.testNode.name, "--running", "--exit-code")
}

func (n *realNode) talosVersion(t *testing.T) string {
	t.Helper()
	resp, err := n.client.Version(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return resp.GetMessages()[0].GetVersion().GetTag()
}

// requireWipeableWorker returns a worker whose data may be deleted, or skips the test.
func (c *realCluster) requireWipeableWorker(t *testing.T) *realNode {
	t.Helper()
	requireEnv(t, machinesEnv)
	if c.testNode.controlPlane {
		tier.Missing(t, "the cluster has no worker")
	}
	return c.testNode
}

// testReset wipes a worker and installs it again.
func (c *realCluster) testReset(t *testing.T) {
	n := c.requireWipeableWorker(t)
	c.runExpectingCode(t, 0, "server", "reset", n.name, "--volumes=EPHEMERAL", "--pods=leave", "--yes", "--wait")
	c.assertReady(t, n)

	c.runExpectingCode(t, 0, "server", "reset", n.name, "--pods=leave", "--yes", "--wait")
	c.assertRemoved(t, n)
	c.installNodes(t, n)
}

func (c *realCluster) testLeaveAndRejoin(t *testing.T) {
	n := c.requireWipeableWorker(t)
	c.runExpectingCode(t, 0, "server", "leave", n.name, "--pods=leave", "--yes", "--wait")
	c.assertRemoved(t, n)
	c.joinNodes(t, "worker", n)
}

func (c *realCluster) joinNodes(t *testing.T, role string, nodes ...*realNode) {
	t.Helper()
	for _, n := range nodes {
		c.runExpectingCode(t, 0, "server", "assign", n.name, "--cluster", realClusterName, "--role", role)
	}
	c.installNodes(t, nodes...)
}

// installNodes installs the nodes in parallel and checks that they become ready.
func (c *realCluster) installNodes(t *testing.T, nodes ...*realNode) {
	t.Helper()
	args := []string{"server", "install", "--disk-policy=wipe-all", "--wait"}
	for _, n := range nodes {
		args = append(args, n.name)
	}
	c.runExpectingCode(t, 0, args...)
	for _, n := range nodes {
		c.assertReady(t, n)
	}
}

// assertReady checks that a node is Ready and schedulable, and that it runs the manager's config.
func (c *realCluster) assertReady(t *testing.T, n *realNode) {
	t.Helper()
	if c.isCordoned(t, n) {
		t.Errorf("%s takes no pods", n.name)
	}
	c.runExpectingCode(t, 0, "plan", n.name, "--running", "--exit-code")
}

// assertRemoved checks that Kubernetes and etcd no longer list a node, and that it rejects the cluster's credentials.
func (c *realCluster) assertRemoved(t *testing.T, n *realNode) {
	t.Helper()
	_, err := c.kubeClient(t).CoreV1().Nodes().Get(t.Context(), n.name, metav1.GetOptions{})
	if !apierrors.IsNotFound(err) {
		t.Errorf("Kubernetes still has %s: %v", n.name, err)
	}
	if slices.Contains(c.etcdVoterNames(t), n.name) {
		t.Errorf("etcd still has %s", n.name)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if _, err := n.client.Version(ctx); err == nil {
		t.Errorf("%s still answers as a node of the cluster", n.name)
	}
}

func (c *realCluster) etcdVoterNames(t *testing.T) (names []string) {
	t.Helper()
	list, err := c.runningControlPlane(t).client.EtcdMemberList(t.Context(), &machine.EtcdMemberListRequest{QueryLocal: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range list.GetMessages()[0].GetMembers() {
		if !m.GetIsLearner() {
			names = append(names, m.GetHostname())
		}
	}
	return names
}

// setPower runs the program in TALOS_E2E_MACHINES to power a machine off ("off 192.0.2.7") or on with empty disks ("new 192.0.2.7").
func setPower(t *testing.T, action string, n *realNode) {
	t.Helper()
	program := requireEnv(t, machinesEnv)
	if out, err := exec.Command(program, action, n.address).CombinedOutput(); err != nil {
		t.Fatalf("%s %s %s: %v\n%s", program, action, n.address, err, out)
	}
	n.off = action == "off"
	eventually(t, n.name+" to be "+action, func() bool { return isTalosReachable(n.address) != n.off })
}

func (c *realCluster) runningControlPlane(t *testing.T) *realNode {
	t.Helper()
	planes := c.controlPlanes()
	i := slices.IndexFunc(planes, func(n *realNode) bool { return !n.off })
	if i < 0 {
		t.Fatal("no control plane has power")
	}
	return planes[i]
}
