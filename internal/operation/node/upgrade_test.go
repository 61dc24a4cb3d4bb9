package node_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// A cluster goes from Talos 1.12, which does the whole upgrade itself, to 1.13 and then to 1.14, where the manager reboots it.
func TestTalosIsUpgraded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.12.4", "v1.34.1", "control-plane-1", "worker-1")

		_, err := l.Ops.Start(t.Context(), "test", verb.Upgrade.Kind, "worker-1", []byte(`{"to": "v1.14.1"}`))
		operationtest.WantError(t, "two minors at once", err, "cannot skip a minor version", "server upgrade worker-1 --talos-version v1.13.9")
		_, err = l.Ops.Start(t.Context(), "test", verb.Upgrade.Kind, "worker-1", []byte(`{"to": "v1.12.1"}`))
		operationtest.WantError(t, "an older one", err, "newer than v1.12.1", "later version")
		_, err = l.Ops.Start(t.Context(), "test", verb.Upgrade.Kind, "control-plane-1", nil)
		operationtest.WantError(t, "the only control plane", err, "has no quorum", "server upgrade control-plane-1 --lose-quorum")
		operationtest.WantError(t, "the only control plane", err, "has no quorum", "it is the only control plane")

		l.WaitSuccessAfterCrashes(t, l.StartAs(t, operationtest.CrashActor, verb.Upgrade, "worker-1", `{"yes": true}`).ID)
		if got := l.TalosVersion(t, "worker-1"); got != "v1.13.9" {
			t.Errorf("the worker runs %s", got)
		}
		alone := l.WaitSuccess(t, l.Start(t, verb.Upgrade, "control-plane-1", `{"yes": true, "loseQuorum": true}`).ID)
		if l.LogContains(t, alone.ID, "another leader") {
			t.Error("the log promises another leader, but etcd has one member")
		}
		if d := l.ConfigDiff(t); d != "" {
			t.Errorf("after the upgrade, the nodes differ in %s", d)
		}
		checkUpgradeAfterFaults(t, l)
		checkRollback(t, l)
		l.WaitSuccess(t, l.Start(t, verb.Upgrade, "control-plane-1", `{"yes": true, "loseQuorum": true}`).ID)
		if d := l.ConfigDiff(t); d != "" {
			t.Errorf("after the second upgrade, the nodes differ in %s", d)
		}
		op := l.WaitSuccess(t, l.Start(t, verb.Upgrade, "worker-1", `{}`).ID)
		l.WantLog(t, op, "already runs Talos v1.14.1")
		if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
			t.Error(err)
		}
		if c, err := l.Store.Cluster(t.Context(), "prod"); err != nil || c.TalosVersion != "v1.14.1" || !strings.HasPrefix(c.ConfigFormVersion(), "v1.12") {
			t.Errorf("the cluster runs %s in the form of %s, %v", c.TalosVersion, c.ConfigFormVersion(), err)
		}
	})
}

// checkUpgradeAfterFaults upgrades a worker from Talos 1.13 while every possible fault happens once.
func checkUpgradeAfterFaults(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	m := l.Machine(t, "worker-1")
	fails := func(id string, text ...string) {
		t.Helper()
		op := l.Wait(t, id, 60*time.Second)
		for _, words := range text {
			if op.State != fleet.Failed || !strings.Contains(op.Error+" "+op.Hint, words) {
				l.LogOperation(t, op)
				t.Fatalf("it is %s and does not say %q: %s; %s", op.State, words, op.Error, op.Hint)
			}
		}
		if got := l.TalosVersion(t, "worker-1"); got != "v1.13.9" || l.KubeNode(t, "worker-1").Unschedulable {
			t.Errorf("after it has failed, the worker runs %s, or is cordoned", got)
		}
	}
	again := func(id string) {
		t.Helper()
		if err := l.Ops.Retry(t.Context(), "test", id); err != nil {
			t.Fatal(err)
		}
	}

	l.RunPod(t, "worker-1", "kept", map[string]string{"kept": "yes"})
	op := l.Wait(t, l.Start(t, verb.Upgrade, "worker-1", `{"yes": true}`).ID, 60*time.Second)
	if op.State != fleet.Asking || !strings.Contains(op.Question.Text, "pod default/kept") {
		t.Fatalf("with a pod that cannot leave, it is %s: %s", op.State, op.Question.Text)
	}
	if err := l.Ops.Approve(t.Context(), "test", op.ID, "give-up"); err != nil {
		t.Fatal(err)
	}
	fails(op.ID, "default/kept")
	if l.LogContains(t, op.ID, "installing Talos") {
		t.Error("it installs before the pods have left")
	}

	m.SetFaults(func(f *world.Faults) { f.InstallerExitCode = 7 })
	id := l.Start(t, verb.Upgrade, "worker-1", `{"yes": true, "pods": "leave"}`).ID
	fails(id, "the installer exited with code 7", "server reboot worker-1", "operation retry")
	if l.LogContains(t, id, "is installed on") {
		t.Error("the log calls a Talos installed whose installer has failed")
	}
	wantWorkerQuestion(t, l, verb.Reboot, "The installer of Talos v1.14.1 failed on it")
	m.SetFaults(func(f *world.Faults) { f.InstallerExitCode, f.TalosFailsVersion = 0, "v1.14.1" })
	again(id)
	fails(id, "may be installed", "reboot it first: talos-manager server reboot worker-1")
	runOnWorker(t, l, verb.Reboot.Kind, `{"yes": true, "pods": "leave"}`)
	again(id)
	fails(id, "runs Talos v1.13.9 again", "operation retry")

	m.SetFaults(func(f *world.Faults) { f.TalosFailsVersion = "" })
	l.RunPod(t, "worker-1", "kept-again", map[string]string{"kept": "yes"})
	op = l.Wait(t, l.StartAs(t, operationtest.CrashActor, verb.Upgrade, "worker-1", `{"yes": true, "to": "v1.14.1"}`).ID, 15*time.Minute)
	time.Sleep(90 * 60 * l.WorldSecond()) // the question stays unanswered, and Talos deletes the installer
	if err := l.Ops.Approve(t.Context(), "test", op.ID, "leave"); err != nil {
		t.Fatal(err)
	}
	op = l.WaitSuccessAfterCrashes(t, op.ID)
	l.WantLog(t, op, "the node has the installer", "installing Talos v1.14.1", "installation of v1.14.1 complete", "it runs Talos v1.14.1")
	if got := l.TalosVersion(t, "worker-1"); got != "v1.14.1" || l.KubeNode(t, "worker-1").Unschedulable {
		t.Errorf("the worker runs %s", got)
	}
	wantPendingReboot(t, l, "worker-1", "")
}

