package store_test

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestPrecautionsHaveTheLatestRecords(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		prod, test := mustCluster(t, s, "prod"), mustCluster(t, s, "test")
		account := must(s.CreateAccount(ctx, fleet.Account{Name: "robot", Provider: fleet.HetznerRobot, User: "user", Password: "password"}))(t)
		must(s.SyncServers(ctx, account.ID, []fleet.Server{{Provider: fleet.HetznerRobot, ProviderID: "1", Name: "cp-1", Location: "FSN1-DC8"}}, nil, noon))(t)
		plane := must(s.Server(ctx, "cp-1"))(t)
		must(s.Assign(ctx, plane.ID, fleet.Assignment{ClusterID: prod.ID, Role: fleet.ControlPlane}))(t)
		must(0, s.SetState(ctx, plane.ID, fleet.Known, fleet.Ready))(t)
		must(0, s.SetBackupPlan(ctx, fleet.BackupPlan{ClusterID: prod.ID, Destination: "/backups"}))(t)
		for i, result := range []fleet.DrillResult{fleet.DrillPassed, fleet.DrillPassed, fleet.DrillFailed} {
			at := noon.Add(time.Duration(i) * time.Hour)
			must(0, s.AddBackup(ctx, fleet.Backup{ID: fleet.NewID(), ClusterID: prod.ID, At: at}))(t)
			must(0, s.AddDrill(ctx, fleet.Drill{ID: fleet.NewID(), ClusterID: prod.ID, At: at, Result: result, Reason: `"result":"passed"`}))(t)
		}
		for range 2 {
			must(0, s.DismissPrecaution(ctx, "", fleet.PrecautionAlertChannel))(t)
			must(0, s.DismissPrecaution(ctx, test.ID, fleet.PrecautionBackup))(t)
		}

		all := must(s.Precautions(ctx))(t)
		p := all[prod.ID]
		if len(all) != 1 || p.Plan.Destination != "/backups" || !p.LastBackup.At.Equal(noon.Add(2*time.Hour)) || !p.TestPassedAt.Equal(noon.Add(time.Hour)) ||
			p.ControlPlanes[0].Location != "FSN1-DC8" || p.HasAlertChannel || !slices.Equal(p.Dismissed, []fleet.Precaution{fleet.PrecautionAlertChannel}) {
			t.Errorf("%d clusters, and prod has %+v", len(all), p)
		}
	})
}

func TestConcurrentUpdatesOfABackupPlanAreNotLost(t *testing.T) {
	tier.Race(t)
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		c := mustCluster(t, s, "prod")
		var writers sync.WaitGroup
		for range 4 {
			writers.Go(func() {
				_, err := s.UpdateBackupPlan(t.Context(), c.ID, func(p fleet.BackupPlan) (fleet.BackupPlan, error) {
					p.Keep++
					return p, nil
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
		if p := must(s.BackupPlan(t.Context(), c.ID))(t); p.Keep != 4 {
			t.Errorf("%d of 4 updates were kept", p.Keep)
		}
	})
}

func TestAClusterHasOneRestoreRunAtATime(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		c := mustCluster(t, s, "prod")
		start := func(at time.Time) error {
			return s.StartRestoreRun(t.Context(), fleet.RestoreRun{ClusterID: c.ID, StartedAt: at, AliveUntil: at.Add(time.Minute)})
		}
		must(0, start(noon))(t)
		if err := start(noon.Add(time.Second)); fleet.KindOf(err) != fleet.Conflict {
			t.Errorf("a second run starts: %v", err)
		}
		must(0, start(noon.Add(time.Hour)))(t) // the first run's manager is gone
		if run := must(s.RestoreRun(t.Context(), c.ID))(t); !run.IsRunning(noon.Add(time.Hour)) || !run.WasInterrupted(noon.Add(2*time.Hour)) {
			t.Errorf("the run is %+v", run)
		}
	})
}
