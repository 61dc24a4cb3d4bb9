package policy_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/operation/policy"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// setPolicy sets the manager's clock and the cluster's policy. Policies run only when the test calls runPolicy.
func setPolicy(t *testing.T, l *operationtest.Lab, at string, p fleet.Policy) {
	t.Helper()
	setClock(t, l, at)
	if _, err := l.Manager.SetPolicy(t.Context(), "test", "prod", manage.PolicySettings(p)); err != nil {
		t.Fatal(err)
	}
}

func setClock(t *testing.T, l *operationtest.Lab, at string) {
	t.Helper()
	to, err := time.Parse(time.RFC3339, at)
	if err != nil {
		t.Fatal(err)
	}
	l.ClockOffset.Store(int64(time.Until(to)))
}

// nextPolicyAction returns the policy's description of its next action.
func nextPolicyAction(t *testing.T, l *operationtest.Lab) string {
	t.Helper()
	c, err := l.Store.Cluster(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	p, err := l.Store.Policy(t.Context(), c.ID)
	if err != nil {
		t.Fatal(err)
	}
	next, err := policy.LoadStatus(t.Context(), l.Ops, c, p)
	if err != nil {
		t.Fatal(err)
	}
	return next.Summary
}

// runPolicy runs the policy on two replicas at once and returns the cluster's roll-outs, newest first.
func runPolicy(t *testing.T, l *operationtest.Lab) (all []fleet.Operation) {
	t.Helper()
	done := make(chan error, 2)
	for range 2 { // replicas
		go func() { done <- l.Reconciler.StartDueUpgrades(context.WithoutCancel(t.Context())) }()
	}
	for range 2 {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	c, err := l.Store.Cluster(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	ops, err := l.Store.Operations(t.Context(), store.OperationFilter{ClusterID: c.ID, Kind: verb.UpgradeCluster.Kind})
	if err != nil {
		t.Fatal(err)
	}
	return ops
}

func TestAPolicyUpgradesInItsWindows(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.13.9", "v1.34.1", "control-plane-1", "control-plane-2", "control-plane-3", "worker-1")
		setPolicy(t, l, "1999-12-27T07:00:00Z", fleet.Policy{Channel: fleet.MinorChannel, Windows: []string{"Sat 02:00-06:00"}, TimeZone: "Europe/Berlin", Nodes: 1, Canary: "worker-1", Soak: 24 * time.Hour})
		if got := nextPolicyAction(t, l); !strings.HasPrefix(got, "Saturday, 1 January, 02:00 (Europe/Berlin): Talos v1.13.9 is upgraded to v1.14.1 on worker-1.") || !strings.HasSuffix(got, "The others follow after 1 d.") {
			t.Errorf("on Monday, it says %q", got)
		}
		if all := runPolicy(t, l); len(all) > 0 {
			t.Fatalf("it begins on Monday: %+v", all)
		}

		setClock(t, l, "2000-01-01T01:10:00Z")
		all := runPolicy(t, l)
		if len(all) != 1 || all[0].Actor != fleet.PolicyActor {
			t.Fatalf("on Saturday, two replicas have begun with %d roll-outs", len(all))
		}
		l.WaitSuccess(t, all[0].ID)
		if got := l.RolloutSummary(t, all[0].ID); got != "worker-1 done" {
			t.Errorf("first went %s", got)
		}
		if got := nextPolicyAction(t, l); !strings.HasPrefix(got, "Saturday, 8 January, 02:00") {
			t.Errorf("then it says %q", got)
		}

		setClock(t, l, "2000-01-08T01:10:00Z")
		if all = runPolicy(t, l); len(all) != 2 {
			t.Fatalf("%d roll-outs after a week", len(all))
		}
		op := l.WaitUntil(t, all[0].ID, time.Hour, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "maintenance window") })
		if want := "the maintenance window on Saturday, 15 January, 02:00: this window has already covered 1 node"; op.WaitingFor != want {
			t.Errorf("it waits for %q", op.WaitingFor)
		}
		if got := l.RolloutSummary(t, op.ID); strings.Count(got, "done") != 1 || strings.Contains(got, "worker") {
			t.Errorf("in the second window: %s", got)
		}
		if got := nextPolicyAction(t, l); !strings.Contains(got, "in progress, waiting for the maintenance window") {
			t.Errorf("meanwhile it says %q", got)
		}
		if err := rollout.New(l.Ops).Resume(t.Context(), "anna", op.ID); err != nil { // the user does not want to wait
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
	})
}