// The manager crashes, and loses its connections, after every step of an upgrade and before every journal write. The next
// manager finishes the same upgrade: Talos is installed once, and the node boots once and accepts pods again.
func TestAnUpgradeSurvivesDeathAtEveryPoint(t *testing.T) {
	workflowtest.KillEverywhere(t, func(t *testing.T) workflowtest.Scenario {
		a := operationtest.NewSmall(t, 1)
		a.InstallersSucceed = true
		n := a.Node("control-plane-2")
		return workflowtest.Scenario{
			KillsPerRun: 8,
			Journal:     a.Store,
			NewEngine: func(o workflow.Options) (*workflow.Engine, error) {
				// Let requests sent before the crash arrive. An installer that never started is a different case: the upgrade
				// then fails and says how to retry.
				synctest.Wait()
				a.CloseConnections("")
				a.Rebuild(t, a.Ops.Env) // the crashed manager's memory is gone
				return a.NewEngine(o)
			},
			Begin: func(ctx context.Context, _ *workflow.Engine) (string, error) {
				op, err := a.Ops.Start(ctx, "test", verb.Upgrade.Kind, n.Name, []byte(`{"yes": true, "pods": "leave", "image": "ghcr.io/siderolabs/installer:v1.14.1"}`))
				return op.ID, err
			},
			Timeout: 5 * time.Minute,
			Check: func(t *testing.T, op fleet.Operation) {
				a.Mu.Lock()
				defer a.Mu.Unlock()
				if op.State != fleet.Succeeded || n.Talos != "v1.14.1" || n.OtherTalos != operationtest.SmallTalos || n.Cordoned || len(a.Violations) > 0 {
					a.LogOperation(t, op)
					t.Errorf("the upgrade is %s; %s runs %s, has %s beside it, and is cordoned: %t; wrong: %q", op.State, n.Name, n.Talos, n.OtherTalos, n.Cordoned, a.Violations)
				}
			},
		}
	})
}

// checkRollback rolls a worker back from Talos 1.14 to 1.13, and then to 1.14 again, since the other version always stays on its disk.
func checkRollback(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	_, err := l.Ops.Start(t.Context(), "test", verb.Rollback.Kind, "control-plane-1", nil)
	operationtest.WantError(t, "the only control plane", err, "has no quorum", "server rollback control-plane-1 --lose-quorum")
	own := patches.LayerRef{Scope: fleet.ScopeServer, Owner: "worker-1"}
	added := fleet.Patch{Name: "new", Text: "apiVersion: v1alpha1\nkind: SysctlConfig\nparams: {vm.swappiness: \"1\"}\n"}
	if _, err := l.Manager.AddPatch(t.Context(), "test", own, added, -1, patches.SaveOptions{}); err != nil {
		t.Fatal(err)
	}
	applyConfig(t, l, "test", "worker-1", `{"yes": true}`)
	_, err = l.Ops.Start(t.Context(), "test", verb.Rollback.Kind, "worker-1", []byte(`{"pods": "leave"}`))
	operationtest.WantError(t, "a setting that the Talos before does not know", err, "SysctlConfig requires Talos v1.14", "server apply worker-1")
	if _, err := l.Manager.RemovePatch(t.Context(), "test", own, "new", patches.SaveOptions{}); err != nil {
		t.Fatal(err)
	}
	applyConfig(t, l, "test", "worker-1", `{"yes": true}`)

	for _, c := range []struct{ actor, runs string }{{operationtest.CrashActor, "v1.13.9"}, {"test", "v1.14.1"}} {
		op, err := l.Ops.Start(t.Context(), c.actor, verb.Rollback.Kind, "worker-1", []byte(`{"yes": true, "pods": "leave"}`))
		if err != nil {
			t.Fatalf("%v; %s", err, fleet.HintOf(err))
		}
		l.WaitSuccessAfterCrashes(t, op.ID)
		if got := l.TalosVersion(t, "worker-1"); got != c.runs || l.KubeNode(t, "worker-1").Unschedulable {
			l.LogOperation(t, op)
			t.Errorf("the worker runs %s, not %s", got, c.runs)
		}
	}
}
