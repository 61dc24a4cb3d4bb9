package main

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/nethelpers"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func (c *clusterModel) upAtRandom() {
	create := []string{
		"cluster", "create", c.name, "--talos-version", talosVersions[0], "--kubernetes-version", kubernetesVersions[0],
	}
	firewall := pick(c.rand, "--firewall", "--firewall=false")
	var flags []string
	switch {
	case c.hasRecord:
	case c.dedicated != nil:
		c.cli(append(create, firewall, "--endpoint", "https://"+c.dedicated.IPv4.String()+":6443")...)
	case pick(c.rand, true, false):
		c.network = pick(c.rand, "lan", "")
		c.cli(append(create, firewall, "--load-balancer", "api", "--cloud-network="+c.network)...)
	default:
		flags = append(flags, firewall)
	}

	if c.dedicated != nil {
		c.up(1, append(diskAnswer(c.dedicated), "--servers", c.dedicated.Name)...)
	} else {
		if c.rand.IntN(4) == 0 {
			c.orderSoldOut(append([]string{"up", c.name, "--count", "3"}, flags...)...)
		}
		c.upInCloud(pick(c.rand, 1, 2, 3), flags...)
	}
	if pick(c.rand, true, false) {
		c.scale(1)
	}
}

// diskAnswer chooses a server's first disk for up, and agrees to overwrite it.
func diskAnswer(m *world.Machine) []string {
	return []string{"--answer", m.Name + "=" + m.Disks[0].Serial}
}

func (c *clusterModel) upInCloud(count int, flags ...string) {
	c.allow(1, c.planePattern(), bought)
	if count < 3 {
		c.allow(count-1, c.name+"-worker-*", bought)
	} else {
		c.allow(count-1, c.planePattern(), bought)
	}
	c.up(count, append(flags, "--type", serverType, "--location", "fsn1", "--count", fmt.Sprint(count))...)

	m := c.nodes()[0].Machine
	c.note("a CSI driver attaches a volume to %s", m.Name)
	c.sim.Cloud.AddVolume(m, fmt.Sprint("pvc-", m.Number, "-", len(c.sim.Cloud.Volumes(m.Project))), 10)
}

func (c *clusterModel) up(size int, flags ...string) {
	c.hasRecord, c.size = true, size
	c.change(func() error {
		out, _ := c.start("kubectl", "--context", "admin@"+c.name, "get", "nodes", "--no-headers")()
		status := "Ready"
		if c.hasOwnCNI() {
			status = "NotReady"
		}
		if want := size + c.poolSize; strings.Count(out, " "+status+" ") != want || strings.Count(out, "\n") != want {
			return fmt.Errorf("kubectl does not show %d %s nodes:\n%s", want, status, out)
		}
		return c.verifySize()
	}, append([]string{"up", c.name, "--yes"}, flags...)...)
	if c.hasOwnCNI() {
		c.installCNI()
	}
}

func (c *clusterModel) scaleAtRandom() { c.scale((c.poolSize + pick(c.rand, 1, 2)) % 3) }

// replaceAfter is the pool's delay before auto-repair.
const replaceAfter = 10 * time.Minute

func (c *clusterModel) scale(count int) {
	c.allow(count-c.poolSize, c.poolPattern(), bought)
	c.allow(c.poolSize-count, c.poolPattern(), deleted, wiped)
	c.hasPool, c.poolSize = true, count
	c.change(c.verifyPool, "cluster", "workers", c.name, "--group", "pool", "--type", serverType, "--location", "fsn1",
		"--replace-after", replaceAfter.String(), "--count", fmt.Sprint(count), "--yes", "--wait")
}

// verifyPool also notices a failed resume, after which the size may be right.
func (c *clusterModel) verifyPool() error {
	pools, err := c.manager.client.WorkerGroups(c.t.Context(), c.name)
	c.must(err)
	if !slices.ContainsFunc(pools.Items, func(p client.WorkerGroup) bool { return p.Name == "pool" && !p.Paused }) {
		return fmt.Errorf("the pool of %s is missing or paused", c.name)
	}
	return c.verifySize()
}

