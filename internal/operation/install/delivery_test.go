package install_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

func TestPlanAndDryRunShowTheDeliveryOfEachServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"control-plane-1"})
		for url, want := range map[string]fleet.Delivery{l.Ops.URL: fleet.Pull, "": fleet.Push} {
			l.Ops.URL = url
			plan, err := l.InstallOps.PlanInstalls(t.Context(), []string{"control-plane-1"}, install.Options{})
			if err != nil || plan.Servers[0].Delivery != want || len(plan.Servers[0].Problems) > 0 || plan.DeliveryNote() != want.Note() {
				t.Errorf("HOST %q: plan %+v, %v", url, plan.Servers, err)
			}
			dry, err := l.InstallOps.DryRunInstall(t.Context(), "control-plane-1", install.Options{})
			if hasCode := len(dry.Meta) > 0; err != nil || dry.Delivery != want || len(dry.Problems) > 0 || hasCode != (want == fleet.Pull) {
				t.Errorf("HOST %q: dry run by %s with META %v, problems %v, %v", url, dry.Delivery, dry.Meta, dry.Problems, err)
			}
		}
	})
}

// Neither a timeout nor the loss of HOST turns a pull into a push. Only a person does, by the command in the hint.
func TestAPullNeverBecomesAPushByItself(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"control-plane-1"})
		l.ConfigServer.Close()
		l.StartEngine(t, workflow.Options{})
		op := l.StartInstall(t, "control-plane-1")
		l.WantFailure(t, op.ID, "did not respond after 3 restarts", "talos-manager server install control-plane-1 --delivery push")

		synctest.Wait()
		l.Ops.URL = ""
		l.Retry(t, op.ID)
		l.WantFailure(t, op.ID, "HOST is not set", "talos-manager server install control-plane-1")
		l.WaitSuccess(t, l.StartPushInstall(t, "control-plane-1").ID)
	})
}

// The manager gets a HOST after a replacement has begun. Its install still pushes, as the person was told.
func TestAReplacementKeepsItsDelivery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.Sim.AddCloud(operationtest.CloudToken, "spare-1")
		l.CreateCluster(t, nil, []string{"control-plane-1", "worker-1"})
		l.BootNodes(t, "control-plane-1", "worker-1")
		url := l.Ops.URL
		l.Ops.URL = ""
		l.StartEngineWithHook(t, verb.Replace, "assign the new server", func(fleet.Operation) { l.Ops.URL = url })
		op := l.Start(t, verb.Replace, "worker-1", `{"with": "spare-1"}`)
		op = l.WaitUntil(t, op.ID, time.Hour, func(op fleet.Operation) bool { return op.State == fleet.Asking || workflowtest.IsFinal(op) })
		if !strings.Contains(op.Question.Text, fleet.Push.Note()) {
			t.Errorf("it is %s, and asks %q", op.State, op.Question.Text)
		}
		if err := l.Ops.Approve(t.Context(), "test", op.ID, "worker-1"); err != nil {
			t.Fatal(err)
		}
		l.WaitReplaced(t, op, "worker-1")
		l.WantLog(t, l.Children(t, op.ID)[0], fleet.Push.Note())
	})
}
