//go:build e2e

package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
)

// `make e2e` runs this against an existing cluster of real Talos nodes; docs/development/how-to-add/release.md describes the effects. The
// subtests must run in this order, because later ones revert the changes of earlier ones.
func TestARealCluster(t *testing.T) {
	c := openRealCluster(t, os.Getenv("TALOS_E2E_CONFIG"))
	for _, station := range []struct {
		name string
		do   func(*testing.T)
	}{
		{"it is taken over", c.testAdopt},
		{"nothing differs", c.testNoDrift},
		{"a config is tried", c.testTryMode},
		{"a config is applied at once", c.testApply},
		{"a config waits for a reboot", c.testStagedMode},
		{"a node reboots with its config", c.testRebootMode},
		{"a node is drained", c.testDrain},
		{"the settings are taken back", c.testRevert},
		{"etcd", c.testEtcd},
		{"a control plane reboots", c.testRebootControlPlane},
		{"all nodes get a config, and reboot with it", c.testRollout},
		{"a node is upgraded", c.testUpgrade},
		{"all nodes are upgraded", c.testUpgradeAll},
		{"a worker is wiped, and installed again", c.testReset},
		{"a worker leaves the cluster, and joins again", c.testLeaveAndRejoin},
		{"a lost control plane is replaced", c.testReplace},
		{"etcd is recovered without its quorum", c.testRecover},
		{"etcd is recovered from a file", c.testRecoverFromFile},
	} {
		if !t.Run(station.name, station.do) {
			return
		}
	}
}

const (
	realClusterName = "e2e"
	livePatch       = "machine: {network: {extraHostEntries: [{ip: 192.0.2.1, aliases: [talos-manager.e2e]}]}}" // a reserved address
	rebootPatch     = "machine: {env: {TALOS_MANAGER_E2E: '1'}}"
)

func (c *realCluster) testAdopt(t *testing.T) {
	args := []string{"cluster", "adopt", realClusterName, "--talosconfig", c.talosconfig}
	if len(c.unreachable) > 0 {
		args = append(args, "--yes")
	}
	c.runExpectingCode(t, 0, append(args, "--dry-run")...)
	output := c.runExpectingCode(t, 0, args...)
	for _, n := range c.nodes {
		if !strings.Contains(output, n.name) {
			t.Errorf("%s was not taken over", n.name)
		}
	}
}

func (c *realCluster) testNoDrift(t *testing.T) {
	c.runExpectingCode(t, 0, "plan", "--running", "--exit-code")
}

// testTryMode applies a config that the node reverts after a minute.
func (c *realCluster) testTryMode(t *testing.T) {
	c.runExpectingCode(t, 0, "patch", "add", "server/"+c.testNode.name, "at-once", livePatch)
	c.runExpectingCode(t, 0, "server", "apply", c.testNode.name, "--mode=try", "--yes", "--wait")
	c.testNode.assertRunningConfigContains(t, "talos-manager.e2e", true)
	if bytes.Contains(c.testNode.machineConfig(t, true), []byte("talos-manager.e2e")) {
		t.Error("it would boot with it")
	}
	eventually(t, "the node to take back what it ran", func() bool { return !bytes.Contains(c.testNode.machineConfig(t, false), []byte("talos-manager.e2e")) })
}

func (c *realCluster) testApply(t *testing.T) {
	boot := c.testNode.bootID(t)
	c.runExpectingCode(t, 0, "server", "apply", c.testNode.name, "--yes", "--wait")
	c.testNode.assertRunningConfigContains(t, "talos-manager.e2e", true)
	eventually(t, "the new name in /etc/hosts", func() bool { return strings.Contains(c.testNode.readFile(t, "/etc/hosts"), "talos-manager.e2e") })
	if c.testNode.bootID(t) != boot {
		t.Error("it rebooted for that")
	}
}

func (c *realCluster) testStagedMode(t *testing.T) {
	c.runExpectingCode(t, 0, "patch", "add", "server/"+c.testNode.name, "with-boot", rebootPatch)
	c.runExpectingCode(t, 0, "server", "apply", c.testNode.name, "--mode=staged", "--yes", "--wait")
	c.testNode.assertRunningConfigContains(t, "TALOS_MANAGER_E2E", false)
	if !bytes.Contains(c.testNode.machineConfig(t, true), []byte("TALOS_MANAGER_E2E")) {
		t.Error("it would not boot with it")
	}
}

