package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// downgradeWorker rolls the worker back to Talos 1.13.9.
func downgradeWorker(t *testing.T, l *operationtest.Lab) fleet.Operation {
	t.Helper()
	op := runOnWorker(t, l, verb.Rollback.Kind, `{"yes": true, "pods": "leave"}`)
	if got := l.TalosVersion(t, "worker-1"); got != "v1.13.9" {
		t.Fatalf("rolled back, the worker runs %s", got)
	}
	return op
}

// wantWorkerQuestion checks the question that an operation on the worker would ask first.
func wantWorkerQuestion(t *testing.T, l *operationtest.Lab, v verb.Verb, text string) {
	t.Helper()
	f, err := l.Ops.DryRun(t.Context(), v.Kind, "worker-1", nil)
	if err != nil || f.Problem != nil || !strings.Contains(f.Question.Text, text) {
		t.Errorf("%s asks %q, not %q: %v, %v", v.Kind, f.Question.Text, text, f.Problem, err)
	}
}

// A worker is upgraded in unusual ways. After each failure, the test follows the error's hint.
func TestUnusualUpgradesEndWell(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.13.9", "v1.34.1", "control-plane-1", "worker-1")
		c := l.ClusterRecord(t)
		checkRollbackWithoutUpgrade(t, l)
		checkLostInstallerConnection(t, l)
		checkCancelAfterInstall(t, l)
		checkCustomInstallers(t, l)
		checkHangingKernel(t, l, c)
	})
}

// checkRollbackWithoutUpgrade tries to roll back a node that was never upgraded.
func checkRollbackWithoutUpgrade(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	wantWorkerQuestion(t, l, verb.Rollback, "If there is no other Talos on its disk")
	op := l.Start(t, verb.Rollback, "worker-1", `{"yes": true, "pods": "leave"}`)
	op = l.Wait(t, op.ID, 60*time.Second)
	if op.State != fleet.Failed || !strings.Contains(op.Error, "has only Talos v1.13.9 on its disk") || !strings.Contains(op.Hint, "talos-manager server upgrade worker-1") {
		l.LogOperation(t, op)
		t.Errorf("without another Talos, it is %s: %s; %s", op.State, op.Error, op.Hint)
	}
	if got := l.TalosVersion(t, "worker-1"); got != "v1.13.9" || l.KubeNode(t, "worker-1").Unschedulable {
		t.Errorf("it runs %s, or is cordoned", got)
	}
}

// checkLostInstallerConnection cuts the connection on which the installer reports progress. The installer continues, and no
// second one starts.
func checkLostInstallerConnection(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	id := l.Start(t, verb.Upgrade, "worker-1", `{"yes": true, "pods": "leave"}`).ID
	l.WaitUntil(t, id, 60*time.Second, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "the installer of Talos") })
	l.CloseConnections("worker-1")
	l.WantLog(t, l.WaitSuccess(t, id), "the installer's result is unknown", "it runs Talos v1.14.1")
	downgradeWorker(t, l)
}

// checkCancelAfterInstall cancels an upgrade between the install and the reboot. Any later reboot warns about the new Talos, and
// a rollback discards it.
func checkCancelAfterInstall(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	op := l.Wait(t, l.StartAs(t, operationtest.CancelActor, verb.Upgrade, "worker-1", `{"yes": true, "pods": "leave"}`).ID, 60*time.Second)
	if op.State != fleet.Cancelled {
		l.LogOperation(t, op)
		t.Fatalf("cancelled, it is %s", op.State)
	}
	l.WantLog(t, op, "Talos v1.14.1 is installed on worker-1 and takes effect at the next reboot: talos-manager server reboot worker-1")
	wantPendingReboot(t, l, "worker-1", "Talos v1.14.1")
	wantWorkerQuestion(t, l, verb.Reboot, "Talos v1.14.1 is installed on it and takes effect at the next boot")
	wantWorkerQuestion(t, l, verb.Shutdown, "Talos v1.14.1 is installed on it and takes effect at the next boot")
	wantWorkerQuestion(t, l, verb.Rollback, "Discard the pending Talos upgrade on server worker-1 and boot v1.13.9")

	downgradeWorker(t, l)
	wantPendingReboot(t, l, "worker-1", "")
	runOnWorker(t, l, verb.Reboot.Kind, `{"yes": true, "pods": "leave"}`)
	if got := l.TalosVersion(t, "worker-1"); got != "v1.13.9" {
		t.Errorf("what was given up boots all the same: %s", got)
	}
}

