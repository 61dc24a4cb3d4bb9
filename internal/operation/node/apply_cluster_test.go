package node_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

func TestAClusterGetsItsConfigNodeByNode(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		checkApplyCluster(t, operationtest.NewWithRunningCluster(t, workflow.Options{AfterStep: operationtest.CrashAfterSteps(), Lease: 6 * time.Second}, "control-plane-1", "control-plane-2", "control-plane-3", "worker-1", "worker-2"))
	})
}

// checkApplyCluster applies the config to a worker and three control planes, one at a time, worker first.
func checkApplyCluster(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	order := func(actor, options string) fleet.Operation {
		t.Helper()
		op := l.StartAs(t, actor, verb.ApplyCluster, "prod", options)
		return op
	}
	each := func(op fleet.Operation) (all []fleet.Operation) {
		t.Helper()
		all, err := l.Store.Operations(t.Context(), store.OperationFilter{ParentID: op.ID})
		if err != nil {
			t.Fatal(err)
		}
		slices.Reverse(all)
		return all
	}

	// The worker asks about a pod that cannot be evicted. Cancelling there changes nothing and starts no other node.
	l.SetPatch(t, "swap", "machine: {sysctls: {vm.swappiness: \"7\"}}")
	l.RunPod(t, "worker-1", "stays", map[string]string{"stays": "yes"})
	op := order("test", `{"mode": "reboot", "yes": true}`)
	asks := l.WaitUntil(t, op.ID, 60*time.Second, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "your input on worker-1") })
	l.WantLog(t, asks, "worker-1 needs input:", "pod default/stays", "talos-manager operation approve "+each(op)[0].ID)
	if err := l.Ops.Cancel(t.Context(), "test", op.ID); err != nil {
		t.Fatal(err)
	}
	l.WaitUntil(t, op.ID, 60*time.Second, workflowtest.InState(fleet.Cancelled))
	if all := each(op); len(all) != 1 {
		t.Errorf("it began with %d nodes", len(all))
	}
	l.WaitUntil(t, each(op)[0].ID, 60*time.Second, workflowtest.InState(fleet.Cancelled))

	// An unreachable node does not block the others.
	l.UnreachableIP.Store(l.Machine(t, "control-plane-2").IPv4.String())
	f, err := l.Ops.DryRun(t.Context(), verb.ApplyCluster.Kind, "prod", nil)
	if want := "Apply the machine config to 4 nodes of prod? worker-1, worker-2, control-plane-3, control-plane-1: Effective on apply: machine.sysctls"; err != nil || f.Problem != nil || !strings.HasPrefix(f.Question.Text, want) {
		t.Errorf("it asks %q, %v, %v", f.Question.Text, f.Problem, err)
	}
	l.WantLog(t, l.WaitSuccessAfterCrashes(t, order(operationtest.CrashActor, `{"yes": true}`).ID), "skipped unreachable nodes: control-plane-2", "worker-1, worker-2, control-plane-3, control-plane-1")
	l.UnreachableIP.Store("")

	op = l.WaitSuccess(t, order("test", `{"yes": true}`).ID)
	if all := each(op); len(all) != 1 || all[0].State != fleet.Succeeded {
		t.Errorf("those that have their config get it again: %+v", all)
	}
	if d := l.ConfigDiff(t); d != "" {
		t.Errorf("the nodes differ in %s", d)
	}
	l.WantLog(t, l.WaitSuccess(t, order("test", `{"yes": true}`).ID), "already run the saved machine config")
}

// Talos accepts a config that cuts the node off, or that keeps its kubelet from starting. Kubernetes reports the node as healthy
// for almost a minute. The next node must not get the config.
func TestARollOutStopsAtTheFirstNodeThatItsConfigBreaks(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	for _, c := range []struct{ what, patch, why string }{
		{"cut off", "machine: {sysctls: {net.ipv4.ip_forward: \"0\"}}", "Talos on worker-1 to respond with its new config"},
		{"kubelet gone", "apiVersion: v1alpha1\nkind: KubeletConfig\nextraArgs: {max-pods: '3000000000'}\n", `to report to Kubernetes; the kubelet on worker-1 is failing: task "kubelet" failed: exit code 1`},
	} {
		t.Run(c.what, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var l *operationtest.Lab
				l = operationtest.NewWithRunningCluster(t, workflow.Options{AfterStep: func(op fleet.Operation, at string) error {
					if c.what == "cut off" && op.Kind == verb.Apply.Kind && at == "give it the config" {
						l.UnreachableIP.Store(l.Machine(t, "worker-1").IPv4.String())
					}
					return nil
				}}, "control-plane-1", "worker-1", "worker-2")
				l.Machine(t, "worker-1").SetFaults(func(f *world.Faults) { f.KubeletDies = c.what == "kubelet gone" })
				l.SetPatch(t, "bad", c.patch)
				op := l.Start(t, verb.ApplyCluster, "prod", `{"yes": true}`)
				for n := 0; n < 600 && !op.State.IsFinal() && op.State != fleet.Asking; n++ {
					time.Sleep(l.Ops.Paced(5 * time.Second))
					if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil { // finds that the node is unhealthy
						t.Fatal(err)
					}
					var err error
					if op, err = l.Store.Operation(t.Context(), op.ID); err != nil {
						t.Fatal(err)
					}
				}
				all, err := l.Store.Operations(t.Context(), store.OperationFilter{ParentID: op.ID})
				if err != nil || op.State != fleet.Asking || len(all) != 1 || !strings.Contains(all[0].Error, c.why) {
					l.LogOperation(t, op)
					t.Errorf("it is %s after %d nodes: %+v, %v", op.State, len(all), all, err)
				}
			})
		})
	}
}
