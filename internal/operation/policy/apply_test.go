package policy_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// testApplyPolicy runs test on a cluster of three nodes that were seen to run their settings.
func testApplyPolicy(t *testing.T, test func(*testing.T, applyLab)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := applyLab{operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "worker-1", "worker-2"), t}
		l.compare()
		test(t, l)
	})
}

type applyLab struct {
	*operationtest.Lab
	t *testing.T
}

var saturdays = []string{"Sat 02:00-06:00"} // 1 January 2000 is one

func (l applyLab) compare() {
	l.t.Helper()
	for _, name := range []string{"control-plane-1", "worker-1", "worker-2"} {
		s := l.Server(l.t, name)
		rendered, err := l.Ops.Renderer.MachineConfig(l.t.Context(), s)
		if err == nil {
			err = l.Ops.RecordConfigDrift(l.t.Context(), s, rendered)
		}
		if err != nil {
			l.t.Fatal(err)
		}
	}
}

func (l applyLab) saveSwappiness(value string) {
	l.t.Helper()
	l.SetPatch(l.t, "swap", `machine: {sysctls: {vm.swappiness: "`+value+`"}}`)
	l.compare()
}

// runAt runs the policy on two replicas. It checks how many applies the policy has started so far, and returns the newest.
func (l applyLab) runAt(at string, want int) (newest fleet.Operation) {
	l.t.Helper()
	setClock(l.t, l.Lab, at)
	runPolicy(l.t, l.Lab)
	all, err := l.Store.Operations(l.t.Context(), store.OperationFilter{Kind: verb.ApplyCluster.Kind})
	all = slices.DeleteFunc(all, func(op fleet.Operation) bool { return op.Actor != fleet.PolicyActor })
	if err != nil || len(all) != want {
		l.t.Fatalf("at %s, there are %d applies, want %d (%v). It says: %s", at, len(all), want, err, nextPolicyAction(l.t, l.Lab))
	}
	if want > 0 {
		newest = all[0]
	}
	return newest
}

func (l applyLab) wantStatus(text string) {
	l.t.Helper()
	if got := nextPolicyAction(l.t, l.Lab); !strings.Contains(got, text) {
		l.t.Errorf("the policy says %q, want %q", got, text)
	}
}

func (l applyLab) wantRollout(op fleet.Operation, want string) {
	l.t.Helper()
	l.WaitSuccess(l.t, op.ID)
	if got := l.RolloutSummary(l.t, op.ID); got != want {
		l.t.Errorf("the roll-out has %q, want %q", got, want)
	}
}

// wantStops checks how many policy.stop events contain text.
func (l applyLab) wantStops(text string, want int) {
	l.t.Helper()
	events, err := l.Store.Events(l.t.Context(), store.EventFilter{TargetID: l.ClusterRecord(l.t).ID})
	events = slices.DeleteFunc(events, func(e fleet.Event) bool { return e.Verb != "policy.stop" || !strings.Contains(e.Text, text) })
	if err != nil || len(events) != want {
		l.t.Errorf("want %d events with %q: %+v, %v", want, text, events, err)
	}
}

func (l applyLab) wake(op fleet.Operation) {
	l.t.Helper()
	if err := l.Ops.Engine.Wake(l.t.Context(), op.ID); err != nil {
		l.t.Fatal(err)
	}
}

