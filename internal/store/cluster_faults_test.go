package store_test

import (
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// Two replicas that see the same fault record it once. If it returns later, it is a new fault.
func TestAFaultIsRecordedOnce(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		c := must(s.CreateCluster(t.Context(), fleet.Cluster{Name: "prod", Endpoint: "https://192.0.2.1:6443"}))(t)
		begun := time.Now().Add(-time.Hour)
		full := fleet.Fault{Node: "worker-1", Check: "disk /var", Reason: "/var is 91 % full", Since: begun, Hint: fleet.Advicef("see: %s", fleet.Command("server show", "worker-1"))}
		note := func(begun []fleet.Fault, over ...string) []fleet.Fault {
			t.Helper()
			if err := s.UpdateFaults(t.Context(), c.ID, begun, nil, over); err != nil {
				t.Fatal(err)
			}
			return must(s.Faults(t.Context(), c.ID, time.Now().Add(-time.Minute)))(t)
		}
		note([]fleet.Fault{full})
		all := note([]fleet.Fault{full})
		if len(all) != 1 || !all[0].Until.IsZero() || len(all[0].Hint.Remedies) != 1 || !all[0].SameAs(fleet.Fault{ClusterID: c.ID, Node: "worker-1", Check: "disk /var"}) {
			t.Fatalf("noted are %+v", all)
		}
		if all = note(nil, all[0].ID); len(all) != 1 || all[0].Until.IsZero() {
			t.Errorf("over: %+v", all)
		}
		if all = note([]fleet.Fault{full}); len(all) != 2 || !all[0].Until.IsZero() {
			t.Errorf("it comes back: %+v", all)
		}
		if now := must(s.Faults(t.Context(), c.ID, time.Time{}))(t); len(now) != 1 {
			t.Errorf("there now are %+v", now)
		}
	})
}