func (c *clusterModel) patchAndApply() {
	value := fmt.Sprint(100_000_000 + c.rand.IntN(100_000_000))
	c.cli("patch", "add", "cluster/"+c.name, "files-"+value, `machine: {sysctls: {fs.file-max: "`+value+`"}}`, "--modernise")
	c.change(c.allNodes("the patch", configContains(value)), "cluster", "apply", c.name, "--yes", "--wait")
}

func configContains(value string) func(talosnode.State) bool {
	return func(n talosnode.State) bool {
		text, err := n.Config.Bytes()
		return err == nil && strings.Contains(string(text), value)
	}
}

func (c *clusterModel) upgradeTalos() {
	to := c.nextTalos()
	c.change(c.allNodes("Talos "+to, func(n talosnode.State) bool { return n.Talos == to }),
		"cluster", "upgrade", c.name, "--talos", to, fmt.Sprint("--lose-quorum=", c.size < 3), "--yes", "--wait")
}

func (c *clusterModel) upgradeKubernetes() {
	to := c.nextKubernetes()
	c.change(c.allNodes("kubelet "+to, func(n talosnode.State) bool { return n.Kubelet == to }),
		"cluster", "kubernetes", c.name, "--to", to, "--yes", "--wait")
}

func (c *clusterModel) hasFirewall() bool { return blocksByDefault(c.nodes()[0]) }
func (c *clusterModel) switchFirewall()   { c.setFirewall(!c.hasFirewall()) }

func blocksByDefault(n talosnode.State) bool {
	return n.Config.NetworkRules().DefaultAction() == nethelpers.DefaultActionBlock
}

func (l *lifecycle) isPublic(m *world.Machine, port uint16) bool {
	return l.sim.Reach(netip.MustParseAddr("203.0.113.7"), m, world.TCP, port)
}

func (c *clusterModel) setFirewall(on bool) {
	state := "off"
	if on {
		state = "on"
	}
	c.change(c.allNodes("the firewall "+state, func(n talosnode.State) bool {
		isKubeletPublic := c.isPublic(n.Machine, 10250)
		return blocksByDefault(n) == on && isKubeletPublic != on
	}), "cluster", "firewall", c.name, state, "--yes", "--wait")
}

func (c *clusterModel) recoverEtcd() {
	id := fmt.Sprint(c.rand.Uint32())
	c.backUp(id)
	c.restoreEtcd(id)
}

// backUp unpacks a new backup into the directory id, and then makes a change that a restore must undo.
func (c *clusterModel) backUp(id string) {
	c.kubectl("create", "configmap", "before-"+id)
	c.cli("cluster", "backup", "plan", c.name, "--to", c.backupDir(), "--recipient", c.recipient, "--every", "24h")
	c.cli("cluster", "backup", "now", c.name, "--wait")
	c.cli("cluster", "backup", "get", c.name, "--identity", "age.key", "-d", id)
	c.kubectl("create", "configmap", "after-"+id)
}

func (c *clusterModel) restoreEtcd(id string) {
	for _, n := range c.nodes() {
		if n.ControlPlane {
			c.allow(1, n.Machine.Name, wiped)
			c.markFaulty(n.Machine.Name) // a recovery is no planned work
		}
	}
	c.change(func() error { return c.verifyRestored(id) },
		"cluster", "recover", c.name, "--snapshot", id+"/etcd.db", "--roll-back", "--yes", "--wait")
}

// verifyRestored checks that the cluster has the objects that backUp has saved.
func (c *clusterModel) verifyRestored(id string) error {
	out, _ := c.start("kubectl", "--context", "admin@"+c.name, "get", "configmaps")()
	if !strings.Contains(out, "before-"+id) || strings.Contains(out, "after-"+id) {
		return fmt.Errorf("the objects are not those of the backup:\n%s", out)
	}
	return c.verifySize()
}

// takeSpare moves the spare server into the cluster, from the other cluster if it is there.
func (c *clusterModel) takeSpare() {
	for _, other := range c.clusters {
		if other.hasSpare {
			other.hasSpare = false
			c.allow(1, c.spare.Name, wiped)
			c.change(other.verifySize, "server", "leave", c.spare.Name, "--yes", "--wait")
		}
	}
	c.hasSpare = true
	if c.network != "" {
		c.setVSwitch()
	}
	c.cli("server", "assign", c.spare.Name, "--cluster", c.name, "--role", "worker", "--disk", c.spare.Disks[0].WWN)
	c.change(c.verifySize, "server", "install", c.spare.Name, "--wipe", "--wait")
}

