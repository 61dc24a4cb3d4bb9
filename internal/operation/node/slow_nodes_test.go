package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestAKubernetesUpgradeAsksBeforeSkippingAKubelet(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "worker-1")
		delay := func(d time.Duration) { l.Machine(t, "worker-1").SetFaults(func(f *world.Faults) { f.TalosDelay = d }) }
		op := l.Start(t, verb.Kubernetes, "prod", `{"to": "1.37.0", "yes": true}`)
		l.WaitUntil(t, op.ID, time.Hour, func(op fleet.Operation) bool { return op.Step == "upgrade kube-proxy" && op.State == fleet.Waiting })
		delay(time.Minute)
		if op = l.Wait(t, op.ID, time.Hour); !strings.Contains(op.Question.Text, "unreachable now: worker-1") {
			t.Fatalf("it is %s at %q: %s", op.State, op.Step, op.Error)
		}
		if err := l.Ops.Approve(t.Context(), "test", op.ID, "skip"); err != nil {
			t.Fatal(err)
		}
		if op = l.Wait(t, op.ID, time.Hour); op.State != fleet.Succeeded || op.Outcome != "1 of 2 done, 1 skipped" {
			t.Fatalf("it is %s with outcome %q: %s", op.State, op.Outcome, op.Error)
		}

		delay(0)
		if err := l.Reconciler.CompareConfigs(t.Context()); err != nil {
			t.Fatal(err)
		}
		causes, err := manage.LoadCauses(t.Context(), l.Store, op.ClusterID)
		if err != nil || len(causes) != 1 || !strings.Contains(causes[0].Meaning, "worker-1 runs kubelet v1.36.3") {
			t.Errorf("causes: %+v, %v", causes, err)
		}

		// The remedy needs no reboot, and its steps say so.
		var ran []string
		for _, step := range l.WaitSuccess(t, l.Start(t, verb.Apply, "worker-1", `{"yes": true}`).ID).Steps[1:] {
			if step.State != fleet.Succeeded || !step.WasSkipped() {
				ran = append(ran, step.Name)
			}
		}
		if got := strings.Join(ran, ", "); got != "compare the configs, give it the config, wait for its services" {
			t.Errorf("steps that are not shown as skipped: %s", got)
		}
	})
}
