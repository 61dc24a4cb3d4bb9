package firewalls_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/operation/policy"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// guardedLab is a cluster whose Kubernetes API only the manager and the nodes may reach.
type guardedLab struct {
	*operationtest.Lab
	t *testing.T
}

func (l guardedLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
}

func (l guardedLab) open(ports ...string) fleet.Operation {
	l.t.Helper()
	op, err := l.Firewalls.Set(l.t.Context(), "test", "prod", fleet.FirewallSettings{On: true, TalosOnly: true, Kubernetes: []string{"nobody"}, Ports: ports})
	l.must(err)
	return op
}

// keep runs one round of the reconciler, and returns the latest update.
func (l guardedLab) keep() fleet.Operation {
	l.t.Helper()
	l.must(l.Reconciler.KeepFirewalls(l.t.Context()))
	op, err := l.Firewalls.LastUpdate(l.t.Context(), l.ClusterRecord(l.t).ID)
	l.must(err)
	return op
}

// compare returns a node's record after a comparison with the settings.
func (l guardedLab) compare(name string) fleet.Server {
	l.t.Helper()
	rendered, err := l.Ops.Renderer.MachineConfig(l.t.Context(), l.Server(l.t, name))
	l.must(err)
	l.must(l.Ops.RecordConfigDrift(l.t.Context(), l.Server(l.t, name), rendered))
	return l.Server(l.t, name)
}

func (l guardedLab) reaches(from, name string, port uint16) bool {
	time.Sleep(5 * l.WorldSecond()) // until the kernel has its rules
	return l.Sim.Reach(netip.MustParseAddr(from), l.Machine(l.t, name), world.TCP, port)
}

func TestOtherOperationsMeetTheFirewall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := guardedLab{operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "control-plane-2", "control-plane-3", "worker-1"), t}
		l.must(l.Reconciler.ReconcileNodes(t.Context()))
		l.checkRulesAreNoDrift()

		if _, known := l.Ops.CertificateExpiry(t.Context(), l.Server(t, "worker-1"), operation.KubeletPort); !known {
			t.Error("the end of the kubelet's certificate is not known")
		}
		_, err := l.ClusterOps.SetEndpoint(t.Context(), "test", "prod", cluster.EndpointOptions{Endpoint: "https://203.0.113.250:6443"})
		operationtest.WantError(t, "a load balancer", err, "a load balancer hides client addresses", "--kubernetes-cidr everywhere")

		l.must(l.Ops.RecordTrial(t.Context(), l.ServerID(t, "worker-1"), operation.Trial{Until: l.Now().Add(time.Hour), ByFirewall: true}))
		for _, v := range []verb.Verb{verb.Keep, verb.Revert} {
			_, err := l.TryStart(t, v.Kind, "worker-1", "{}")
			operationtest.WantError(t, v.Kind, err, "no machine config in try mode", "")
		}
		l.must(l.Ops.ClearTrial(t.Context(), l.ServerID(t, "worker-1")))

		l.checkNoOldTalosGetsManyRules()
		l.checkAStoppedUpdateIsOneAlarm()
		l.checkAnOutageIsRepaired()
	})
}

// checkRulesAreNoDrift switches the firewall on, and takes the rules from a node as talosctl would.
func (l guardedLab) checkRulesAreNoDrift() {
	t := l.t
	l.compare("worker-1")
	progress := fleet.PolicyProgress{ConfigHashes: map[string]string{l.ServerID(t, "worker-1"): l.Server(t, "worker-1").ConfigHashWithoutImage}}
	l.WaitSuccess(t, l.open().ID)
	in, err := policy.LoadApplyInputs(t.Context(), l.Ops, l.ClusterRecord(t), "")
	if err != nil || in.ChangedSince(progress) {
		t.Errorf("a policy takes the rules for new settings: %v", err)
	}

	l.WithNode(t, "worker-1", func(n *talos.Node) error {
		config, err := n.MachineConfig(t.Context())
		l.must(err)
		config, err = machineconfig.WithIngress(config, fleet.Ingress{}, "", false)
		l.must(err)
		return n.ApplyConfig(t.Context(), config, talos.ApplyNow)
	})
	if s := l.compare("worker-1"); s.DriftedFields > 0 || s.ManualApplyReason() != "" || !l.reaches("100.64.0.66", "worker-1", 10250) {
		t.Errorf("a node without its rules differs in %d fields: %s", s.DriftedFields, s.ManualApplyReason())
	}
	if l.WaitSuccess(t, l.keep().ID); l.reaches("100.64.0.66", "worker-1", 10250) {
		t.Error("it does not get them again")
	}
}

