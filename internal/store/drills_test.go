package store_test

import (
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestTheLastDrillsOfEachClusterStay(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		prod, test := mustCluster(t, s, "prod"), mustCluster(t, s, "test")
		note := func(c fleet.Cluster, times int) {
			for i := range times {
				must(0, s.AddDrill(t.Context(), fleet.Drill{ID: fleet.NewID(), ClusterID: c.ID, At: noon.Add(time.Duration(i) * time.Hour)}))(t)
			}
		}
		note(test, 1)
		note(prod, 103)
		for c, want := range map[string]int{prod.ID: 100, test.ID: 1} {
			all := must(s.Drills(t.Context(), c))(t)
			if len(all) != want {
				t.Errorf("%d drills, want %d", len(all), want)
			}
		}
	})
}
