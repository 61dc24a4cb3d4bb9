package store_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestOldEventsAndOperationsArePruned(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		// made creates a complete operation that began some hours after noon.
		made := func(server, parent string, hours int, state fleet.OperationState) fleet.Operation {
			t.Helper()
			op := newOperation(server, "", "x")
			op.ParentID, op.CreatedAt = parent, noon.Add(time.Duration(hours)*time.Hour)
			op = mustCreate(t, s, op)
			if state != fleet.Pending {
				mustWrite(t, s, mustClaim(t, s, op.ID, "r", noon), workflow.Change{
					State: state, Finished: ptr(op.CreatedAt), Release: true, Log: []fleet.LogLine{{Text: "x"}}, Steps: []fleet.OperationStep{{Name: "x"}}, Values: map[string][]byte{"x": []byte("1")},
				})
			}
			return op
		}
		whole := made("", "", 0, fleet.Pending)
		all := map[string]fleet.Operation{"part of one that runs": made("s1", whole.ID, 0, fleet.Succeeded)}
		for i := range 1200 { // more than one batch
			all[fmt.Sprint("old ", i)] = made("s1", "", 1, fleet.Succeeded)
		}
		all["young"] = made("s1", "", 5, fleet.Failed)
		all["the last on its server"] = made("s2", "", 1, fleet.Failed)
		all["still running"] = made("s3", "", 1, fleet.Pending)
		for i := range 10 {
			must(s.AddEvent(ctx, fleet.Event{Verb: "x", At: noon.Add(time.Duration(i) * time.Hour)}))(t)
		}

		events, operations, err := s.Prune(ctx, noon.Add(4*time.Hour), 5)
		if err != nil || events != 5 || operations != 1200 {
			t.Errorf("%d events and %d operations are gone, %v", events, operations, err)
		}
		for name, op := range all {
			_, err := s.Operation(ctx, op.ID)
			if gone := fleet.KindOf(err) == fleet.NotFound; gone != (name[:3] == "old") {
				t.Fatalf("%s: %v", name, err)
			}
		}
		if events, operations, err = s.Prune(ctx, noon.Add(4*time.Hour), 5); events+operations != 0 || err != nil {
			t.Errorf("once more: %d, %d, %v", events, operations, err)
		}
	})
}
