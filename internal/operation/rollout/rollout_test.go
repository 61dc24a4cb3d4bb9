// Thousands of post-quantum handshakes would cost time and test nothing of ours.
//
//go:debug tlsmlkem=0

package rollout_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

func TestUsersControlARollOut(t *testing.T) {
	t.Parallel()
	for why, happens := range map[string]func(t *testing.T, l *operationtest.SmallLab){
		"it goes from workers to control planes, and the leader of etcd is last": func(t *testing.T, l *operationtest.SmallLab) {
			l.Mu.Lock()
			l.Leader = l.Node("control-plane-1").MemberID
			l.Mu.Unlock()
			if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
				t.Fatal(err)
			}
			f, err := l.Ops.DryRun(t.Context(), verb.RebootCluster.Kind, "prod", nil)
			if steps := f.Plan.Steps; len(steps) != 5 || steps[4].Name != "control-plane-1" {
				t.Errorf("the prompt does not list the leader last: %q", f.Question.Text)
			}
			if want := "Reboot 5 nodes of prod? "; err != nil || f.Problem != nil || !strings.HasPrefix(f.Question.Text, want) || !slices.Equal(f.Question.Answers, []string{"prod"}) {
				t.Errorf("it asks %q, %v, %v", f.Question.Text, f.Problem, err)
			}
			f, err = l.Ops.DryRun(t.Context(), verb.RebootCluster.Kind, "prod", []byte(`{"waiting": true}`))
			if err != nil || f.Question.Text != "" || f.Question.Title != "The nodes of prod need no reboot." {
				t.Errorf("where nothing waits, it asks %+v, %v", f.Question, err)
			}
			op := l.WaitSuccess(t, l.RunToStep(t, verb.RebootCluster.Kind, "prod", `{"yes": true}`, "reboot one after the other").ID)
			children := l.Children(t, op.ID)
			var order []string
			for i, c := range children {
				order = append(order, serverName(t, l.Lab, c.ServerID))
				if i > 0 && c.CreatedAt.Before(children[i-1].FinishedAt) {
					t.Errorf("%s begins before %s is back", order[i], order[i-1])
				}
			}
			if got, want := strings.Join(order, " "), "worker-1 worker-2 control-plane-2 control-plane-3 control-plane-1"; got != want {
				t.Errorf("they go in the order %s", got)
			}
			f, err = l.Ops.DryRun(t.Context(), verb.RebootCluster.Kind, "prod", []byte(`{"nodes": "role=worker"}`))
			if err != nil || !strings.Contains(f.Question.Text, "Reboot 2 nodes of prod?") || !strings.Contains(f.Question.Text, "Earlier runs took") {
				t.Errorf("it asks %q, %v", f.Question.Text, err)
			}
		},
		"it is paused, and goes on without a node": func(t *testing.T, l *operationtest.SmallLab) {
			op := l.RunToStep(t, verb.RebootCluster.Kind, "prod", `{"yes": true, "nodes": "role=worker"}`, "reboot one after the other")
			if err := rollout.New(l.Ops).Pause(t.Context(), "anna", op.ID); err != nil {
				t.Fatal(err)
			}
			l.WaitUntil(t, op.ID, time.Minute, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "anna has paused it") })
			if got := l.RolloutSummary(t, op.ID); got != "worker-1 done, worker-2" {
				t.Errorf("while it is paused: %s", got)
			}
			l.WaitSuccess(t, l.RunToStep(t, verb.Reboot.Kind, "control-plane-1", `{"yes": true}`, "").ID) // a paused roll-out blocks no other operation
			operationtest.WantError(t, "a node that is done", rollout.New(l.Ops).LeaveOut(t.Context(), "anna", op.ID, "worker-1", ""), "worker-1 is already done", "")
			if err := rollout.New(l.Ops).LeaveOut(t.Context(), "anna", op.ID, "worker-2", "an import runs"); err != nil {
				t.Fatal(err)
			}
			if err := rollout.New(l.Ops).Resume(t.Context(), "anna", op.ID); err != nil {
				t.Fatal(err)
			}
			l.WantLog(t, l.WaitSuccess(t, op.ID), "skipped worker-2: requested by anna: an import runs")
			operationtest.WantError(t, "what is over", rollout.New(l.Ops).Pause(t.Context(), "anna", op.ID), "has already finished", "")
		},
		"it stops after the node that is away, and is taken up again": func(t *testing.T, l *operationtest.SmallLab) {
			op := l.RunToStep(t, verb.RebootCluster.Kind, "prod", `{"yes": true, "nodes": "worker-1,worker-2"}`, "reboot one after the other")
			if err := rollout.New(l.Ops).Stop(t.Context(), "anna", op.ID); err != nil {
				t.Fatal(err)
			}
			l.WaitUntil(t, op.ID, time.Minute, workflowtest.InState(fleet.Cancelled))
			if got := l.RolloutSummary(t, op.ID); got != "worker-1 done, worker-2" {
				t.Errorf("it was stopped at %s", got)
			}
			if err := l.Ops.Retry(t.Context(), "test", op.ID); err != nil {
				t.Fatal(err)
			}
			l.WaitSuccess(t, op.ID)
			if got := len(l.Children(t, op.ID)); got != 2 {
				t.Errorf("%d reboots for 2 nodes", got)
			}
		},
		"a node fails, and nobody else goes before a person has said how to continue": func(t *testing.T, l *operationtest.SmallLab) {
			l.Node("worker-1").Machine.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
			op := l.RunToStep(t, verb.RebootCluster.Kind, "prod", `{"yes": true, "nodes": "role=worker"}`, "reboot one after the other")
			asks := l.Wait(t, op.ID, time.Hour)
			if asks.State != fleet.Asking || !strings.Contains(asks.Question.Text, "Its reboot failed") || !strings.Contains(asks.Question.Text, "Not started: worker-2.") {
				t.Fatalf("it is %s and asks %q", asks.State, asks.Question.Text)
			}
			l.Node("worker-1").Machine.SetFaults(func(f *world.Faults) { f.TalosBootHangs = false })
			l.Node("worker-1").Machine.CutPower()
			l.Node("worker-1").Machine.PowerOn()
			if err := l.Ops.Approve(t.Context(), "test", op.ID, "retry"); err != nil {
				t.Fatal(err)
			}
			l.WaitSuccess(t, op.ID)
			if got := l.RolloutSummary(t, op.ID); got != "worker-1 done, worker-2 done" {
				t.Errorf("in the end: %s", got)
			}
		},
		"who takes several at once lets a node go first that is at work": func(t *testing.T, l *operationtest.SmallLab) {
			reboot := l.Wait(t, l.RunToStep(t, verb.Reboot.Kind, "worker-1", "", "").ID, time.Hour)
			op := l.RunToStep(t, verb.RebootCluster.Kind, "prod", `{"yes": true, "nodes": "role=worker", "atOnce": "2"}`, "reboot one after the other")
			l.WaitUntil(t, op.ID, time.Minute, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "another operation on worker-1") })
			if err := l.Ops.Approve(t.Context(), "test", reboot.ID, "worker-1"); err != nil {
				t.Fatal(err)
			}
			l.WaitSuccess(t, reboot.ID)
			l.WaitSuccess(t, op.ID)
		},
		"a node that was lost has its hour once, however often the gates say yes": func(t *testing.T, l *operationtest.SmallLab) {
			l.Ops.Pace = 15 // gates are checked again after a minute, at any pace
			if _, err := l.Manager.SetGate(t.Context(), "test", "prod", fleet.Gate{Name: "etcd"}); err != nil {
				t.Fatal(err)
			}
			l.Node("worker-1").Machine.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
			reboot := l.Wait(t, l.RunToStep(t, verb.Reboot.Kind, "worker-1", "", "").ID, time.Hour)
			op := l.RunToStep(t, verb.RebootCluster.Kind, "prod", `{"yes": true, "nodes": "role=worker", "atOnce": "2"}`, "reboot one after the other")
			l.WaitUntil(t, op.ID, time.Minute, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "another operation on worker-1") })
			if err := l.Ops.Approve(t.Context(), "test", reboot.ID, "worker-1"); err != nil {
				t.Fatal(err)
			}
			l.WaitUntil(t, op.ID, time.Hour, func(op fleet.Operation) bool {
				return strings.Contains(op.WaitingFor, "To continue without it, cancel this")
			})
			l.WantFailure(t, op.ID, "timed out after 4 min waiting for node worker-1 to be Ready", "operation retry")
		},
		"workers go together, control planes do not": func(t *testing.T, l *operationtest.SmallLab) {
			op := l.WaitSuccess(t, l.RunToStep(t, verb.RebootCluster.Kind, "prod", `{"yes": true, "pods": "leave", "atOnce": "50%"}`, "reboot one after the other").ID)
			all := l.Children(t, op.ID)
			if !all[1].CreatedAt.Before(all[0].FinishedAt) {
				t.Error("the workers go one after the other")
			}
			for i := range all[2:] {
				if all[i+2].CreatedAt.Before(all[i+1].FinishedAt) {
					t.Errorf("a control plane goes before %s is back", serverName(t, l.Lab, all[i+1].ServerID))
				}
			}
		},
	} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.NewSmall(t, 0)
				for _, p := range l.Pods {
					p.Blocked = false
				}
				l.StartEngine(t, workflow.Options{})
				happens(t, l)
				l.CheckFinalState(t)
			})
		})
	}
}

func TestARollOutRejectsAnInvalidSelection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmall(t, 0)
		for options, words := range map[string][2]string{
			`{"nodes": "worker-9"}`:      {"has no node worker-9", "cluster show prod"},
			`{"nodes": "role=boss"}`:     {`unknown role "boss"`, "role=worker"},
			`{"nodes": "location=mars"}`: {"no node of cluster prod matches location=mars", "cluster show prod"},
			`{"atOnce": "0"}`:            {`"0" is not a valid value`, "20%"},
		} {
			_, err := l.Ops.Start(t.Context(), "test", verb.RebootCluster.Kind, "prod", []byte(options))
			if err == nil || !strings.Contains(err.Error(), words[0]) || !strings.Contains(fleet.HintOf(err), words[1]) {
				t.Errorf("%s: %v; %s", options, err, fleet.HintOf(err))
			}
		}
	})
}

func serverName(t *testing.T, l *operationtest.Lab, server string) string {
	t.Helper()
	s, err := l.Store.Server(t.Context(), server)
	if err != nil {
		t.Fatal(err)
	}
	return s.Name
}
