package firewalls_test

import (
	"context"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// peoplesRules let everything in but one network.
var peoplesRules = provider.Firewall{On: true, OpenIPv6: true, In: []provider.FirewallRule{
	{Name: "spam", IPVersion: "ipv4", From: []string{"198.18.0.0/15"}, Discards: true},
	{Name: "rest"},
}}

// newMixedCluster returns a lab with a control plane in the Cloud, a dedicated worker with rules of its own, and worker-2, a dedicated
// server that is not installed.
func newMixedCluster(t *testing.T, o workflow.Options) *operationtest.Lab {
	t.Helper()
	l := operationtest.New(t)
	l.StartEngine(t, o)
	l.CreateCluster(t, []string{"worker-1", "worker-2"}, []string{"control-plane-1"})
	l.BootNodes(t, "control-plane-1", "worker-1")
	setByHand(t, l, "worker-1", peoplesRules)
	return l
}

func firewallDriver(t *testing.T, l *operationtest.Lab, s fleet.Server) provider.FirewallDriver {
	t.Helper()
	d, err := l.Driver(t.Context(), s.AccountID)
	if err != nil {
		t.Fatal(err)
	}
	return d.(provider.FirewallDriver)
}

func setByHand(t *testing.T, l *operationtest.Lab, name string, f provider.Firewall) {
	t.Helper()
	s := l.Server(t, name)
	for {
		err := firewallDriver(t, l, s).SetFirewall(t.Context(), s.Assignment.ClusterID, []string{s.ProviderID}, f)
		if err == nil {
			return
		}
		if !errors.Is(err, provider.ErrFirewallPending) {
			t.Fatal(err)
		}
		time.Sleep(20 * l.WorldSecond())
	}
}

func atProvider(t *testing.T, l *operationtest.Lab, name string) provider.FirewallState {
	t.Helper()
	s := l.Server(t, name)
	states, err := firewallDriver(t, l, s).Firewalls(t.Context(), l.ClusterRecord(t).ID, []string{s.ProviderID})
	if err != nil {
		t.Fatal(err)
	}
	return states[s.ProviderID]
}

func wantOriginals(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	if got := atProvider(t, l, "worker-1"); got.Pending || !reflect.DeepEqual(got.Firewall, peoplesRules) {
		t.Errorf("worker-1 has %+v", got)
	}
	for _, name := range []string{"worker-2", "control-plane-1"} {
		if got := atProvider(t, l, name); got.On || got.Pending {
			t.Errorf("%s has %+v", name, got)
		}
	}
	if records, err := l.Store.ProviderFirewalls(t.Context(), ""); err != nil || len(records) > 0 {
		t.Errorf("records are left: %+v, %v", records, err)
	}
}

func TestProvidersGetTheirRulesAndTheOriginalsBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, on := newMixedCluster(t, operationtest.CrashingEngineOptions()), fleet.FirewallSettings{On: true}
		plan, err := l.Firewalls.Preview(t.Context(), "prod", on)
		if err != nil || !strings.Contains(strings.Join(plan.Notes, ""), "Robot rules on worker-1 are replaced") {
			t.Errorf("the preview says %q, %v", plan.Notes, err)
		}
		l.Sim.Robot.Inject(hetzner.Fault{Path: "/firewall/*", Status: 403, Code: "FORBIDDEN"})
		_, err = l.Firewalls.Set(t.Context(), "test", "prod", on)
		operationtest.WantError(t, "a user without the right", err, "firewall of worker-1", "--talos-only")

		l.Sim.Robot.Inject(hetzner.Fault{Method: "POST", Path: "/firewall/*", Body: hetzner.Dropped})
		l.WaitSuccessAfterCrashes(t, startFirewallUpdate(t, l, operationtest.CrashActor, on).ID)
		if n := settleFirewall(t, l); n > 0 {
			t.Errorf("it needed %d more updates", n)
		}
		worker, plane := atProvider(t, l, "worker-1"), atProvider(t, l, "control-plane-1")
		if len(worker.In) != 6 || !plane.On {
			t.Fatalf("the providers have %+v and %+v", worker, plane)
		}
		wantOpenPorts(t, l, managerAddress, "control-plane-1", "6443 50000")
		wantOpenPorts(t, l, l.Machine(t, "control-plane-1").IPv4, "worker-1", "10250 50000")

		setByHand(t, l, "worker-1", provider.Firewall{})
		setByHand(t, l, "control-plane-1", provider.Firewall{})
		time.Sleep(3600 * l.WorldSecond())
		settleFirewall(t, l)
		if atProvider(t, l, "worker-1").Hash() != worker.Hash() || atProvider(t, l, "control-plane-1").Hash() != plane.Hash() {
			t.Error("a change by hand was not put right")
		}

		// An update has ended with rules in effect that shut the manager out, and could not take them back.
		record, err := l.Store.ProviderFirewall(t.Context(), l.ServerID(t, "worker-1"))
		record.Change = &store.FirewallChange{Old: worker.Firewall, New: provider.Firewall{On: true}, Answered: true}
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Store.SaveProviderFirewall(t.Context(), &record); err != nil {
			t.Fatal(err)
		}
		setByHand(t, l, "worker-1", record.Change.New)
		l.Sim.Robot.Inject(hetzner.Fault{Path: "/firewall/*", Status: 503})
		l.WaitSuccess(t, startFirewallUpdate(t, l, "test", on).ID)
		if got := atProvider(t, l, "worker-1"); got.Hash() != worker.Hash() {
			t.Errorf("after an unfinished change, worker-1 has %+v", got)
		}

		l.WaitSuccess(t, startFirewallUpdate(t, l, "test", talosOnly).ID)
		wantOriginals(t, l)
	})
}

