package main

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// runDisasterScenario hands a cluster with a firewall and its own CNI to new managers: first running, then as a backup.
func runDisasterScenario(t *testing.T) {
	t.Parallel()
	l := newLifecycle(t, 0, "go test ./cmd/talos-manager -run TestLifecycle/disaster")
	c := l.clusters[1]
	c.createWithoutCNI("--firewall")
	l.step("up", func() { c.up(1, append(diskAnswer(c.dedicated), "--servers", c.dedicated.Name, "--firewall")...) })
	l.step("lose the dedicated control plane", c.loseDedicatedControlPlane)
	l.step("apply on a new manager", c.applyOnNewManager)
	l.step("lose the cluster and the manager", c.recoverFromDisaster)
}

// canLoseEverything reports whether the new manager would have no other cluster to take care of.
func (c *clusterModel) canLoseEverything() bool {
	hasOther := slices.ContainsFunc(c.clusters, func(other *clusterModel) bool { return other != c && other.hasRecord })
	return c.isUp() && c.dedicated != nil && !c.hasSpare && !hasOther
}

// recoverFromDisaster takes the released way into a second record, with the firewall on and a new manager address.
func (c *clusterModel) recoverFromDisaster() {
	id, talos := fmt.Sprint(c.rand.Uint32()), c.nodes()[0].Talos
	c.cli("cluster", "firewall", c.name, "on", "--manager", c.managerAddress().String(), "--yes", "--wait")
	c.backUp(id)
	lost := strings.Fields(c.kubectl("get", "nodes", "-o", "name"))

	c.useEmptyDatabase()
	c.powerOff(c.dedicated)
	for _, m := range c.machines(c.poolPattern()) {
		c.deleteAtProvider(m)
	}
	c.hasPool, c.poolSize = false, 0
	c.dedicated = c.sim.AddDedicated(c.login.User, "dedicated-"+id)
	c.moveManager()
	c.manager.token = ""
	c.manager.start()
	c.addLabAccounts()
	c.cli("server", "sync")

	configs, err := filepath.Glob(filepath.Join(c.home, id, "machine-configs", "dedicated*.yaml"))
	c.must(err)
	c.cli("cluster", "create", c.name, "--endpoint", "https://"+c.dedicated.IPv4.String()+":6443",
		"--talos-version", talos, "--secrets", "@"+configs[0])
	c.cli("server", "assign", c.dedicated.Name, "--cluster", c.name, "--role", "controlplane", "--disk", c.dedicated.Disks[0].WWN)
	c.change(c.allNodes("the firewall", blocksByDefault), "server", "install", c.dedicated.Name, "--wipe", "--wait")
	c.cli("cluster", "kubeconfig", c.name, "--merge", "--force")
	c.restoreEtcd(id)
	c.kubectl(append([]string{"delete", "--wait=false", "--ignore-not-found"}, lost...)...)
}

// managerAddress returns the address at which servers see the manager.
func (l *lifecycle) managerAddress() netip.Addr {
	if moves := l.managerMoves.Load(); moves > 0 {
		return netip.AddrFrom4([4]byte{198, 51, 100, byte(moves)})
	}
	return netip.MustParseAddr("127.0.0.1")
}

// moveManager gives the manager a new address. The process cannot change its own, so it gets a NAT gateway.
func (l *lifecycle) moveManager() {
	l.managerMoves.Add(1)
	l.note("the manager moves to %s", l.managerAddress())
	l.sim.World.Net.SetDefaultClient(world.Client{NAT: func(netip.Addr) netip.Addr { return l.managerAddress() }})
}

// checkNoGeneratedPatches fails if the export has a copy of the firewall's documents.
func (l *lifecycle) checkNoGeneratedPatches() {
	l.must(filepath.WalkDir(filepath.Join(l.home, "export"), func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		if strings.Contains(string(text), "kind: Network") {
			return fmt.Errorf("%s has generated firewall documents:\n%s", path, text)
		}
		return err
	}))
}