func (c *realCluster) testRebootMode(t *testing.T) {
	boot := c.testNode.bootID(t)
	c.runExpectingCode(t, 0, c.downtimeArgs("server", "apply", c.testNode.name, "--mode=reboot")...)
	c.testNode.assertRunningConfigContains(t, "TALOS_MANAGER_E2E", true)
	c.assertRebooted(t, c.testNode, boot)
	c.runExpectingCode(t, 0, "plan", c.testNode.name, "--running", "--exit-code")
}

func (c *realCluster) testDrain(t *testing.T) {
	c.runExpectingCode(t, 0, "server", "drain", c.testNode.name, "--pods=leave", "--yes", "--wait")
	if !c.isCordoned(t, c.testNode) {
		t.Error("it takes pods")
	}
	c.runExpectingCode(t, 0, "server", "uncordon", c.testNode.name, "--wait")
	if c.isCordoned(t, c.testNode) {
		t.Error("it takes no pods")
	}
}

// testRevert reboots the node into its original config.
func (c *realCluster) testRevert(t *testing.T) {
	c.runExpectingCode(t, 0, "patch", "remove", "server/"+c.testNode.name, "at-once")
	c.runExpectingCode(t, 0, "patch", "remove", "server/"+c.testNode.name, "with-boot")
	c.runExpectingCode(t, 0, "server", "apply", c.testNode.name, "--mode=staged", "--yes", "--wait")
	boot := c.testNode.bootID(t)
	c.runExpectingCode(t, 0, c.downtimeArgs("server", "reboot", c.testNode.name)...)
	c.assertRebooted(t, c.testNode, boot)
	c.testNode.assertRunningConfigContains(t, "TALOS_MANAGER_E2E", false)
	c.testNode.assertRunningConfigContains(t, "talos-manager.e2e", false)
	c.testNode.restoreConfig(t)
}

// testEtcd transfers leadership and defragments if all members are healthy. Otherwise the commands must report the problem and
// change nothing.
func (c *realCluster) testEtcd(t *testing.T) {
	code := 0
	if c.etcdMemberCount(t) > len(c.controlPlanes()) {
		code = 1
	}
	c.runExpectingCode(t, code, "etcd", "status", realClusterName)
	c.runExpectingCode(t, code, "etcd", "members", realClusterName)
	if len(c.controlPlanes()) == 1 || code != 0 {
		c.runExpectingCode(t, 6, "etcd", "forfeit", realClusterName)
		return
	}
	before := c.etcdLeaderID(t)
	c.runExpectingCode(t, 0, "etcd", "forfeit", realClusterName)
	eventually(t, "another leader of etcd", func() bool { return c.etcdLeaderID(t) != before })
	c.runExpectingCode(t, 0, "etcd", "defragment", realClusterName, "--always", "--wait")
	c.runExpectingCode(t, 0, "etcd", "status", realClusterName)
}

func (c *realCluster) etcdLeaderID(t *testing.T) (id uint64) {
	t.Helper()
	for _, n := range c.controlPlanes() {
		status, err := n.client.EtcdStatus(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range status.GetMessages() {
			id = cmp.Or(m.GetMemberStatus().GetLeader(), id)
		}
	}
	return id
}

// testRebootControlPlane reboots the endpoint's control plane if the others keep the quorum.
func (c *realCluster) testRebootControlPlane(t *testing.T) {
	planes := c.controlPlanes()
	i := c.endpointIndex(planes)
	lost := c.etcdMemberCount(t) - len(planes) + 1
	if voters := c.etcdMemberCount(t); voters-lost < voters/2+1 {
		c.runExpectingCode(t, 6, "server", "reboot", planes[i].name, "--yes")
		return
	}
	if len(c.unreachable) == 0 { // the next subtest reboots all nodes anyway
		return
	}
	boot := planes[i].bootID(t)
	c.runExpectingCode(t, 0, "server", "reboot", planes[i].name, "--pods=leave", "--yes", "--wait")
	c.assertRebooted(t, planes[i], boot)
}

// endpointIndex returns the index of the control plane that the cluster's endpoint points to.
func (c *realCluster) endpointIndex(planes []*realNode) int {
	return max(0, slices.IndexFunc(planes, func(n *realNode) bool { return strings.Contains(c.endpoint, "//"+n.address+":") }))
}

func (c *realCluster) etcdMemberCount(t *testing.T) int {
	t.Helper()
	list, err := c.controlPlanes()[0].client.EtcdMemberList(t.Context(), &machine.EtcdMemberListRequest{QueryLocal: true})
	if err != nil || len(list.GetMessages()) == 0 {
		t.Fatal(fmt.Sprint("members of etcd: ", err))
	}
	return len(list.GetMessages()[0].GetMembers())
}