func TestRobotChangesOneWorkerThenTheOthersThenEachControlPlane(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, names := operationtest.New(t), []string{"control-plane-1", "control-plane-2", "worker-1", "worker-2", "worker-3"}
		l.StartEngine(t, workflow.Options{})
		l.CreateCluster(t, names, nil)
		l.BootNodes(t, names...)
		op := startFirewallUpdate(t, l, "test", fleet.FirewallSettings{On: true})

		var batches []string
		for settled := 0; settled < len(names); time.Sleep(10 * l.WorldSecond()) {
			records, err := l.Store.ProviderFirewalls(t.Context(), "")
			if now, _ := l.Store.Operation(t.Context(), op.ID); err != nil || now.State == fleet.Failed {
				t.Fatal(err, now.Error)
			}
			var changing []string
			for _, f := range records {
				if f.Change != nil {
					changing = append(changing, l.Server(t, f.ServerID).Name)
				}
			}
			if settled = len(records) - len(changing); len(changing) > 0 {
				batches = append(batches, strings.Join(slices.Sorted(slices.Values(changing)), "+"))
			}
		}
		l.WaitSuccess(t, op.ID)
		if got := strings.Join(slices.Compact(batches), " "); got != "worker-1 worker-2+worker-3 control-plane-1 control-plane-2" {
			t.Errorf("the order is %s", got)
		}
	})
}

func TestAProviderGetsTheOldRulesAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, on := newMixedCluster(t, operationtest.CrashingEngineOptions()), fleet.FirewallSettings{On: true}
		l.WaitSuccess(t, startFirewallUpdate(t, l, "test", talosOnly).ID)

		op := startFirewallUpdate(t, l, "test", on)
		l.WaitForReason(t, op.ID, "Robot to change the firewall of worker-1")
		if err := l.Ops.Cancel(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		l.Wait(t, op.ID, time.Minute)
		wantOriginals(t, l)

		// A path that the new rules cut, and the manager does not know of.
		worker := l.Server(t, "worker-1")
		l.FailDial.Store(func(addr string) bool {
			f, _ := l.Store.ProviderFirewall(context.WithoutCancel(t.Context()), worker.ID)
			return strings.HasPrefix(addr, worker.IPv4+":") && f.Change != nil
		})
		op = l.Wait(t, startFirewallUpdate(t, l, operationtest.CrashActor, on).ID, 5*time.Minute)
		if op.State != fleet.Failed || !strings.Contains(op.Error, "worker-1 stopped accepting connections") {
			l.LogOperation(t, op)
			t.Fatalf("it is %s", op.State)
		}
		wantOriginals(t, l)

		l.FailDial.Store(func(string) bool { return false })
		l.Sim.Cloud.Inject(hetzner.Fault{Method: "POST", Path: "/firewalls", Status: 403, Code: "token_readonly"})
		l.WantFailure(t, startFirewallUpdate(t, l, "test", on).ID, "firewall of control-plane-1", "is read-only")

		// A silent node proves nothing, and gets its rules.
		l.UnreachableIP.Store(l.Server(t, "control-plane-1").IPv4)
		l.WantLog(t, l.WaitSuccess(t, startFirewallUpdate(t, l, "test", on).ID), "control-plane-1 has its provider rules. They are untested")
	})
}

func TestTheRulesOfADeletedClusterDoNotBlockARescue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.StartEngine(t, workflow.Options{})
		l.CreateCluster(t, []string{"worker-1"}, nil)
		setByHand(t, l, "worker-1", provider.Firewall{On: true})
		if err := l.Store.SaveProviderFirewall(t.Context(), &store.ProviderFirewall{ServerID: l.ServerID(t, "worker-1"), ClusterID: "deleted", Original: peoplesRules}); err != nil {
			t.Fatal(err)
		}

		l.WaitSuccess(t, l.StartRescue(t, "worker-1").ID)
		if got := atProvider(t, l, "worker-1"); !reflect.DeepEqual(got.Firewall, peoplesRules) {
			t.Errorf("it has %+v", got)
		}
	})
}

func TestSSHIsOpenOnlyWhileItIsNeeded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newMixedCluster(t, workflow.Options{})
		l.WaitSuccess(t, startFirewallUpdate(t, l, "test", fleet.FirewallSettings{On: true}).ID)
		reaches := func(from netip.Addr, port uint16) bool {
			return l.Sim.Reach(from, l.Machine(t, "worker-2"), world.TCP, port)
		}

		op := l.StartInstall(t, "worker-2")
		l.WaitUntil(t, op.ID, time.Minute, func(op fleet.Operation) bool { return op.Step == "write the image" })
		if !reaches(managerAddress, 22) || reaches(strangerAddress, 22) || reaches(strangerAddress, 50000) {
			t.Errorf("the rescue system has %+v", atProvider(t, l, "worker-2"))
		}
		l.WaitSuccess(t, op.ID)
		if got := atProvider(t, l, "worker-2"); got.Hash() != atProvider(t, l, "worker-1").Hash() {
			t.Errorf("the new node has %+v", got)
		}

		l.Machine(t, "worker-2").CutPower()
		l.SetState(t, "worker-2", fleet.Unhealthy)
		l.WaitSuccess(t, l.StartRescue(t, "worker-2").ID)
		if settleFirewall(t, l); !reaches(strangerAddress, 22) {
			t.Error("people cannot reach the rescue system")
		}

		l.LeaveAndVerify(t, "test", "worker-1", `{"yes": true}`)
		settleFirewall(t, l)
		for range 3 {
			time.Sleep(30 * l.WorldSecond())
			settleFirewall(t, l)
		}
		if got := atProvider(t, l, "worker-1"); !reflect.DeepEqual(got.Firewall, peoplesRules) {
			t.Errorf("the server that has left has %+v", got)
		}
	})
}
