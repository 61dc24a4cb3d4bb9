package firewalls_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// firewallWatch checks the simulator's packets whenever any rule changes, while servers come and go at random.
type firewallWatch struct {
	*operationtest.Lab
	t      *testing.T
	random *rand.Rand
	rented int
	former []netip.Addr // of servers that have left or moved

	mu     sync.Mutex
	nodes  map[string]*world.Machine // without those that are joining, leaving or moving
	moving *world.Machine            // nobody can know its address before its provider names it
}

func TestNodesComeAndGoBehindTheFirewall(t *testing.T) {
	tier.Integration(t, tier.Slow)
	operationtest.EachSeed(t, 2, func(t *testing.T, seed uint64) {
		w := firewallWatch{Lab: operationtest.New(t), t: t, random: rand.New(rand.NewPCG(seed, 0)), nodes: map[string]*world.Machine{}}
		w.StartEngine(t, operationtest.CrashingEngineOptions())
		first := []string{"control-plane-a", "control-plane-b", "control-plane-c", "worker-a"}
		w.CreateCluster(t, []string{first[0], first[3]}, first[1:3])
		w.WaitSuccess(t, startFirewallUpdate(t, w.Lab, "test", fleet.FirewallSettings{On: true}).ID)
		w.Sim.OnRulesChanged(func(*world.Machine) { w.checkPackets() })
		w.install(first...)
		w.checkAtRest()

		changes := []func(){w.join, w.leave, w.replace, w.move, w.changeSettings}
		w.random.Shuffle(len(changes), func(i, j int) { changes[i], changes[j] = changes[j], changes[i] })
		for _, change := range changes {
			change()
			w.checkAtRest()
		}
	})
}

// checkPackets checks what must hold at every moment.
func (w *firewallWatch) checkPackets() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, m := range w.nodes {
		if !w.Sim.Reach(managerAddress, m, world.TCP, 50000) {
			w.t.Errorf("the manager is cut off from %s", name)
		}
		if open := openPorts(w.Lab, strangerAddress, m); open != "" && open != "443" && open != "6443" && open != "443 6443" {
			w.t.Errorf("a stranger reaches ports [%s] of %s", open, name)
		}
	}
	for _, p := range w.Sim.CutPaths(w.Sim.World.Machines()[0], simulator.FlannelPort) { // the first control plane always stays
		if p.From != w.moving && p.To != w.moving {
			w.t.Errorf("cut off: %s", p)
		}
	}
}

// checkAtRest checks that nothing of the old rules is left.
func (w *firewallWatch) checkAtRest() {
	w.t.Helper()
	if err := w.Reconciler.ReconcileNodes(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
	settleFirewall(w.t, w.Lab)
	w.checkPackets()
	for name, m := range w.nodes {
		for _, a := range w.former {
			if got, want := openPorts(w.Lab, a, m), openPorts(w.Lab, strangerAddress, m); got != want {
				w.t.Errorf("%s is no member, and reaches ports [%s] of %s", a, got, name)
			}
		}
	}
	if w.t.Failed() {
		w.t.FailNow()
	}
}

// rent adds a dedicated or a Cloud server that belongs to no cluster.
func (w *firewallWatch) rent(prefix string) string {
	w.rented++
	name := fmt.Sprint(prefix, w.rented)
	if w.random.IntN(2) == 0 {
		w.Sim.AddDedicated(operationtest.RobotUser, name)
	} else {
		w.Sim.AddCloud(operationtest.CloudToken, name)
	}
	w.WaitBooted(w.t, name)
	w.sync()
	return name
}

func (w *firewallWatch) sync() {
	if err := w.Reconciler.SyncAll(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
}

// install starts the installs at random moments, so that some servers get their config before others are members.
func (w *firewallWatch) install(names ...string) {
	var installs []fleet.Operation
	for _, name := range names {
		op, err := w.InstallOps.Install(w.t.Context(), "test", name, install.Options{Wipe: true})
		if err != nil {
			w.t.Fatal(err)
		}
		installs = append(installs, op)
		time.Sleep(time.Duration(w.random.IntN(240)) * w.WorldSecond())
	}
	for i, op := range installs {
		w.WaitSuccessAfterCrashes(w.t, op.ID)
		w.watch(names[i])
	}
}

func (w *firewallWatch) watch(name string) {
	m := w.Machine(w.t, name)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[name], w.moving = m, nil
}

// pick stops watching a random node with a prefix, and notes its address as a former one.
func (w *firewallWatch) pick(prefix string) (name string, m *world.Machine) {
	w.mu.Lock()
	defer w.mu.Unlock()
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(w.nodes)), func(name string) bool { return name == "control-plane-a" || !strings.HasPrefix(name, prefix) })
	if len(names) == 0 {
		return "", nil
	}
	name = names[w.random.IntN(len(names))]
	m, w.former = w.nodes[name], append(w.former, w.nodes[name].IPv4)
	delete(w.nodes, name)
	return name, m
}

func (w *firewallWatch) join() {
	name := w.rent([]string{"worker-", "control-plane-"}[w.random.IntN(2)])
	w.Assign(w.t, name, w.ClusterRecord(w.t))
	w.install(name)
}

func (w *firewallWatch) leave() {
	name, _ := w.pick("worker-")
	w.t.Log("leaves:", name)
	w.LeaveAndVerify(w.t, "test", name, `{"yes": true, "pods": "stop"}`)
}

func (w *firewallWatch) replace() {
	successor := w.rent("control-plane-")
	name, _ := w.pick("control-plane-")
	w.t.Log("is replaced:", name)
	w.WaitReplaced(w.t, w.Start(w.t, verb.Replace, name, `{"yes": true, "pods": "stop", "with": "`+successor+`"}`), name)
	w.watch(successor)
}

func (w *firewallWatch) move() {
	name, m := w.pick("worker-")
	if m == nil {
		return
	}
	w.mu.Lock()
	w.moving = m
	w.mu.Unlock()
	w.t.Log(name, "moves to", w.Sim.ChangeAddress(m))
	w.sync()
	settleFirewall(w.t, w.Lab)
	operationtest.Eventually(w.t, name+" to answer", func() error {
		_, err := w.Ops.BootID(w.t.Context(), w.Server(w.t, name))
		return err
	})
	settleFirewall(w.t, w.Lab)
	w.watch(name)
}

func (w *firewallWatch) changeSettings() {
	settings := fleet.FirewallSettings{On: true, Ports: []string{"https"}}
	if w.random.IntN(2) == 0 {
		settings.Kubernetes = []string{"192.0.2.128/25"}
	}
	w.WaitSuccessAfterCrashes(w.t, startFirewallUpdate(w.t, w.Lab, operationtest.CrashActor, settings).ID)
}
