package firewalls_test

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

var (
	managerAddress  = netip.MustParseAddr("192.0.2.1")
	strangerAddress = netip.MustParseAddr("100.64.0.66")
)

// talosOnly leaves the providers out, so that the simulator's verdict is that of Talos.
var talosOnly = fleet.FirewallSettings{On: true, TalosOnly: true}

func startFirewallUpdate(t *testing.T, l *operationtest.Lab, actor string, settings fleet.FirewallSettings) fleet.Operation {
	t.Helper()
	op, err := l.Firewalls.Set(t.Context(), actor, "prod", settings)
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	return op
}

// settleFirewall runs the reconciler's loop until it starts no more updates, and returns how many it has started.
func settleFirewall(t *testing.T, l *operationtest.Lab) (updates int) {
	t.Helper()
	for ; updates < 5; updates++ {
		if err := l.Reconciler.KeepFirewalls(t.Context()); err != nil {
			t.Fatal(err)
		}
		op, err := l.Firewalls.LastUpdate(t.Context(), l.ClusterRecord(t).ID)
		if err != nil {
			t.Fatal(err)
		}
		if op.State.IsFinal() {
			time.Sleep(5 * l.WorldSecond()) // until the kernels have the rules
			return updates
		}
		l.WaitSuccessAfterCrashes(t, op.ID)
	}
	t.Fatal("the firewall does not come to rest")
	return updates
}

// openPorts lists the TCP ports of a cluster that an address reaches on a machine.
func openPorts(l *operationtest.Lab, from netip.Addr, m *world.Machine) string {
	ports := slices.DeleteFunc([]uint16{22, 443, 2379, 2380, 6443, 10250, 50000, 50001}, func(port uint16) bool { return !l.Sim.Reach(from, m, world.TCP, port) })
	return strings.Trim(fmt.Sprint(ports), "[]")
}

func wantOpenPorts(t *testing.T, l *operationtest.Lab, from netip.Addr, name, want string) {
	t.Helper()
	if got := openPorts(l, from, l.Machine(t, name)); got != want {
		t.Errorf("%s reaches ports [%s] of %s, want [%s]", from, got, name, want)
	}
}

func nodeConfigs(t *testing.T, l *operationtest.Lab, name string) (running, persistent string) {
	t.Helper()
	l.WithNode(t, name, func(n *talos.Node) error {
		r, p, err := n.MachineConfigs(t.Context())
		running, persistent = string(r), string(p)
		return err
	})
	return running, persistent
}

func TestTheFirewallChangesOnlyItsOwnRules(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const allPorts = "22 443 2379 2380 6443 10250 50000 50001"
		l := operationtest.NewWithRunningCluster(t, operationtest.CrashingEngineOptions(), "control-plane-1", "worker-1", "worker-2")
		l.SetPatch(t, "saved", "machine:\n  sysctls:\n    vm.swappiness: \"7\"\n")
		l.WaitSuccess(t, l.Start(t, verb.Apply, "worker-2", `{"yes": true, "mode": "staged"}`).ID)
		wantOpenPorts(t, l, strangerAddress, "worker-1", allPorts)

		settings := talosOnly
		settings.Ports = []string{"https"}
		l.WaitSuccessAfterCrashes(t, startFirewallUpdate(t, l, operationtest.CrashActor, settings).ID)
		time.Sleep(2 * talos.TryTimeout / operationtest.Speed)
		if n := settleFirewall(t, l); n > 0 {
			t.Errorf("it needed %d more updates", n)
		}
		wantOpenPorts(t, l, strangerAddress, "control-plane-1", "6443")
		wantOpenPorts(t, l, managerAddress, "control-plane-1", "6443 50000")
		wantOpenPorts(t, l, l.Machine(t, "worker-1").IPv4, "control-plane-1", "6443 10250 50001")
		wantOpenPorts(t, l, strangerAddress, "worker-2", "443")
		if running, _ := nodeConfigs(t, l, "worker-1"); strings.Contains(running, "swappiness") {
			t.Error("a saved patch came with the rules")
		}
		if running, staged := nodeConfigs(t, l, "worker-2"); strings.Contains(running, "swappiness") || !strings.Contains(staged, "swappiness") || !strings.Contains(staged, "talos-manager-") {
			t.Error("the staged config is in effect, lost, or without the rules")
		}

		l.WaitSuccess(t, l.Start(t, verb.Apply, "worker-1", `{"yes": true}`).ID)
		wantOpenPorts(t, l, strangerAddress, "worker-1", "443")

		l.WaitSuccess(t, startFirewallUpdate(t, l, "test", fleet.FirewallSettings{}).ID)
		settleFirewall(t, l)
		for _, name := range []string{"control-plane-1", "worker-1", "worker-2"} {
			wantOpenPorts(t, l, strangerAddress, name, allPorts)
		}
	})
}

func TestTheManagerNeverShutsItselfOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "worker-1", "worker-2")
		settings := talosOnly
		settings.Manager = []string{"192.0.2.200"}
		_, err := l.Firewalls.Set(t.Context(), "test", "prod", settings)
		operationtest.WantError(t, "a wrong address", err, "nodes see it at 192.0.2.1", "--manager-cidr measured")

		// The address changes at the moment at which the first node has its rules.
		var moved atomic.Bool
		l.Sim.OnRulesChanged(func(*world.Machine) {
			if !moved.Swap(true) {
				l.Sim.World.Net.SetDefaultClient(world.Client{IPv4: netip.MustParseAddr("192.0.2.2")})
			}
		})
		op := l.Wait(t, startFirewallUpdate(t, l, "test", talosOnly).ID, time.Minute)
		if op.State != fleet.Failed || !strings.Contains(op.Error, "worker-1 accepted no connection") {
			l.LogOperation(t, op)
			t.Fatalf("it is %s", op.State)
		}
		if n := settleFirewall(t, l); n > 0 {
			t.Error("the same rules were tried again at once")
		}
		if diff := l.ConfigDiff(t); diff != "" {
			t.Errorf("rules that failed are in a node or in the settings: %s", diff)
		}

		l.Retry(t, op.ID)
		l.WantLog(t, l.WaitSuccess(t, op.ID), "stays open to all", "192.0.2.1, and 192.0.2.2")
		settleFirewall(t, l)
		wantOpenPorts(t, l, strangerAddress, "worker-2", "50000")
	})
}

func TestAnUpdateEndsWithTheSettingsThatWereSavedLast(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "worker-1")
		op := startFirewallUpdate(t, l, "test", fleet.FirewallSettings{On: true})
		for !atProvider(t, l, "worker-1").On {
			time.Sleep(5 * l.WorldSecond())
		}
		if again := startFirewallUpdate(t, l, "test", fleet.FirewallSettings{}); again.ID != op.ID {
			t.Fatal("the update was over")
		}
		l.WaitSuccess(t, op.ID)
		if running, _ := nodeConfigs(t, l, "worker-1"); strings.Contains(running, "talos-manager-") || atProvider(t, l, "worker-1").On {
			t.Error("the update has succeeded, and worker-1 still has rules")
		}
	})
}

func TestASecondReplicaIsLetInByTheFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "worker-1")
		l.WaitSuccess(t, startFirewallUpdate(t, l, "test", fleet.FirewallSettings{On: true}).ID)
		second, env := netip.MustParseAddr("192.0.2.3"), l.Ops.Env
		env.Host, env.Dial = "second", l.Sim.World.Net.Dialer(second)
		replica := operation.New(env)
		wantOpenPorts(t, l, second, "worker-1", "")

		measure := func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := firewalls.New(replica).MeasureManager(ctx, l.ClusterRecord(t)); err != nil {
				t.Fatal(err)
			}
		}
		measure()
		settleFirewall(t, l)
		measure()
		l.ClockOffset.Add(int64(time.Hour))
		settleFirewall(t, l)
		wantOpenPorts(t, l, second, "worker-1", "50000")
		wantOpenPorts(t, l, strangerAddress, "worker-1", "")

		l.ClockOffset.Add(int64(8 * 24 * time.Hour))
		if err := l.Firewalls.RecordManagerAddress(t.Context(), l.ClusterRecord(t).ID, managerAddress, managerAddress); err != nil {
			t.Fatal(err)
		}
		settleFirewall(t, l)
		wantOpenPorts(t, l, second, "worker-1", "")
	})
}
