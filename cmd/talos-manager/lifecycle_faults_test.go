package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// faults are those of the current step.
type faults struct {
	hadFault    atomic.Bool   // an injected fault has begun, of any kind but faultyNodes
	killAfter   time.Duration // from the start of the next change; 0: never
	outage      *outage
	faultyNodes sync.Map // by name; the manager is not to blame for their pods and volumes
}

// An outage cuts the manager off during a change.
type outage struct {
	api    remoteAPI
	after  time.Duration // on the wall clock
	length time.Duration // in simulated time
}

func (l *lifecycle) clearFaults() {
	l.killAfter, l.outage = 0, nil
	l.hadFault.Store(false)
	l.faultyNodes.Clear()
	l.sim.Cloud.ClearFaults()
}

func (l *lifecycle) markFaulty(node string) { l.faultyNodes.Store(node, true) }

func (l *lifecycle) isFaulty(node string) bool {
	_, is := l.faultyNodes.Load(node)
	return is
}

// injectFaults chooses the faults that accompany a step's action.
func (l *lifecycle) injectFaults() {
	if l.rand.IntN(4) == 0 {
		l.killAfter = time.Duration(100+l.rand.IntN(2000)) * time.Millisecond
	}
	if l.rand.IntN(4) == 0 {
		l.loseResponses()
	}
	if l.rand.IntN(4) == 0 {
		l.outage = &outage{
			api: pick(l.rand, remoteAPIs...), after: time.Duration(l.rand.IntN(2000)) * time.Millisecond,
			length: pick(l.rand, 20*time.Second, 3*time.Minute, 15*time.Minute),
		}
	}
}

// whileCutOff returns an action whose first change begins during an outage of some minutes.
func (l *lifecycle) whileCutOff(api remoteAPI, action func()) func() {
	return func() {
		l.outage = &outage{api: api, length: 3 * time.Minute}
		action()
	}
}

func (l *lifecycle) loseResponses() {
	l.hadFault.Store(true)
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

// interruptIfInjected cuts the manager off, and kills and restarts it, each at most once in a step. It reports whether
// it did either.
func (l *lifecycle) interruptIfInjected() bool {
	o := l.outage
	if o == nil {
		return l.killIfInjected()
	}
	l.outage = nil
	time.Sleep(o.after)
	l.note("after %s, the manager is cut off from %s for %s", o.after, o.api, o.length)
	l.hadFault.Store(true)
	defer l.cutOff(o.api)()
	l.killIfInjected()
	time.Sleep(l.sim.World.RealDuration(o.length))
	return true
}

func (l *lifecycle) killIfInjected() bool {
	if l.killAfter == 0 {
		return false
	}
	time.Sleep(l.killAfter)
	l.note("kill -9 serve after %s, and restart it", l.killAfter)
	l.killAfter = 0
	l.hadFault.Store(true)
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
	c.markFaulty(m.Name)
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
	l.markFaulty(m.Name)
	l.sim.Cloud.DeleteServer(m)
}

// awaitSuccessor waits for auto-repair. The export from before it must still apply.
func (c *clusterModel) awaitSuccessor(old *world.Machine) {
	c.allow(1, c.poolPattern(), bought)
	c.await(func() error {
		if len(c.machines(c.poolPattern())) > c.poolSize || len(c.machines(old.Name)) == 0 {
			c.interruptIfInjected()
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
	l.markFaulty(m.Name)
	m.CutPower()
}

// abandonOrder leaves a failed order behind. It must not buy once its type is back, in this or any later step.
func (c *clusterModel) abandonOrder() {
	c.orderSoldOut("server", "create", "--cluster", c.name, "--wait")
	c.linger(14 * time.Minute) // longer than the pause between the attempts of an order
}

// orderSoldOut runs a command with a type that is sold out until the command has failed.
func (l *lifecycle) orderSoldOut(command ...string) {
	stock := pick(l.rand, hetzner.SoldOut, hetzner.SecretlySoldOut)
	l.whileSoldOut(stock, append(command, "--type", scarceType, "--location", "fsn1", "--yes")...)
}

const scarceType = "cx23"

// whileSoldOut runs a command that must fail for lack of scarceType.
func (l *lifecycle) whileSoldOut(stock hetzner.Stock, command ...string) {
	l.note("%s is sold out for the next command", scarceType)
	l.sim.Cloud.SetStock(scarceType, stock)
	out, code := l.start(binaryPath(l.t), command...)()
	if code == 0 || !strings.Contains(out, "sold out") {
		l.t.Fatalf("the order exited with %d, want a failure that says sold out:\n%s", code, out)
	}
	l.sim.Cloud.SetStock(scarceType, hetzner.InStock)
}