func TestAPolicyStopsAfterAFailureAndReportsIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmall(t, 0)
		for _, p := range l.Pods {
			p.Blocked = false
		}
		l.InstallersSucceed = true
		l.StartEngine(t, workflow.Options{})
		l.AddWebsiteGate(t).Status.Store(502)
		setPolicy(t, l.Lab, "2000-01-01T01:10:00Z", fleet.Policy{Channel: fleet.MinorChannel, Windows: []string{"Sat 02:00-06:00"}, TimeZone: "Europe/Berlin"})
		all := runPolicy(t, l.Lab)
		if len(all) != 1 {
			t.Fatalf("%d roll-outs", len(all))
		}
		if op := l.Wait(t, all[0].ID, time.Hour); op.State != fleet.Asking {
			t.Fatalf("it is %s: %s", op.State, op.Error)
		}
		runPolicy(t, l.Lab)
		runPolicy(t, l.Lab)
		events, err := l.Store.Events(t.Context(), store.EventFilter{TargetID: l.Cluster.ID})
		if err != nil {
			t.Fatal(err)
		}
		said := 0
		for _, e := range events {
			if e.Verb == "policy.stop" && strings.Contains(e.Text, "Gate shop is failing. How do you want to continue?") {
				said++
			}
		}
		if said != 1 {
			t.Errorf("%d events say that it has stopped: %+v", said, events)
		}

		if err := l.Ops.Approve(t.Context(), "anna", all[0].ID, "stop"); err != nil {
			t.Fatal(err)
		}
		l.Wait(t, all[0].ID, time.Hour)
		p, err := l.Store.Policy(t.Context(), l.Cluster.ID)
		if err != nil || p.Progress.FullOperation != all[0].ID {
			t.Fatalf("the policy knows of %+v, %v", p.Progress, err)
		}
		p.Progress.FullOperation, p.Progress.LastAttempt = "", all[0].CreatedAt // as if the manager had crashed before saving this; the store has its own clock here
		if saved, err := l.Store.SavePolicy(t.Context(), p); err != nil || !saved {
			t.Fatal(saved, err)
		}
		setClock(t, l.Lab, "2000-01-01T01:40:00Z")
		if all := runPolicy(t, l.Lab); len(all) != 1 {
			t.Errorf("after anna said stop, there are %d roll-outs", len(all))
		}
	})
}

// A policy that needs approval asks before the window, so that users can answer by day. The roll-out still starts in the window.
func TestAPolicyAsksByDayAndBeginsAtNight(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmall(t, 0)
		for _, p := range l.Pods {
			p.Blocked = false
		}
		l.InstallersSucceed = true
		engine := l.StartEngine(t, workflow.Options{})
		setPolicy(t, l.Lab, "1999-12-27T07:00:00Z", fleet.Policy{Channel: fleet.PatchChannel, Windows: []string{"Sat 02:00-06:00"}, TimeZone: "Europe/Berlin", Approve: true})
		all := runPolicy(t, l.Lab)
		if len(all) != 1 {
			t.Fatalf("on Monday, %d roll-outs", len(all))
		}
		asks := l.Wait(t, all[0].ID, time.Minute)
		if asks.State != fleet.Asking || !strings.HasPrefix(nextPolicyAction(t, l.Lab), "Needs input: Upgrade 5 nodes of prod to Talos v1.14.1?") {
			t.Fatalf("it is %s, and the policy says %q", asks.State, nextPolicyAction(t, l.Lab))
		}
		if err := l.Ops.Approve(t.Context(), "anna", asks.ID, "prod"); err != nil {
			t.Fatal(err)
		}
		l.WaitUntil(t, asks.ID, time.Minute, func(op fleet.Operation) bool {
			return op.WaitingFor == "the maintenance window on Saturday, 1 January, 02:00"
		})
		if got := l.RolloutSummary(t, asks.ID); strings.Contains(got, "done") {
			t.Errorf("on Monday it begins with %s", got)
		}
		setClock(t, l.Lab, "2000-01-01T01:10:00Z")
		if err := engine.Wake(t.Context(), asks.ID); err != nil {
			t.Fatal(err)
		}
		l.WaitUntil(t, asks.ID, time.Minute, func(op fleet.Operation) bool { return op.WaitingFor == "worker-1 to finish" })
	})
}

// A cluster waits until its canary cluster runs the version, and then for the soak time.
func TestAPolicyWaitsForItsCanaryCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmall(t, 0)
		l.StartEngine(t, workflow.Options{})
		stage, err := l.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "stage", Endpoint: "https://stage.example:6443", TalosVersion: "v1.14.0"})
		if err != nil {
			t.Fatal(err)
		}
		setPolicy(t, l.Lab, "2000-01-01T01:10:00Z", fleet.Policy{Channel: fleet.PatchChannel, Windows: []string{"Sat 02:00-06:00"}, TimeZone: "Europe/Berlin", CanaryCluster: "stage", Soak: 48 * time.Hour})
		if got := nextPolicyAction(t, l.Lab); got != "Waiting until cluster stage runs Talos v1.14.1." || len(runPolicy(t, l.Lab)) > 0 {
			t.Errorf("it says %q, and has begun %d roll-outs", got, len(runPolicy(t, l.Lab)))
		}
		if stage, err = l.Store.Cluster(t.Context(), stage.ID); err != nil {
			t.Fatal(err)
		}
		stage.TalosVersion = "v1.14.1"
		if err := l.Store.PatchCluster(t.Context(), fleet.Cluster{ID: stage.ID}, stage); err != nil {
			t.Fatal(err)
		}
		upgrade, now := fleet.Operation{ID: fleet.NewID(), Kind: verb.UpgradeCluster.Kind, ClusterID: stage.ID, State: fleet.Pending}, l.Ops.Now()
		if err := errors.Join(l.Store.CreateOperation(t.Context(), upgrade, []byte("{}")),
			l.Store.WriteOperation(t.Context(), upgrade.ID, 0, workflow.Change{State: fleet.Succeeded, Finished: &now})); err != nil {
			t.Fatal(err)
		}
		if got := nextPolicyAction(t, l.Lab); !strings.HasPrefix(got, "Saturday, 8 January, 02:00 (Europe/Berlin): Talos v1.14.0 is upgraded to v1.14.1 on all nodes.") {
			t.Errorf("then it says %q", got)
		}
	})
}
