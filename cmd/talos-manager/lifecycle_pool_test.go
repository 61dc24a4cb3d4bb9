package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode"
)

// pausePool checks that a paused pool buys no successor for a deleted member until it resumes.
func (c *clusterModel) pausePool() {
	c.cli("pool", "pause", c.name, "pool")
	c.deleteAtProvider(c.pickPoolMember())
	c.linger(2 * replaceAfter)
	c.checkConsent()

	c.allow(1, c.poolPattern(), bought)
	c.change(c.verifySize, "pool", "resume", c.name, "pool", "--yes", "--wait")
}

func (c *clusterModel) deletePool() {
	c.allow(c.poolSize, c.poolPattern(), deleted, wiped)
	c.hasPool, c.poolSize = false, 0
	c.change(func() error {
		if out := c.cli("pool", "list", c.name, "-o", "json"); strings.Contains(out, `"pool"`) {
			return fmt.Errorf("the pool still exists: %s", out)
		}
		return c.verifySize()
	}, "pool", "delete", c.name, "pool", "--yes", "--wait")
}

// configurePool checks that the existing members and a new one get the pool's settings, and then removes the taint.
func (c *clusterModel) configurePool() {
	config := fmt.Sprintf("%s-config-%d", c.name, len(c.history))
	c.cli("config", "create", config)
	c.cli("pool", "update", c.name, "pool", "--config", config, "--label", "config="+config, "--taint", "own=x:NoSchedule")
	awaitTaints := func(want int) {
		c.await(func() error {
			taints := c.kubectl("get", "nodes", "-l", "config="+config, "-o", "jsonpath={.items[*].spec.taints[*].key}")
			if got := lists.Filter(strings.Fields(taints), func(key string) bool { return key == "own" }); len(got) != want {
				return fmt.Errorf("want %d labeled and tainted nodes, got the taints %q", want, taints)
			}
			return nil
		})
	}
	awaitTaints(c.poolSize)
	if c.canGrowPool() {
		c.wantTaintedThroughout("own", func() { c.scale(c.poolSize + 1) })
		awaitTaints(c.poolSize)
	}
	if out := c.cli("server", "list", "-o", "json"); strings.Count(out, `"`+config+`"`) != c.poolSize {
		c.t.Fatalf("want %d servers with config %s: %s", c.poolSize, config, out)
	}
	c.cli("pool", "update", c.name, "pool", "--remove-taint", "own")
	awaitTaints(0)
}

// rollPool checks that each member is replaced exactly once.
func (c *clusterModel) rollPool() {
	old := c.machines(c.poolPattern())
	c.allow(c.poolSize, c.poolPattern(), bought, deleted, wiped)
	c.cli("pool", "update", c.name, "pool", "--roll", "--yes") // not repeated: that could start a second roll
	c.change(func() error {
		for _, m := range c.machines(c.poolPattern()) {
			if slices.Contains(old, m) {
				return errors.New("an old member still exists")
			}
		}
		return c.verifySize()
	}, "pool", "show", c.name, "pool", "--wait")
}

// keepPoolMember removes a node, and deletes its server later. Until then, the pool buys no successor, and the wiped
// server is no way into a private network.
func (c *clusterModel) keepPoolMember() {
	m := c.pickPoolMember()
	mustStayClosed := c.network != "" && c.hasFirewall()
	c.allow(1, m.Name, wiped)
	c.change(func() error {
		if slices.ContainsFunc(c.nodes(), func(n talosnode.State) bool { return n.Machine == m }) {
			return fmt.Errorf("%s is still a node", m.Name)
		}
		return nil
	}, "server", "leave", m.Name, "--yes", "--wait")
	c.linger(replaceAfter)
	c.checkConsent()
	if mustStayClosed && c.isPublic(m, 50000) {
		c.t.Fatalf("anyone can configure %s", m.Name)
	}

	c.allow(1, m.Name, deleted)
	c.allow(1, c.poolPattern(), bought)
	c.change(func() error {
		if !c.isDeleted(m) {
			return fmt.Errorf("%s still exists", m.Name)
		}
		return nil
	}, "server", "destroy", m.Name, "--yes", "--wait")
	c.await(c.verifyReady)
}
