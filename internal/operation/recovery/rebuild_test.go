package recovery_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/adopt"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestAllNodesAreReplacedOnceDespiteCrashes(t *testing.T) {
	file := strings.Replace(balancedFile, "count: 1", "count: 3", 1) + "firewall: {on: true}\n" + addons + pool
	inCluster(t, file, func(t *testing.T, l *lab) {
		options, before := l.backUp(), l.ClusterRecord(t)
		l.deleteAtHetzner(plane, "prod-control-plane-2", "prod-control-plane-3", worker)

		op := l.StartAs(t, operationtest.CrashActor, verb.Recover, "prod", string(l.encode(options)))
		l.wait(op.ID, fleet.Succeeded)
		l.wantLedger("control-plane-1-", "control-plane-2-", "control-plane-3-",
			"control-plane-4", "control-plane-5", "control-plane-6", "web-1-", "web-2")
		l.wantNodes("prod-control-plane-4", "prod-control-plane-5", "prod-control-plane-6", "prod-web-2")
		l.wantConfigMaps("before")
		if after := l.ClusterRecord(t); after.ID != before.ID || after.Endpoint != before.Endpoint || after.Cloud != before.Cloud {
			t.Errorf("the record has changed from %+v to %+v", before.Cloud, after.Cloud)
		}
	})
}

func TestAPlanNeedsABackupAndConsent(t *testing.T) {
	inCluster(t, balancedFile, func(t *testing.T, l *lab) {
		options := l.backUp()
		l.Machine(t, plane).CutPower()
		l.pass(time.Minute)
		l.wantRefusal(fleet.CodeNoControlPlane, verb.RecoverOptions{Confirmation: options.Confirmation, MaxMonthly: "500"})
		options.MaxMonthly = "1"
		l.wantRefusal("", options)
		options.MaxMonthly = ""
		l.wantRefusal(fleet.CodeNoControlPlane, options)

		preview := managetest.OK(l.Ops.Preview(t.Context(), verb.Recover.Kind, "prod", l.encode(options)))(t)
		rows := lists.Map(preview.Resources.Rows, func(r client.ResourceChange) string { return r.Action + " " + r.Name })
		if want := []string{"detach " + plane, "create prod-control-plane-2"}; !slices.Equal(rows, want) {
			t.Errorf("the plan has %q, want %q", rows, want)
		}
		op, err := l.Ops.StartPreviewed(t.Context(), "test", verb.Recover.Kind, "prod", l.encode(options), nil, preview.Losses...)
		managetest.Must(t, err)
		wantCancelEffects(t, l.wait(op.ID, fleet.Succeeded))
		l.wantLedger("control-plane-1", "control-plane-2")
		if targets := l.Sim.Cloud.LoadBalancers(token)[0].Targets; len(targets) != 1 || targets[0].Server.ID == l.Machine(t, plane).Number {
			t.Errorf("the load balancer has the targets %+v", targets)
		}
	})
}

func TestAControlPlaneThatMayRunIsNeverReplaced(t *testing.T) {
	inCluster(t, balancedFile, func(t *testing.T, l *lab) {
		options, m := l.backUp(), l.Machine(t, plane)
		options.Lost = plane // the provider's word outranks it
		m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
		m.Reset()
		l.pass(5 * time.Minute)
		l.wantRefusal(fleet.CodeTalosUnreachable, options)

		m.CutPower()
		l.Sim.Cloud.Inject(hetzner.Fault{Method: "GET", Path: "/servers/*", Status: 503, Times: -1})
		if _, err := l.Ops.Start(t.Context(), "test", verb.Recover.Kind, "prod", l.encode(options)); fleet.KindOf(err) != fleet.Unavailable {
			t.Errorf("while Hetzner does not answer: %v", err)
		}
	})
}

func TestAnEndpointThatServesPreventsARebuild(t *testing.T) {
	inCluster(t, balancedFile, func(t *testing.T, l *lab) {
		options := l.backUp()
		managetest.OK(l.Manager.Assign(t.Context(), "test", plane, client.AssignmentChange{Cluster: new(""), Force: true}))(t)
		l.wantRefusal(fleet.CodeIsNode, options)
	})
}

func TestLostServersAreDeletedOnlyAfterSuccess(t *testing.T) {
	inCluster(t, balancedFile, func(t *testing.T, l *lab) {
		options := l.backUp()
		options.DeleteLost = true
		l.Machine(t, plane).CutPower()
		l.Sim.Cloud.SetStock("cpx22", hetzner.SecretlySoldOut)
		l.wait(l.start(options), fleet.Failed)
		l.wantLedger("control-plane-1")

		options.Type = "cpx32"
		l.wait(l.start(options), fleet.Succeeded)
		l.Sim.Cloud.SetStock("cpx22", hetzner.InStock)
		l.pass(30 * time.Minute)
		l.settle()
		l.wantLedger("control-plane-1-", "control-plane-2")
		l.wantConfigMaps("before")
	})
}

func TestWorkersFollowAnEndpointThatWasAServer(t *testing.T) {
	inCluster(t, smallFile+pool, func(t *testing.T, l *lab) {
		options := l.backUp()
		l.deleteAtHetzner(plane)
		plan := managetest.OK(l.Ops.Preview(t.Context(), verb.Recover.Kind, "prod", l.encode(options)))(t).Resources
		if slices.ContainsFunc(plan.Warnings, func(text string) bool { return strings.Contains(text, worker) }) {
			t.Errorf("the healthy worker is named: %q", plan.Warnings)
		}
		l.wait(l.start(options), fleet.Succeeded)

		l.wantLedger("control-plane-1-", "control-plane-2", "web-1")
		l.wantNodes("prod-control-plane-2", worker)
		if got, want := l.ClusterRecord(t).Endpoint, fleet.EndpointAt(l.Server(t, "prod-control-plane-2").IPv4); got != want {
			t.Errorf("the endpoint is %s, want %s", got, want)
		}
		if diff := l.ConfigDiff(t); diff != "" || !l.KubeNode(t, worker).Ready {
			t.Errorf("the worker is not Ready, or has config drift:\n%s", diff)
		}
	})
}