// checkCustomInstallers upgrades with a custom installer, and with the factory's signed one where the firmware requires it.
func checkCustomInstallers(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	_, err := l.Ops.Start(t.Context(), "test", verb.Upgrade.Kind, "worker-1", []byte(`{"image": "registry.example.com/infra/installer"}`))
	operationtest.WantError(t, "an image without a version", err, "the Talos version of image", "--talos-version v1.14.1")
	const own = "registry.example.com/infra/installer:v1.14.1"
	l.WantLog(t, l.WaitSuccess(t, l.Start(t, verb.Upgrade, "worker-1", `{"yes": true, "pods": "leave", "image": "`+own+`"}`).ID), "with "+own, "it runs Talos v1.14.1")
	m := l.Machine(t, "worker-1")
	m.SetFaults(func(f *world.Faults) { f.SecureBoot = true })
	runOnWorker(t, l, verb.Reboot.Kind, `{"yes": true, "pods": "leave"}`) // the node reports secure boot from now on
	gpu := manage.SchematicEdit{Name: "gpu", Parts: &fleet.Customization{Extensions: []string{"i915"}}}
	managetest.OK(l.Manager.CreateSchematic(t.Context(), "test", gpu))(t)
	assignWorker(t, l, client.AssignmentChange{Schematic: &gpu.Name})
	_, err = l.Ops.Start(t.Context(), "test", verb.Upgrade.Kind, "worker-1", []byte(`{"to": "current"}`))
	operationtest.WantError(t, "the factory's image in place of a self-signed one", err, "may reject the factory's signature", "--image IMAGE")
	assignWorker(t, l, client.AssignmentChange{Schematic: new("")})
	downgradeWorker(t, l)
	l.WantLog(t, l.WaitSuccess(t, l.Start(t, verb.Upgrade, "worker-1", `{"yes": true, "pods": "leave"}`).ID), "metal-installer-secureboot/", "it runs Talos v1.14.1")
	downgradeWorker(t, l)
	m.SetFaults(func(f *world.Faults) { f.SecureBoot = false })
}

// checkHangingKernel upgrades a node to a Talos whose kernel hangs. A hard reboot does not help, so the node is reinstalled, as
// the hint says.
func checkHangingKernel(t *testing.T, l *operationtest.Lab, c fleet.Cluster) {
	t.Helper()
	l.Machine(t, "worker-1").SetFaults(func(f *world.Faults) { f.KernelHangsVersion = "v1.14.1" })
	id := l.Start(t, verb.Upgrade, "worker-1", `{"yes": true, "pods": "leave"}`).ID
	for _, hard := range []bool{false, true} {
		if hard {
			op := l.Start(t, verb.Reboot, "worker-1", `{"yes": true, "hard": true}`)
			id = op.ID
		}
		op := l.Wait(t, id, 5*time.Minute)
		if op.State != fleet.Failed || !strings.Contains(op.Error, "Talos on worker-1 to respond") {
			l.LogOperation(t, op)
			t.Fatalf("with a kernel that hangs, it is %s: %s", op.State, op.Error)
		}
		if next := "talos-manager server leave worker-1 --lost, then talos-manager server assign worker-1 --cluster prod --role worker, then talos-manager server install worker-1"; !hard && !strings.Contains(op.Hint, next) {
			t.Errorf("it does not say how to continue: %s", op.Hint)
		}
	}

	l.LeaveAndVerify(t, "test", "worker-1", `{"yes": true, "lost": true}`)
	l.Assign(t, "worker-1", c)
	reinstall(t, l, "worker-1")
	if got := l.TalosVersion(t, "worker-1"); got != "v1.13.9" {
		t.Errorf("installed anew, it runs %s", got)
	}
}

func TestARebootWaitsForARunningInstaller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmall(t, 1)
		a.InstallersSucceed = true
		for _, p := range a.Pods {
			p.Blocked = false
		}
		a.StartEngine(t, workflow.Options{})
		works := func() bool {
			a.Mu.Lock()
			defer a.Mu.Unlock()
			return a.Node("worker-1").Installing
		}
		op := a.RunToStep(t, verb.Upgrade.Kind, "worker-1", `{"yes": true, "pods": "stop", "image": "ghcr.io/siderolabs/installer:v1.14.1"}`, "install Talos")
		for n := 0; n < 1000 && !works(); n++ {
			a.Sleep(100 * time.Millisecond)
		}
		if err := a.Ops.Cancel(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		a.WantLog(t, a.WaitUntil(t, op.ID, time.Hour, workflowtest.IsFinal), "the Talos v1.14.1 installer is still running and cannot be stopped")

		reboot := a.Start(t, verb.Reboot, "worker-1", `{"yes": true, "pods": "stop"}`)
		waits := a.WaitUntil(t, reboot.ID, time.Hour, func(op fleet.Operation) bool {
			return strings.Contains(op.WaitingFor, "installer") || op.State.IsFinal()
		})
		if !works() || waits.State.IsFinal() {
			t.Errorf("the reboot %s while the installer works %v", waits.State, works())
		}
		a.WaitSuccess(t, reboot.ID)
		a.Mu.Lock()
		defer a.Mu.Unlock()
		if got := a.Node("worker-1").Talos; got != "v1.14.1" {
			t.Errorf("it runs Talos %s", got)
		}
	})
}