func TestAPolicyAppliesSavedSettingsInItsWindows(t *testing.T) {
	testApplyPolicy(t, func(t *testing.T, l applyLab) {
		l.saveSwappiness("7")
		p := fleet.Policy{Channel: fleet.PinnedChannel, Windows: saturdays, Freeze: []string{"2000-01-08"}, Canary: "worker-2", Soak: 3 * time.Hour, Nodes: 2}
		setPolicy(t, l.Lab, "2000-01-01T02:10:00Z", p)
		l.runAt("2000-01-01T02:10:00Z", 0) // off by default

		p.Apply = true
		setPolicy(t, l.Lab, "2000-01-08T02:10:00Z", p)
		l.runAt("2000-01-08T02:10:00Z", 0)
		l.runAt("2000-01-01T01:00:00Z", 0)
		l.wantStatus("Saturday, 1 January, 02:00 (UTC): the saved changes are applied to worker-2. The others follow after 3 h")

		l.SetState(t, "worker-1", fleet.Unhealthy)
		l.runAt("2000-01-01T02:05:00Z", 0)
		l.wantStatus("waiting for worker-1 to be healthy")
		l.SetState(t, "worker-1", fleet.Ready)

		l.wantRollout(l.runAt("2000-01-01T02:10:00Z", 1), "worker-2 done") // by the engine's clock, shortly after midnight
		l.runAt("2000-01-01T02:50:00Z", 1)
		rest := l.runAt("2000-01-01T04:00:00Z", 2)
		l.WaitForReason(t, rest.ID, "15 January, 02:00: this window has already covered 2 nodes")

		l.SetState(t, "worker-1", fleet.Unhealthy)
		l.runAt("2000-01-15T02:10:00Z", 2)
		l.wake(rest)
		l.WaitForReason(t, rest.ID, "worker-1 to be healthy")
		l.SetState(t, "worker-1", fleet.Ready)
		l.wantRollout(rest, "worker-1 done, control-plane-1 done")
		if d := l.ConfigDiff(t); d != "" {
			t.Errorf("the nodes differ in %s", d)
		}
		l.runAt("2000-01-29T02:10:00Z", 2)
		l.wantStatus("No saved changes are waiting")
	})
}

func TestAPolicyLeavesWhatIsOnlyOnANode(t *testing.T) {
	testApplyPolicy(t, func(t *testing.T, l applyLab) {
		l.saveSwappiness("7")
		l.WaitSuccess(t, l.Start(t, verb.ApplyCluster, "prod", `{"yes": true}`).ID)
		setPolicy(t, l.Lab, "2000-01-01T02:10:00Z", fleet.Policy{Apply: true, Windows: saturdays})
		l.WithNode(t, "worker-1", func(n *talos.Node) error {
			config, err := n.MachineConfig(t.Context())
			if err != nil {
				return err
			}
			return n.ApplyConfig(t.Context(), []byte(strings.Replace(string(config), `vm.swappiness: "7"`, `vm.swappiness: "8"`, 1)), talos.ApplyNow)
		})
		l.compare()
		l.SetPatch(t, "next-install", "apiVersion: v1alpha1\nkind: VolumeConfig\nname: STATE\nencryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}\n")
		l.compare()
		l.runAt("2000-01-01T02:10:00Z", 0)
		l.wantStatus("No saved changes are waiting for a window. Apply manually: worker-1 was changed on the node.")

		l.saveSwappiness("9")
		l.WaitSuccess(t, l.Start(t, verb.Apply, "worker-2", `{"yes": true, "mode": "staged"}`).ID)
		l.WaitSuccess(t, l.Start(t, verb.Apply, "control-plane-1", `{"yes": true, "mode": "try"}`).ID)
		l.runAt("2000-01-01T02:10:00Z", 0)
		l.wantStatus("waiting for try mode on control-plane-1 to end")
		time.Sleep(l.Ops.Paced(2 * talos.TryTimeout))

		op := l.runAt("2000-01-01T02:30:00Z", 1)
		l.wantRollout(op, "worker-1 left out, worker-2 left out, control-plane-1 done")
		if !l.LogContains(t, op.ID, "in this order: control-plane-1") {
			t.Error("the nodes that are left out were stored as pending")
		}
		l.runAt("2000-01-08T02:10:00Z", 1)
		l.wantStatus("Apply manually: worker-1 was changed on the node, worker-2 has a staged config.")

		setPolicy(t, l.Lab, "2000-01-15T02:10:00Z", fleet.Policy{Apply: true, Windows: saturdays, Canary: "worker-1"})
		l.saveSwappiness("10")
		l.WantFailure(t, l.runAt("2000-01-15T02:10:00Z", 2).ID, "worker-1 goes first, but was changed on the node", "server apply worker-1")
	})
}

