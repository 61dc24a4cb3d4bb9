//go:build e2e

package main

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// requireAllNodesUp skips the test unless all nodes respond, as a roll-out requires.
func (c *realCluster) requireAllNodesUp(t *testing.T) {
	t.Helper()
	if len(c.unreachable) > 0 {
		tier.Missing(t, "a roll-out needs all nodes: switch %s on", strings.Join(c.unreachable, ", "))
	}
}

// rolloutArgs adds the flags for a command that takes all nodes down, one after the other.
func (c *realCluster) rolloutArgs(args ...string) []string {
	args = append(args, "--pods=leave", "--yes", "--wait")
	if len(c.controlPlanes()) < 3 {
		args = append(args, "--lose-quorum")
	}
	return args
}

// testRollout reboots all nodes into a staged config, then reverts it without a reboot.
func (c *realCluster) testRollout(t *testing.T) {
	c.requireAllNodesUp(t)
	boots := map[*realNode]string{}
	for _, n := range c.nodes {
		boots[n], n.originalConfig = n.bootID(t), n.machineConfig(t, true)
		t.Cleanup(func() { n.restoreConfig(t) })
	}

	c.runExpectingCode(t, 0, "patch", "add", "cluster/"+realClusterName, "at-once", livePatch)
	c.runExpectingCode(t, 0, "cluster", "apply", realClusterName, "--mode=staged", "--yes", "--wait")
	for _, n := range c.nodes {
		n.assertRunningConfigContains(t, "talos-manager.e2e", false)
	}
	c.runExpectingCode(t, 0, c.rolloutArgs("cluster", "reboot", realClusterName, "--waiting")...)
	for _, n := range c.nodes {
		c.assertRebooted(t, n, boots[n])
		n.assertRunningConfigContains(t, "talos-manager.e2e", true)
		boots[n] = n.bootID(t)
	}

	c.runExpectingCode(t, 0, "patch", "remove", "cluster/"+realClusterName, "at-once")
	c.runExpectingCode(t, 0, "cluster", "apply", realClusterName, "--yes", "--wait")
	for _, n := range c.nodes {
		n.assertRunningConfigContains(t, "talos-manager.e2e", false)
		if n.bootID(t) != boots[n] {
			t.Errorf("%s rebooted for a change that needs no reboot", n.name)
		}
	}
	c.runExpectingCode(t, 0, "plan", "--running", "--exit-code")
}

// testUpgradeAll upgrades the remaining nodes to the version of the first.
func (c *realCluster) testUpgradeAll(t *testing.T) {
	image := requireEnv(t, installerEnv)
	c.requireAllNodesUp(t)
	if resp, err := c.testNode.client.Version(t.Context()); err == nil && resp.GetMessages()[0].GetPlatform().GetName() == "container" {
		tier.Missing(t, "nodes in containers do not say which image of the factory they run")
	}
	want := image[strings.LastIndex(image, ":")+1:]
	c.runExpectingCode(t, 0, c.rolloutArgs("cluster", "upgrade", realClusterName, "--talos-version", want)...)
	for _, n := range c.nodes {
		if tag := n.talosVersion(t); tag != want {
			t.Errorf("%s runs Talos %s", n.name, tag)
		}
		if c.isCordoned(t, n) {
			t.Errorf("%s takes no pods", n.name)
		}
	}
	c.runExpectingCode(t, 0, "plan", "--running", "--exit-code")
}
