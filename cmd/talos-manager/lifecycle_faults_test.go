package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// injectFaults chooses the faults that accompany a step's action.
func (l *lifecycle) injectFaults() {
	if l.rand.IntN(4) == 0 {
		l.killAfter = time.Duration(100+l.rand.IntN(2000)) * time.Millisecond
	}
	if l.rand.IntN(4) == 0 {
		l.loseResponses()
	}
}

func (l *lifecycle) loseResponses() {
	l.note("the Cloud API loses its first response to each kind of change")
	for _, route := range []string{
		"POST /servers", "PUT /servers/*", "DELETE /servers/*", "POST /servers/*/actions/*",
		"POST /firewalls", "DELETE /firewalls/*", "POST /firewalls/*/actions/*",
		"POST /networks", "DELETE /networks/*", "POST /load_balancers", "DELETE /load_balancers/*", "DELETE /volumes/*",
	} {
		method, path, _ := strings.Cut(route, " ")
		l.sim.Cloud.Inject(hetzner.Fault{Method: method, Path: path, Body: hetzner.Dropped})
	}
}

// killIfInjected kills and restarts the manager, at most once in a step, and reports whether it did.
func (l *lifecycle) killIfInjected() bool {
	if l.killAfter == 0 {
		return false
	}
	time.Sleep(l.killAfter)
	l.note("kill -9 serve after %s, and restart it", l.killAfter)
	l.killAfter = 0
	l.manager.kill()
	l.manager.start()
	return true
}

func (c *clusterModel) pickPoolMember() *world.Machine {
	return pick(c.rand, c.machines(c.poolPattern())...)
}

func (c *clusterModel) hangPoolMember() {
	m := c.pickPoolMember()
	c.note("%s hangs, also after a reset", m.Name)
	m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
	m.Reset()
	c.allow(1, m.Name, deleted)
	c.awaitSuccessor(m)
}

func (c *clusterModel) deletePoolMember() {
	m := c.pickPoolMember()
	c.deleteAtProvider(m)
	c.awaitSuccessor(m)
}

func (l *lifecycle) deleteAtProvider(m *world.Machine) {
	l.note("%s is deleted in the Hetzner Console", m.Name)
	l.sim.Cloud.DeleteServer(m)
}

// awaitSuccessor waits for auto-repair. The export from before it must still apply.
func (c *clusterModel) awaitSuccessor(old *world.Machine) {
	c.allow(1, c.poolPattern(), bought)
	c.await(func() error {
		if len(c.machines(c.poolPattern())) > c.poolSize || len(c.machines(old.Name)) == 0 {
			c.killIfInjected()
		}
		return c.verifyReady()
	})
	c.settle()
	if nodes := c.kubectl("get", "nodes"); strings.Contains(nodes, "NotReady") {
		c.t.Fatalf("auto-repair left a node behind:\n%s", nodes)
	}
	c.cli("apply", "-f", "export", "--yes")
}

// powerOffPoolMember checks that a server that somebody has powered off is kept, and that the offered remedy works.
func (c *clusterModel) powerOffPoolMember() {
	m := c.pickPoolMember()
	c.powerOff(m)
	c.linger(replaceAfter + 2*time.Minute)
	c.awaitNoUsage(m)

	var remedy []string
	c.await(func() error {
		out, _ := c.start(binaryPath(c.t), "cluster", "health", c.name)()
		if remedy = strings.Fields(regexp.MustCompile(`server poweron \S+`).FindString(out)); len(remedy) == 0 {
			return fmt.Errorf("no remedy for %s:\n%s", m.Name, out)
		}
		return nil
	})
	c.change(c.verifySize, append(remedy, "--yes", "--wait")...)
	c.cli("apply", "-f", "export", "--yes")
}

// breakAnyNode powers a node off, or deletes its server, and leaves it at that.
func (c *clusterModel) breakAnyNode() {
	m := pick(c.rand, c.members()...)
	c.isBroken = true
	if m.Kind == world.Dedicated || pick(c.rand, true, false) {
		c.powerOff(m)
		return
	}
	c.deleteAtProvider(m)
	if isPoolMember, _ := filepath.Match(c.poolPattern(), m.Name); isPoolMember {
		c.allow(1, c.poolPattern(), bought, deleted)
	}
}

func (l *lifecycle) powerOff(m *world.Machine) {
	l.note("%s is powered off", m.Name)
	m.CutPower()
}

// abandonOrder leaves a failed order behind. It must not buy once its type is back, in this or any later step.
func (c *clusterModel) abandonOrder() {
	c.orderSoldOut("server", "create", "--cluster", c.name, "--wait")
	c.linger(14 * time.Minute) // longer than the pause between the attempts of an order
}

// orderSoldOut runs a command with a type that is sold out until the command has failed.
func (l *lifecycle) orderSoldOut(command ...string) {
	const scarce = "cx23"
	l.note("%s is sold out for the next command", scarce)
	l.sim.Cloud.SetStock(scarce, pick(l.rand, hetzner.SoldOut, hetzner.SecretlySoldOut))
	out, code := l.start(binaryPath(l.t), append(command, "--type", scarce, "--location", "fsn1", "--yes")...)()
	if code == 0 || !strings.Contains(out, "sold out") {
		l.t.Fatalf("the order exited with %d, want a failure that says sold out:\n%s", code, out)
	}
	l.sim.Cloud.SetStock(scarce, hetzner.InStock)
}
