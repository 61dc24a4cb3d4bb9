package main

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// runRecoveryScenario loses more and more of a production cluster. Each time, the manager is killed during the recovery.
func runRecoveryScenario(t *testing.T) {
	t.Parallel()
	l := newRealLifecycle(t, 0, "go test ./cmd/talos-manager -run TestLifecycle/recovery")
	c := l.clusters[0]
	var app exampleState
	l.step("up from a file", func() {
		c.upFromFile()
		c.deployApp()
		app = c.readExample()
		c.await(func() error { return c.verifyExample(app) })
	})
	recovering := func(name string, killAfter time.Duration, lose func()) {
		l.step(name, func() {
			l.killAfter = killAfter
			lose()
			c.await(func() error { return c.verifyExample(app) })
		})
	}
	recovering("lose all control planes", 2*time.Second, c.loseControlPlanes)
	recovering("lose all nodes", 6*time.Second, c.loseAllNodes)
	recovering("lose the manager and all nodes", 4*time.Second, c.loseManagerAndNodes)
	l.step("down, and delete the volume", func() {
		c.downAndDeleteOrphans()
		if left := c.sim.Cloud.Volumes(c.token); len(left) > 0 {
			t.Fatalf("still billed: %+v", left)
		}
	})
}

// exampleState is what must outlive every recovery of the example application.
type exampleState struct{ address, volume string }

func (c *clusterModel) readExample() exampleState {
	return exampleState{
		address: c.kubectl("get", "service/hello", "-o", "jsonpath={.status.loadBalancer.ingress[0].ip}"),
		volume:  c.kubectl("get", "pvc/hello", "-o", "jsonpath={.spec.volumeName}"),
	}
}

// verifyExample asks the application at its old address, and Hetzner for its old volume.
func (c *clusterModel) verifyExample(want exampleState) error {
	if got := c.readExample(); got != want {
		c.t.Fatalf("the application has %+v, want %+v", got, want)
	}
	volumes := c.sim.Cloud.Volumes(c.token)
	if len(volumes) != 1 || volumes[0].Name != want.volume || volumes[0].Server == nil {
		return fmt.Errorf("want only %s, attached to a server: %+v", want.volume, volumes)
	}
	transport := &http.Transport{DialContext: c.sim.World.Net.DialContext, DisableKeepAlives: true}
	web := &webClient{"http://" + net.JoinHostPort(want.address, "8088"), http.Client{Transport: transport, Timeout: waitTimeout}}
	return web.get(c.t.Context())
}

// guideCommand returns the arguments of the first command in the disaster recovery guide that ends with a text.
func (c *clusterModel) guideCommand(end string, more ...string) []string {
	names := strings.NewReplacer("prod", c.name, "backups.key", "age.key", "/mnt/backups", c.backupDir())
	for _, command := range readPage(c.t, "guides/disaster-recovery.md") {
		if strings.HasSuffix(strings.TrimSpace(command.text), end) {
			return append(strings.Fields(names.Replace(command.text))[1:], more...)
		}
	}
	c.t.Fatalf("no command of the guide ends with %q", end)
	return nil
}

func (c *clusterModel) backupDir() string { return filepath.Join(c.home, "backups-of-"+c.name) }

func (c *clusterModel) canRecoverInPlace() bool {
	return c.hasSpec() && !c.hasSpare && c.size != 2 && c.record().Endpoint == c.record().BalancerEndpoint
}

func (c *clusterModel) isUpOnMetal() bool { return c.isUp() && c.dedicated != nil }

// backUpForRecovery returns a check that the cluster is complete, and has the objects of the backup.
func (c *clusterModel) backUpForRecovery() (verify func() error) {
	id := fmt.Sprint(c.rand.Uint32())
	c.backUp(id)
	return func() error { return c.verifyRestored(id) }
}

// loseControlPlanes powers one off, and deletes the others.
func (c *clusterModel) loseControlPlanes() {
	verify, planes := c.backUpForRecovery(), c.machines(c.planePattern())
	c.powerOff(planes[0])
	for _, m := range planes[1:] {
		c.deleteAtProvider(m)
	}
	command := c.guideCommand("prod --identity backups.key --wait", "--yes")
	c.linger(time.Minute)
	c.wantExit(6, "--max-monthly", command...)

	c.allow(c.size, c.planePattern(), bought)
	c.allow(1, planes[0].Name, deleted)
	c.change(verify, append(command, "--max-monthly", "150", "--delete-lost")...)
}

