//go:build e2e

package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// requireThreeControlPlanes skips the test unless there are three running control planes and a worker.
func (c *realCluster) requireThreeControlPlanes(t *testing.T) (planes []*realNode, worker *realNode) {
	t.Helper()
	worker = c.requireWipeableWorker(t)
	if planes = c.controlPlanes(); len(planes) != 3 || len(c.unreachable) > 0 {
		tier.Missing(t, "it takes a cluster of three control planes, all of them on")
	}
	return planes, worker
}

// testReplace replaces a powered-off control plane with the worker. The lost server then becomes the worker.
func (c *realCluster) testReplace(t *testing.T) {
	planes, next := c.requireThreeControlPlanes(t)
	lost := planes[2]
	c.runExpectingCode(t, 0, "server", "leave", next.name, "--pods=leave", "--yes", "--wait")

	setPower(t, "off", lost)
	c.runExpectingCode(t, 0, "server", "replace", lost.name, "--with", next.name, "--lost", "--yes", "--wait")
	next.controlPlane, lost.controlPlane = true, false
	c.assertReady(t, next)
	if has := c.etcdVoterNames(t); len(has) != 3 || !slices.Contains(has, next.name) || slices.Contains(has, lost.name) {
		t.Errorf("members of etcd: %q", has)
	}

	setPower(t, "new", lost)
	c.joinNodes(t, "worker", lost)
	c.testNode = lost
	c.runExpectingCode(t, 0, "etcd", "status", realClusterName)
}

// testRecover breaks etcd's quorum and recovers the cluster from the last member's data.
func (c *realCluster) testRecover(t *testing.T) {
	planes, _ := c.requireThreeControlPlanes(t)
	before := c.createConfigMap(t)
	lost, names := c.breakQuorum(t, planes)
	c.runExpectingCode(t, 0, "cluster", "recover", realClusterName, "--lost", names, "--yes", "--wait")
	c.assertConfigMapExists(t, before, true)
	c.rejoinLostControlPlanes(t, planes, lost)
}

// testRecoverFromFile recovers from a snapshot file instead. Writes after the snapshot are lost.
func (c *realCluster) testRecoverFromFile(t *testing.T) {
	planes, _ := c.requireThreeControlPlanes(t)
	before := c.createConfigMap(t)
	file := c.runningControlPlane(t).saveEtcdSnapshot(t)
	after := c.createConfigMap(t)
	lost, names := c.breakQuorum(t, planes)
	c.runExpectingCode(t, 0, "cluster", "recover", realClusterName, "--snapshot", file, "--lost", names, "--yes", "--wait")
	c.assertConfigMapExists(t, before, true)
	c.assertConfigMapExists(t, after, false)
	c.rejoinLostControlPlanes(t, planes, lost)
}

// breakQuorum powers off all control planes except the endpoint's. It waits until the manager suggests how to recover.
func (c *realCluster) breakQuorum(t *testing.T, planes []*realNode) (lost []*realNode, names string) {
	t.Helper()
	i := c.endpointIndex(planes)
	lost = slices.Delete(slices.Clone(planes), i, i+1)
	for _, n := range lost {
		setPower(t, "off", n)
	}
	names = lost[0].name + "," + lost[1].name
	eventually(t, "the manager to say how the cluster is recovered without "+names, func() bool {
		_, stderr, code := c.run("cluster", "recover", realClusterName, "--yes")
		return code == 6 && strings.Contains(stderr, "--lost="+names)
	})
	return lost, names
}

// rejoinLostControlPlanes checks that etcd has one member, then joins the lost servers as new members.
func (c *realCluster) rejoinLostControlPlanes(t *testing.T, planes, lost []*realNode) {
	t.Helper()
	if voters := c.etcdVoterNames(t); !slices.Equal(voters, []string{planes[c.endpointIndex(planes)].name}) {
		t.Errorf("members of etcd: %q", voters)
	}
	for _, n := range lost {
		c.runExpectingCode(t, 0, "server", "leave", n.name, "--lost", "--yes", "--wait")
		setPower(t, "new", n)
	}
	c.joinNodes(t, "controlplane", lost...)
	if voters := c.etcdVoterNames(t); len(voters) != 3 {
		t.Errorf("members of etcd: %q", voters)
	}
	c.runExpectingCode(t, 0, "etcd", "status", realClusterName)
}

func (c *realCluster) createConfigMap(t *testing.T) *corev1.ConfigMap {
	t.Helper()
	configMap := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{GenerateName: "talos-manager-e2e-"}, Data: map[string]string{"written": time.Now().String()}}
	written, err := c.kubeClient(t).CoreV1().ConfigMaps(metav1.NamespaceDefault).Create(t.Context(), configMap, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return written
}

// assertConfigMapExists checks whether the ConfigMap survived, as want says, and deletes it.
func (c *realCluster) assertConfigMapExists(t *testing.T, written *corev1.ConfigMap, want bool) {
	t.Helper()
	configMaps := c.kubeClient(t).CoreV1().ConfigMaps(metav1.NamespaceDefault)
	found, err := configMaps.Get(t.Context(), written.Name, metav1.GetOptions{})
	if !want {
		if !apierrors.IsNotFound(err) {
			t.Errorf("Kubernetes still knows what was written after the snapshot: %v", err)
		}
		return
	}
	if err != nil || found.Data["written"] != written.Data["written"] {
		t.Errorf("Kubernetes has forgotten what it knew: %v", err)
	}
	if err := configMaps.Delete(t.Context(), written.Name, metav1.DeleteOptions{}); err != nil {
		t.Error(err)
	}
}

// saveEtcdSnapshot writes a file like `talosctl etcd snapshot`.
func (n *realNode) saveEtcdSnapshot(t *testing.T) (path string) {
	t.Helper()
	data, err := n.client.EtcdSnapshot(t.Context(), &machine.EtcdSnapshotRequest{})
	if err != nil {
		t.Fatal(err)
	}
	defer data.Close()
	file, err := os.Create(filepath.Join(t.TempDir(), "etcd.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := io.Copy(file, data); err != nil {
		t.Fatal(err)
	}
	return file.Name()
}