func (c *clusterModel) hasForeignServers() bool {
	return c.dedicated != nil || c.hasSpare || c.inherited
}

func (c *clusterModel) downAtRandom() {
	if pick(c.rand, true, false) {
		c.breakAnyNode()
	}
	switch way := c.rand.IntN(3); {
	case way == 0 && !c.hasForeignServers():
		c.destroy()
	case way == 1:
		c.down("--keep-record")
	default:
		c.down(pick(c.rand, "--delete-volumes", "--delete-volumes=false"))
	}
}

func (c *clusterModel) destroy() { c.remove("cluster", "destroy", c.name, "--yes", "--wait") }

func (c *clusterModel) down(flags ...string) {
	command := append([]string{"down", c.name, "--yes"}, flags...)
	if c.hasForeignServers() {
		if out, code := c.start(binaryPath(c.t), command...)(); code != 6 || !strings.Contains(out, "--wipe") {
			c.t.Fatalf("down exited with %d, want a refusal that names --wipe:\n%s", code, out)
		}
		c.checkConsent()
		c.checkWipes()
		command = append(command, "--wipe")
	}
	c.hasRecord = slices.Contains(flags, "--keep-record")
	c.remove(command...)
}

// remove runs a command that ends all nodes of the cluster.
func (c *clusterModel) remove(command ...string) {
	record, members := c.record(), c.members()
	for _, m := range members {
		c.allow(1, m.Name, deleted, wiped)
	}
	doomed := c.allowDeletions(command)
	c.size, c.poolSize, c.hasPool, c.hasSpare = 0, 0, false, false
	c.change(func() error {
		_, err := c.manager.client.Cluster(c.t.Context(), c.name)
		if hasRecord := err == nil; hasRecord != c.hasRecord {
			return fmt.Errorf("record exists: %t, want %t", hasRecord, c.hasRecord)
		}
		if left := c.machines(c.name + "-*"); len(left) > 0 && !c.inherited {
			return fmt.Errorf("server %s still exists", left[0].Name)
		}
		return c.verifySize()
	}, command...)

	if !c.inherited && !c.isBroken {
		c.wantDeleted(doomed)
	}
	c.checkBilledResources()
	orphans := c.cli("orphan", "list")
	for _, m := range members {
		if !c.isDeleted(m) && !strings.Contains(orphans, " "+m.Name+" ") {
			c.t.Fatalf("%s is still billed, but not listed:\n%s", m.Name, orphans)
		}
	}
	firewalls, err := c.hcloud().Firewall.All(c.t.Context())
	c.must(err)
	for _, f := range firewalls {
		if strings.Contains(f.Name, record.ID) {
			c.t.Fatalf("firewall %s still exists", f.Name)
		}
	}
	for _, m := range c.machines(c.name + "-*") {
		c.deleteAtProvider(m)
	}
	c.deleteOrphanedResources()
	c.inherited, c.isBroken = false, false
	if c.hasRecord {
		c.network = c.record().CloudNetwork
	} else {
		c.network, c.hasCiliumAddon = "", false
	}
}

func (c *clusterModel) canGrowPool() bool { return c.isUp() && c.poolSize < 2 }

// growTaintedPool adds a member that a rule taints, and then deletes the rule.
func (c *clusterModel) growTaintedPool() {
	awaitTaints := func(want int) {
		c.await(func() error {
			taints := c.kubectl("get", "nodes", "-o", "jsonpath={.items[*].spec.taints[*].key}")
			if strings.Count(taints, "dedicated") != want || strings.Contains(taints, "talos-manager/") {
				return fmt.Errorf("want %d dedicated nodes and no startup taint, got %s", want, taints)
			}
			return nil
		})
	}
	c.cli("rule", "create", "--name", "pool", "--cluster", c.name, "--match", "pool", "--taint", "dedicated=x:NoSchedule")
	awaitTaints(c.poolSize)
	c.wantTaintedThroughout("dedicated", func() { c.scale(c.poolSize + 1) })
	awaitTaints(c.poolSize)
	c.cli("rule", "delete", "pool")
	awaitTaints(0)
}