func TestASilentWorkerIsNamedAndKept(t *testing.T) {
	inCluster(t, balancedFile+addons+pool, func(t *testing.T, l *lab) {
		options := l.backUp()
		l.Machine(t, worker).CutPower()
		l.deleteAtHetzner(plane)
		l.WantLog(t, l.wait(l.start(options), fleet.Succeeded), "already down, and still are: "+worker)
		l.wantLedger("control-plane-1-", "control-plane-2", "web-1")
		l.wantNodes("prod-control-plane-2", worker)
	})
}

func TestAControlPlaneThatReturnsBeforeTheRestoreKeepsItsData(t *testing.T) {
	inCluster(t, balancedFile+pool, func(t *testing.T, l *lab) {
		options := l.backUp()
		l.Machine(t, plane).CutPower()
		l.Sim.Cloud.SetStock("cpx22", hetzner.SecretlySoldOut)
		id := l.wait(l.start(options), fleet.Failed).ID
		l.Machine(t, plane).PowerOn()
		l.Sim.Cloud.SetStock("cpx22", hetzner.InStock)
		l.pass(5 * time.Minute)
		l.wantRefusal(fleet.CodeIsNode, options)

		managetest.OK(l.Adopter.AdoptNodes(t.Context(), "test", "prod", adopt.Options{}))(t)
		l.settle()
		l.Retry(t, id)
		l.wait(id, fleet.Failed)
		l.wantLedger("control-plane-1", "web-1")
		l.wantConfigMaps("after", "before")
	})
}

func TestARepeatedCommandMovesWorkersToTheNewEndpoint(t *testing.T) {
	inCluster(t, smallFile+pool, func(t *testing.T, l *lab) {
		options, old := l.backUp(), l.Machine(t, plane)
		old.CutPower()
		id := l.start(options)
		l.WaitUntil(t, id, time.Hour, func(op fleet.Operation) bool { return op.Step == "add control planes" })
		old.PowerOn()
		l.wait(id, fleet.Failed)

		old.CutPower()
		l.WantLog(t, l.wait(l.start(options), fleet.Succeeded), "the endpoint is now")
		l.wantLedger("control-plane-1", "control-plane-2", "web-1")
		if diff := l.ConfigDiff(t); diff != "" {
			t.Errorf("the worker has config drift:\n%s", diff)
		}
	})
}

func TestACancelledRecoveryIsOfferedAgainWithItsWorkers(t *testing.T) {
	inCluster(t, balancedFile, func(t *testing.T, l *lab) {
		order := client.NewServers{Cluster: "prod", Type: "cpx22", Locations: []string{"fsn1"}, Workers: 1}
		order.Agreed = managetest.OK(l.Cloud.Quote(t.Context(), order))(t).Monthly
		l.wait(managetest.OK(l.Cloud.Create(t.Context(), "test", order))(t).Operation.ID, fleet.Succeeded)
		options := l.backUp()
		l.deleteAtHetzner(plane, "prod-worker-1")
		id := l.start(options)
		l.WaitForReason(t, id, "to be created")
		l.pass(3 * time.Minute)
		managetest.Must(t, l.Ops.Cancel(t.Context(), "test", id))
		l.wait(id, fleet.Cancelled)

		managetest.Must(t, l.Reconciler.CheckClusters(t.Context()))
		causes := managetest.OK(manage.LoadCauses(t.Context(), l.Store, l.ClusterRecord(t).ID))(t)
		if !strings.Contains(fmt.Sprint(causes), "cluster recover prod --identity") {
			t.Errorf("no incident offers the recovery: %+v", causes)
		}
		l.wait(l.start(options), fleet.Succeeded)
		l.wantNodes("prod-control-plane-2", "prod-worker-2")
	})
}

func TestAnOutageOfHetznerOnlyDelaysARecovery(t *testing.T) {
	inCluster(t, balancedFile, func(t *testing.T, l *lab) {
		options := l.backUp()
		l.deleteAtHetzner(plane)
		id := l.start(options)
		for len(l.ledger()) < 2 {
			time.Sleep(10 * time.Millisecond)
		}
		l.Sim.Cloud.Inject(hetzner.Fault{Method: "GET", Path: "/servers/*", Status: 503, Times: -1})
		l.pass(10 * time.Minute)
		l.Sim.Cloud.ClearFaults()
		l.wait(id, fleet.Succeeded)
		l.wantLedger("control-plane-1-", "control-plane-2")
	})
}

// The old control plane may have booted behind a firewall since the plan, and only Hetzner could tell.
func TestEtcdIsNotRestoredWhileHetznerCannotConfirmTheLoss(t *testing.T) {
	inCluster(t, balancedFile, func(t *testing.T, l *lab) {
		options, old := l.backUp(), l.Machine(t, plane)
		old.CutPower()
		id := l.start(options)
		l.WaitForReason(t, id, "to be created")
		l.Sim.Cloud.Inject(hetzner.Fault{Method: "GET", Path: fmt.Sprint("/servers/", old.Number), Status: 503, Times: -1})
		if op := l.wait(id, fleet.Failed); op.Step != "add control planes" {
			t.Fatalf("it has reached the step %q", op.Step)
		}

		l.Sim.Cloud.ClearFaults()
		l.Retry(t, id)
		l.wait(id, fleet.Succeeded)
	})
}