func (c *clusterModel) loseAllNodes() {
	verify := c.backUpForRecovery()
	c.deleteAllNodes()
	c.change(verify, c.guideCommand("prod --identity backups.key --wait", "--yes", "--max-monthly", "200")...)
}

func (c *clusterModel) deleteAllNodes() {
	for _, m := range c.members() {
		c.deleteAtProvider(m)
	}
	c.allow(c.size, c.planePattern(), bought)
	c.allow(c.poolSize, c.poolPattern(), bought)
	time.Sleep(c.sim.World.RealDuration(time.Minute))
}

// loseManagerAndNodes leaves only the backups, their key, the file from upFromFile and the token.
func (c *clusterModel) loseManagerAndNodes() {
	verify := c.backUpForRecovery()
	c.useEmptyDatabase()
	c.deleteAllNodes()
	c.moveManager()
	c.manager.token = ""
	c.manager.start()

	c.must(os.WriteFile(filepath.Join(c.home, "token"), []byte(c.token+"\n"), 0o600))
	c.cli(c.guideCommand("--token @token")...)
	c.cli(c.guideCommand("-d backup")...)
	c.cli(c.guideCommand("--from-backup backup --share-token", "--yes")...)
	c.change(verify, c.guideCommand("etcd.db --predecessor-stopped --wait", "--yes", "--max-monthly", "200")...)
	c.cli("plan", "-f", c.name+".yaml", "--exit-code")
}

// loseDedicatedControlPlane recovers on another dedicated server, so the endpoint moves.
func (c *clusterModel) loseDedicatedControlPlane() {
	verify := c.backUpForRecovery()
	c.powerOff(c.dedicated)
	c.dedicated = c.sim.AddDedicated(c.login.User, fmt.Sprint("dedicated-", c.rand.Uint32()))
	c.cli("server", "sync")

	command := c.guideCommand("--with SERVER --wait", "--yes")
	command[slices.Index(command, "SERVER")] = c.dedicated.Name
	wait := c.start(binaryPath(c.t), command...)
	c.answerDiskQuestion(c.dedicated)
	out, _ := wait()
	c.settle()
	c.cli("cluster", "kubeconfig", c.name, "--merge", "--force")
	if err := verify(); err != nil {
		c.t.Fatalf("%v:\n%s", err, out)
	}
}

func (l *lifecycle) answerDiskQuestion(m *world.Machine) {
	l.await(func() error {
		asking, err := l.manager.client.Operations(l.t.Context(), client.OperationFilter{Server: m.Name, States: []string{"asking"}})
		if err != nil || len(asking.Items) == 0 {
			return fmt.Errorf("no install of %s asks for its disk: %w", m.Name, err)
		}
		l.cli("operation", "approve", asking.Items[0].ID, "--answer", m.Disks[0].Serial)
		return nil
	})
}

// downAndDeleteOrphans needs no other tool to end the bill.
func (c *clusterModel) downAndDeleteOrphans() {
	volume := c.readExample().volume
	for _, m := range c.members() {
		c.allow(1, m.Name, deleted, wiped)
	}
	command := []string{"down", c.name, "--yes"}
	doomed := c.allowDeletions(command)
	c.hasRecord, c.size, c.poolSize, c.hasPool = false, 0, 0, false
	c.change(c.verifySize, command...)
	c.wantDeleted(doomed)

	c.wantExit(6, "orphan delete "+volume, append(command, "--delete-volumes")...)
	c.allow(1, "volume "+volume, deleted)
	c.cli("orphan", "delete", volume, "--yes")
}

// followTalosconfigWarning does what "Stop using Talos Manager" says for a cluster with a firewall.
func (c *clusterModel) followTalosconfigWarning() {
	user := netip.MustParseAddr("203.0.113.9")
	admitsUser := func(n talosnode.State) bool { return c.sim.Reach(user, n.Machine, world.TCP, 50000) }
	isWarned := func() bool {
		return strings.Contains(c.cli("cluster", "talosconfig", c.name, "-f", "talosconfig", "--force"), "--talos-cidr")
	}
	if slices.ContainsFunc(c.nodes(), admitsUser) || !isWarned() {
		c.t.Fatal("want a closed Talos API, and a warning")
	}
	c.change(c.allNodes("a rule for the user", admitsUser),
		"firewall", "enable", c.name, "--talos-cidr", "203.0.113.0/24", "--yes", "--wait")
	if isWarned() {
		c.t.Error("the warning stays")
	}
}