func TestAFailedApplyStopsThePolicy(t *testing.T) {
	testApplyPolicy(t, func(t *testing.T, l applyLab) {
		site := l.AddWebsiteGate(t)
		site.Status.Store(502)
		l.saveSwappiness("7")
		setPolicy(t, l.Lab, "2000-01-01T02:10:00Z", fleet.Policy{Apply: true, Windows: saturdays, Channel: fleet.PatchChannel})
		op := l.runAt("2000-01-01T02:10:00Z", 1)
		l.Wait(t, op.ID, time.Hour)
		l.wantStatus("Needs input: Gate shop is failing")
		if err := l.Ops.Approve(t.Context(), "anna", op.ID, "stop"); err != nil {
			t.Fatal(err)
		}
		l.WaitUntil(t, op.ID, time.Hour, func(op fleet.Operation) bool { return op.State.IsFinal() })

		p, err := l.Store.Policy(t.Context(), op.ClusterID)
		if err != nil || p.Progress.PolicyRollouts != (fleet.PolicyRollouts{}) {
			t.Fatalf("an earlier release would see an upgrade: %+v, %v", p.Progress, err)
		}
		p.Progress.Apply = fleet.PolicyRollouts{LastAttempt: op.CreatedAt} // as if the manager had died right after starting it
		if saved, err := l.Store.SavePolicy(t.Context(), p); err != nil || !saved {
			t.Fatal(saved, err)
		}
		l.saveSwappiness("8")
		l.runAt("2000-01-08T02:10:00Z", 1)
		l.wantStatus("Stopped: the config change failed. To continue: talos-manager operation retry " + op.ID)
		l.wantStops("the config change failed", 1)

		// Nor does it continue what a person has cancelled.
		own := l.Start(t, verb.ApplyCluster, "prod", `{"yes": true}`)
		l.WaitForReason(t, own.ID, "shop")
		if err := l.Ops.Cancel(t.Context(), "anna", own.ID); err != nil {
			t.Fatal(err)
		}
		l.Wait(t, own.ID, time.Hour)
		setPolicy(t, l.Lab, "2000-01-15T02:10:00Z", fleet.Policy{Apply: true, Windows: saturdays})
		l.runAt("2000-01-15T02:10:00Z", 1)
		l.wantStatus("someone to retry or repeat operation " + own.ID)

		site.Status.Store(200)
		l.WaitSuccess(t, l.Start(t, verb.ApplyCluster, "prod", `{"yes": true, "nodes": "worker-1"}`).ID)
		l.runAt("2000-01-15T02:30:00Z", 1)
		l.wantStatus("someone to retry or repeat operation " + own.ID)
		l.wantStops("someone to retry or repeat", 1)
	})
}

func TestAnApprovalCoversOneStateOfTheSettingsOnce(t *testing.T) {
	testApplyPolicy(t, func(t *testing.T, l applyLab) {
		approve := func(op fleet.Operation) {
			t.Helper()
			l.Wait(t, op.ID, time.Hour)
			l.wantStatus("Needs input: Apply the machine config to 3 nodes of prod?")
			if err := l.Ops.Approve(t.Context(), "anna", op.ID, "prod"); err != nil {
				t.Fatal(err)
			}
			l.WaitForReason(t, op.ID, "the maintenance window on Saturday, 8 January")
		}
		l.saveSwappiness("7")
		setPolicy(t, l.Lab, "2000-01-03T09:00:00Z", fleet.Policy{Apply: true, Windows: saturdays, Approve: true})
		first := l.runAt("2000-01-03T09:00:00Z", 1)
		approve(first)
		l.saveSwappiness("8")
		l.wake(first)
		l.wantRollout(first, "worker-1 left out, worker-2 left out, control-plane-1 left out")

		second := l.runAt("2000-01-04T09:00:00Z", 2)
		approve(second)
		if err := rollout.New(l.Ops).LeaveOut(t.Context(), "anna", second.ID, "worker-2", ""); err != nil {
			t.Fatal(err)
		}
		l.runAt("2000-01-08T02:10:00Z", 2)
		l.wake(second)
		l.wantRollout(second, "worker-1 done, worker-2 left out, control-plane-1 done")
		l.runAt("2000-01-15T02:10:00Z", 2)
		l.wantStatus("does not retry on worker-2")
	})
}

func TestAppliesAndUpgradesTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := applyLab{operationtest.NewWithClusterVersions(t, "v1.14.0", "v1.34.1", "control-plane-1", "worker-1", "worker-2"), t}
		l.compare()
		l.saveSwappiness("7")
		setPolicy(t, l.Lab, "2000-01-01T02:10:00Z", fleet.Policy{Apply: true, Windows: saturdays, Channel: fleet.PatchChannel, Canary: "worker-1", Soak: 48 * time.Hour})
		l.wantRollout(l.runAt("2000-01-01T02:10:00Z", 1), "worker-1 done")
		if upgrades := runPolicy(t, l.Lab); len(upgrades) > 0 {
			t.Fatal("an upgrade began beside the apply")
		}

		l.saveSwappiness("8")
		l.runAt("2000-01-01T02:30:00Z", 1)
		upgrades := runPolicy(t, l.Lab)
		if len(upgrades) != 1 {
			t.Fatalf("%d upgrades after the apply", len(upgrades))
		}
		l.wantRollout(upgrades[0], "worker-1 done")
		l.compare()
		l.wantRollout(l.runAt("2000-01-01T04:00:00Z", 2), "worker-1 done")
		if got := l.TalosVersion(t, "worker-1"); got != "v1.14.1" {
			t.Errorf("after the apply, worker-1 runs Talos %s", got)
		}
	})
}

