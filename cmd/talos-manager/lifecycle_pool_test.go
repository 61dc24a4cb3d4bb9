package main

import (
	"fmt"
	"strings"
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
