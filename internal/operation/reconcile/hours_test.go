package reconcile_test

import (
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/operation/reconcile"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestHoursSummarizeOutagesChangesAndUpgrades(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		now := time.Now().UTC().Truncate(time.Hour).Add(-5*time.Hour + 30*time.Minute)
		r := &reconcile.Reconciler{Store: s, Now: func() time.Time { return now }}
		c, err := s.CreateCluster(ctx, fleet.Cluster{Name: "prod", Endpoint: "https://198.51.100.7:6443", TalosVersion: "v1.14.1", KubernetesVersion: "v1.37.0", Secrets: []byte("cluster: {}")})
		must(t, err)
		began := now.Add(-48 * time.Minute)
		must(t, s.UpdateFaults(ctx, c.ID, []fleet.Fault{
			{Check: fleet.FaultAPI, Urgent: true, Since: began},
			{Check: fleet.FaultTalos, ServerID: "cp-2", Node: "cp-2", Urgent: true, Since: began.Add(-2 * time.Minute)},
			{Check: fleet.FaultEtcd, Urgent: true, Stage: fleet.StageSeen, Since: began.Add(-time.Hour)},
			{Check: fleet.FaultBackup, Since: began.Add(-10 * time.Hour)},
		}, nil, nil))
		for _, verb := range []string{"cluster.update", "cluster.patches.save", "cluster.talosconfig", "cluster.patches.secrets"} {
			_, err := s.AddEvent(ctx, fleet.Event{At: now, Actor: "admin", Verb: verb, Subject: "cluster", TargetID: c.ID})
			must(t, err)
		}
		op := fleet.Operation{ID: fleet.NewID(), Kind: "cluster.upgrade", ClusterID: c.ID, Actor: "talos-manager", State: fleet.Pending, CreatedAt: now}
		must(t, s.CreateOperation(ctx, op, []byte("{}")))
		claim, err := s.ClaimOperation(ctx, op.ID, "test", time.Now().Add(time.Hour), time.Minute)
		must(t, err)
		must(t, s.WriteOperation(ctx, op.ID, claim.Revision, workflow.Change{State: fleet.Succeeded, Finished: &now}))

		for range 2 { // a second round must not count twice
			must(t, r.RecordHours(ctx))
		}
		hours, err := s.Hours(ctx, time.Time{}, c.ID)
		must(t, err)
		if len(hours) != 2 || hours[1].Changes != 2 || hours[1].Upgrade != "Talos v1.14.1" {
			t.Errorf("the cluster's hours: %+v", hours)
		}
		assertOutages(t, hours, condition.Outage{From: began.Add(-2 * time.Minute), Until: began}, condition.Outage{From: began, Until: now, Down: true})
		hours, err = s.Hours(ctx, time.Time{}, "cp-2")
		must(t, err)
		assertOutages(t, hours, condition.Outage{From: began.Add(-2 * time.Minute), Until: now, Down: true})

		stopped := now.Truncate(time.Hour)
		now = now.Add(3 * time.Hour)
		must(t, r.RecordHours(ctx))
		if observed, err := s.Hours(ctx, stopped, ""); err != nil || len(observed) != 2 {
			t.Errorf("the hours in which no manager ran count as observed: %+v, %v", observed, err)
		}
	})
}

func assertOutages(t *testing.T, hours []fleet.Hour, want ...condition.Outage) {
	t.Helper()
	got := condition.Outages(hours)
	if !slices.EqualFunc(got, want, func(a, b condition.Outage) bool {
		return a.From.Equal(b.From) && a.Until.Equal(b.Until) && a.Down == b.Down
	}) {
		t.Errorf("outages are %v, want %v", got, want)
	}
}