// checkNoOldTalosGetsManyRules gives the workers more rules than Talos could boot with before v1.13.9.
func (l guardedLab) checkNoOldTalosGetsManyRules() {
	t := l.t
	var ports []string
	for i := range 9 {
		ports = append(ports, fmt.Sprintf("own-%d: tcp 800%[1]d from 198.51.100.%[1]d", i))
	}
	l.WaitSuccess(t, l.open(ports...).ID)
	_, err := l.TryStart(t, verb.Rollback.Kind, "worker-1", `{"yes": true}`)
	operationtest.WantError(t, "a rollback", err, "would hang at boot", "disable the cluster's firewall")

	plan, err := l.Firewalls.LoadPlan(t.Context(), l.ClusterRecord(t).ID)
	l.must(err)
	upgraded := plan.Members[slices.IndexFunc(plan.Members, func(m firewalls.Member) bool { return m.Name == "worker-1" })]
	upgraded.Running.Ingress = ""
	afterwards := plan.IsBehind(upgraded)
	if upgraded.Operation.ID = "upgrade"; plan.IsBehind(upgraded) || !afterwards {
		t.Error("a node without rules must get so many after its upgrade, and not while it can fall back")
	}
}

// checkAStoppedUpdateIsOneAlarm has a worker fall silent that the records call Ready.
func (l guardedLab) checkAStoppedUpdateIsOneAlarm() {
	t := l.t
	alarms := func() string {
		causes, err := manage.LoadCauses(t.Context(), l.Store, "")
		l.must(err)
		if i := slices.IndexFunc(causes, func(c condition.Cause) bool { return c.Kind == condition.KindStopped && len(c.Remedies) > 0 }); i >= 0 {
			return fmt.Sprint(causes[i].Alarms)
		}
		return "[]"
	}
	l.Machine(t, "worker-1").CutPower()
	first := l.open("web")
	l.WantFailure(t, first.ID, "worker-1", "so that it is skipped")
	raised := alarms()
	if raised == "[]" || l.keep().ID != first.ID {
		t.Fatalf("it raises %s, or is repeated at once", raised)
	}

	l.ClockOffset.Add(int64(l.Ops.Paced(time.Hour)))
	second := l.keep()
	during := alarms()
	l.WantFailure(t, second.ID, "worker-1", "")
	if second.ID == first.ID || during != raised || alarms() != raised {
		t.Errorf("the alarm %s is %s while it is repeated, and %s afterwards", raised, during, alarms())
	}
}

// checkAnOutageIsRepaired loses the quorum and the endpoint, while an update waits for the worker.
func (l guardedLab) checkAnOutageIsRepaired() {
	t := l.t
	lost := l.Server(t, "control-plane-1").IPv4
	l.Machine(t, "control-plane-1").CutPower()
	l.Machine(t, "control-plane-3").CutPower()
	for len(l.EtcdStatus(t).Problems()) == 0 {
		time.Sleep(time.Second)
	}
	update := l.open("web", "nodeports")
	recovery := l.Start(t, verb.Recover, "prod", `{"yes": true, "lost": "control-plane-1,control-plane-3"}`)
	for _, name := range []string{"worker-1", "control-plane-1", "control-plane-3"} {
		l.SetState(t, name, fleet.Unhealthy)
	}
	l.WaitSuccess(t, update.ID)
	l.Machine(t, "worker-1").PowerOn()
	l.WaitSuccess(t, recovery.ID)

	if !strings.Contains(l.ClusterRecord(t).Endpoint, lost) || !l.reaches(lost, "control-plane-2", 2379) {
		t.Fatalf("%s is not the endpoint, or is shut out before it has left", lost)
	}
	l.WaitSuccess(t, l.Start(t, verb.Leave, "control-plane-1", `{"yes": true, "lost": true}`).ID)
	l.must(l.Reconciler.ReconcileNodes(t.Context()))
	if l.WaitSuccess(t, l.keep().ID); l.reaches(lost, "control-plane-2", 2379) || l.reaches(lost, "control-plane-2", 6443) {
		t.Errorf("%s has left, and is still let in", lost)
	}
}

func TestABalancerIsFoundBeforeTheFirstInstall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := guardedLab{operationtest.New(t), t}
		c := l.CreateCluster(t, nil, []string{"control-plane-1"})
		settings := fleet.FirewallSettings{On: true, TalosOnly: true, Kubernetes: []string{"nobody"}}
		_, err := l.Firewalls.Preview(t.Context(), "prod", settings)
		l.must(err)

		c.Endpoint = "https://203.0.113.250:6443"
		l.must(l.Store.PatchCluster(t.Context(), fleet.Cluster{ID: c.ID}, c))
		_, err = l.Firewalls.Preview(t.Context(), "prod", settings)
		operationtest.WantError(t, "a load balancer", err, "a load balancer hides client addresses", "--kubernetes-cidr everywhere")
	})
}
