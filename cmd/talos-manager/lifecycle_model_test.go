package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// clusterModel is what the user has asked of a cluster.
type clusterModel struct {
	*lifecycle
	name      string
	dedicated *world.Machine // its control plane; nil if that is in the Cloud

	hasRecord bool
	network   string // its Cloud network
	size      int    // nodes outside the pool, without the spare
	hasPool   bool
	poolSize  int
	hasSpare  bool
	inherited bool // an earlier manager created its servers

	hasCiliumAddon bool
	isBroken       bool // a node is off or deleted, so Kubernetes may not respond
}

// The versions that upgrades go through, oldest first. Each Talos version supports each Kubernetes version.
var (
	talosVersions      = []string{"v1.13.8", "v1.13.9", "v1.14.0", "v1.14.1"}
	kubernetesVersions = []string{"v1.35.2", "v1.36.1", "v1.36.3"}
)

func (c *clusterModel) String() string         { return c.name }
func (c *clusterModel) isUp() bool             { return c.size > 0 }
func (c *clusterModel) isDown() bool           { return !c.isUp() }
func (c *clusterModel) hasPoolMember() bool    { return c.poolSize > 0 }
func (c *clusterModel) canTakeSpare() bool     { return c.isUp() && !c.hasSpare && !c.hasForeignNetwork() }
func (c *clusterModel) hasOldTalos() bool      { return c.isUp() && c.nextTalos() != "" }
func (c *clusterModel) hasOldKubernetes() bool { return c.isUp() && c.nextKubernetes() != "" }
func (c *clusterModel) nextTalos() string      { return nextVersion(talosVersions, c.nodes()[0].Talos) }

func (c *clusterModel) nextKubernetes() string {
	return nextVersion(kubernetesVersions, c.nodes()[0].Kubelet)
}

// firstKubernetes returns the version of new clusters. A real control plane has only its own, and so no next one.
func (l *lifecycle) firstKubernetes() string {
	if l.real != nil {
		return l.real.version
	}
	return kubernetesVersions[0]
}

func (c *clusterModel) poolPattern() string { return c.name + "-pool-*" }

func nextVersion(all []string, current string) string {
	if i := slices.Index(all[:len(all)-1], current); i >= 0 {
		return all[i+1]
	}
	return ""
}

// nodes returns the nodes that really run, sorted by name.
func (c *clusterModel) nodes() []talosnode.State {
	nodes := slices.DeleteFunc(c.sim.Nodes(), func(n talosnode.State) bool {
		return n.Cluster != c.name || c.isDeleted(n.Machine)
	})
	slices.SortFunc(nodes, func(a, b talosnode.State) int { return cmp.Compare(a.Machine.Name, b.Machine.Name) })
	return nodes
}

// machines returns the servers whose names match a pattern, running or not.
func (l *lifecycle) machines(pattern string) []*world.Machine {
	return slices.DeleteFunc(l.sim.World.Machines(), func(m *world.Machine) bool {
		matches, _ := filepath.Match(pattern, m.Name)
		return !matches || l.isDeleted(m)
	})
}

// members returns the cluster's servers, running or not.
func (c *clusterModel) members() []*world.Machine {
	all := c.machines(c.name + "-*")
	if c.dedicated != nil {
		all = append(all, c.dedicated)
	}
	if c.hasSpare {
		all = append(all, c.spare)
	}
	return all
}

// isDeleted reports whether Hetzner has deleted a server. Its machine runs for some more seconds.
func (l *lifecycle) isDeleted(m *world.Machine) bool {
	return slices.ContainsFunc(l.sim.Cloud.Ledger(l.token), func(e hetzner.LedgerEntry) bool {
		return e.ID == m.Number && !e.Exists()
	})
}

// verifySize checks that the cluster has the nodes and the pool servers that its user asked for.
func (c *clusterModel) verifySize() error {
	want := c.size + c.poolSize
	if c.hasSpare {
		want++
	}
	if nodes, pool := len(c.nodes()), len(c.machines(c.poolPattern())); nodes != want || pool != c.poolSize {
		return fmt.Errorf("%s has %d nodes and %d pool servers, want %d and %d", c.name, nodes, pool, want, c.poolSize)
	}
	return nil
}

// allNodes returns a check that the cluster is complete, and that each node has a property.
func (c *clusterModel) allNodes(property string, has func(talosnode.State) bool) func() error {
	return func() error {
		for _, n := range c.nodes() {
			if !has(n) {
				return fmt.Errorf("node %s lacks %s", n.Machine.Name, property)
			}
		}
		return c.verifySize()
	}
}

func (c *clusterModel) verifyReady() error {
	return c.allNodes("the condition Ready", func(n talosnode.State) bool { return n.Ready })()
}

// kubectl uses the context that up has written.
func (c *clusterModel) kubectl(args ...string) string {
	return c.exec("kubectl", append([]string{"--context", "admin@" + c.name}, args...)...)
}

func (c *clusterModel) record() client.Cluster {
	record, err := c.manager.client.Cluster(c.t.Context(), c.name)
	c.must(err)
	return record
}