func (l applyLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func TestAnApplyWaitsOnlyForWhatConcernsIt(t *testing.T) {
	testApplyPolicy(t, func(t *testing.T, l applyLab) {
		ctx := t.Context()
		l.saveSwappiness("7")
		l.WaitSuccess(t, l.Start(t, verb.Apply, "worker-1", `{"yes": true, "mode": "staged"}`).ID)
		refused, err := l.Ops.Engine.Enqueue(ctx, workflow.Request{
			Kind: verb.Endpoint.Kind, ClusterID: l.ClusterRecord(t).ID, Actor: "anna", Input: cluster.EndpointOptions{Endpoint: "https://lb.example.com:6443"},
		})
		l.must(err)
		l.WantFailure(t, refused.ID, "has a machine config that is staged", "")

		l.Sim.Factory.SetFaults(func(f *factory.Faults) { f.Outage = 1000 })
		setPolicy(t, l.Lab, "2000-01-03T09:00:00Z", fleet.Policy{Apply: true, Windows: saturdays, Channel: fleet.PatchChannel, Canary: "worker-2", Soak: 48 * time.Hour})
		l.wantStatus("Cannot determine the next upgrade")
		l.wantStatus("the saved changes are applied to worker-2")

		plain, rotating := l.ClusterRecord(t), l.ClusterRecord(t)
		rotating.AcceptedSecrets = rotating.Secrets
		l.must(l.Store.SetClusterCAs(ctx, plain, rotating))
		l.wantStatus("someone to finish the CA rotation")
		l.must(l.Store.SetClusterCAs(ctx, rotating, plain))

		// A node that leaves does not restart the soak.
		l.wantRollout(l.runAt("2000-01-08T02:10:00Z", 1), "worker-2 done")
		l.SetState(t, "worker-1", fleet.Known)
		l.wantStatus("the saved changes are applied to control-plane-1")

		setPolicy(t, l.Lab, "2000-01-10T09:00:00Z", fleet.Policy{Apply: true, Windows: saturdays, Canary: "worker-2"})
		l.wantStatus("with nothing to change on worker-2")

		_, err = l.Adopter.Adopt(ctx, "anna", "worker-1")
		l.must(err)
		l.must(l.Store.SetPendingReboot(ctx, l.ServerID(t, "worker-1"), l.Server(t, "worker-1").PendingReboot, fleet.PendingReboot{}))
		l.wantStatus("worker-1 has differed since it was adopted")

		listed := []fleet.Server{l.Server(t, "control-plane-1"), l.Server(t, "worker-1")}
		_, err = l.Store.SyncServers(ctx, listed[0].AccountID, listed, nil, l.Now())
		l.must(err)
		l.SetPatch(t, "swap", `machine: {sysctls: {vm.swappiness: "8"}}`)
		l.wantStatus("worker-2 to be checked for config drift")
		l.must(l.Reconciler.CompareConfigs(ctx))
		if s := l.Server(t, "worker-2"); s.MissingAt.IsZero() || s.DriftedFields == 0 {
			t.Errorf("missing since %v, it differs in %d fields", s.MissingAt, s.DriftedFields)
		}
	})
}

func TestAPolicySendsOnlyTheConfigThatItCompared(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		compared, proceed := make(chan struct{}), make(chan struct{})
		hold := sync.OnceFunc(func() { close(compared); <-proceed })
		l := applyLab{operationtest.NewWithRunningCluster(t, workflow.Options{AfterStep: func(op fleet.Operation, step string) error {
			if op.Kind == verb.Apply.Kind && step == "compare the configs" {
				hold()
			}
			return nil
		}}, "control-plane-1", "worker-1", "worker-2"), t}
		l.saveSwappiness("7")
		setPolicy(t, l.Lab, "2000-01-01T02:10:00Z", fleet.Policy{Apply: true, Windows: saturdays})
		op := l.runAt("2000-01-01T02:10:00Z", 1)
		<-compared
		l.SetPatch(t, "swap", `machine: {sysctls: {vm.swappiness: "8"}}`)
		setPolicy(t, l.Lab, "2000-01-01T02:30:00Z", fleet.Policy{Windows: saturdays, Channel: fleet.PatchChannel})
		l.wantStatus("A config change is in progress") // although Apply is off
		close(proceed)
		l.WantFailure(t, l.Children(t, op.ID)[0].ID, "changed after the comparison", "operation retry")
	})
}

func TestARefusedApplyIsReportedOnce(t *testing.T) {
	testApplyPolicy(t, func(t *testing.T, l applyLab) {
		l.saveSwappiness("7")
		setPolicy(t, l.Lab, "2000-01-01T02:10:00Z", fleet.Policy{Apply: true, Windows: saturdays, Canary: "location=nowhere"})
		l.runAt("2000-01-01T02:10:00Z", 0)
		l.runAt("2000-01-01T02:30:00Z", 0)
		l.wantStops("failed to start", 1)
	})
}

func TestWithoutApplyEachUpgradeCountsItsOwnNodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := applyLab{operationtest.NewWithClusterVersions(t, "v1.14.0", "v1.34.1", "control-plane-1", "control-plane-2", "control-plane-3", "worker-1"), t}
		setPolicy(t, l.Lab, "2000-01-01T02:10:00Z", fleet.Policy{Windows: saturdays, Channel: fleet.PatchChannel, Canary: "worker-1", Nodes: 1})
		l.wantRollout(runPolicy(t, l.Lab)[0], "worker-1 done")
		setClock(t, l.Lab, "2000-01-01T04:00:00Z")
		rest := runPolicy(t, l.Lab)[0]
		l.WaitForReason(t, rest.ID, "this window has already covered 1 node")
		if got := l.RolloutSummary(t, rest.ID); strings.Count(got, "done") != 1 {
			t.Errorf("the second roll-out has %q", got)
		}
	})
}
