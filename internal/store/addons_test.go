package store_test

import (
	"errors"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestAddonsFollowTheirCluster(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		c := must(s.CreateCluster(ctx, fleet.Cluster{Name: "prod"}))(t)
		must(0, s.MarkBootstrapped(ctx, c.ID, noon))(t)
		a := fleet.Addon{ClusterID: c.ID, Name: "web", State: fleet.AddonPending, Objects: []fleet.ObjectRef{{Name: "web"}}}
		outdated := a
		must(0, s.UpdateAddon(ctx, &a))(t)
		must(0, s.UpdateAddon(ctx, &a))(t)
		must(0, s.UpdateAddon(ctx, &fleet.Addon{ClusterID: c.ID, Name: "old", State: fleet.AddonDetached}))(t)
		if err := s.UpdateAddon(ctx, &outdated); !errors.Is(err, store.ErrStale) {
			t.Errorf("saving an outdated record: %v", err)
		}

		dueBefore := must(s.ClustersWithDueAddons(ctx))(t)
		_, _, err := s.AdvanceRevision(ctx, mustAccount(t, s, "cloud").ID, "", 7)
		if due := must(s.ClustersWithDueAddons(ctx))(t); err != nil || len(dueBefore) != 1 || len(due) != 0 {
			t.Errorf("due: %v, and %v in a stale database: %v", dueBefore, due, err)
		}

		must(0, s.ResetCluster(ctx, must(s.Cluster(ctx, c.ID))(t)))(t)
		if all := must(s.AllAddons(ctx, c.ID))(t); len(all) != 1 || !all[0].IsDue() || len(all[0].Objects) > 0 {
			t.Errorf("after a destroy: %+v", all)
		}
	})
}
