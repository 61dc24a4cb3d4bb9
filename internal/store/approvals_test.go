package store_test

import (
	"context"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestAnApprovalIsWrittenWithItsEventAndKeepsTheRequester(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		by := func(id string) context.Context {
			return rights.WithCaller(t.Context(), &rights.Caller{PersonID: id, Rights: rights.All()})
		}
		c := must(s.CreateCluster(t.Context(), fleet.Cluster{Name: "prod", Secrets: []byte("x")}))(t)
		op := fleet.Operation{ID: fleet.NewID(), Kind: "cluster.request", ClusterID: c.ID}
		if err := s.CreateOperation(by("anna"), op, []byte("{}")); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			change    workflow.Change
			requester string
		}{
			{workflow.Change{State: fleet.Asking}, "anna"},
			{workflow.Change{State: fleet.Pending, Events: []fleet.Event{{Verb: store.AloneVerb, Subject: "operation", TargetID: op.ID}}}, "anna"},
			{workflow.Change{State: fleet.Cancelled}, "anna"},
			{workflow.Change{State: fleet.Pending, Answer: new("")}, "ben"}, // a retry
			{workflow.Change{State: fleet.Succeeded}, "ben"},
		} {
			err := s.UpdateAndFence(by("ben"), op.ID, func(fleet.Operation) (workflow.Change, error) { return step.change, nil })
			if got := must(s.OperationPersonID(t.Context(), op.ID))(t); err != nil || got != step.requester {
				t.Errorf("after %+v the requester is %s, %v", step.change, got, err)
			}
		}

		if err := s.Edit(t.Context(), "test", nil, func(e *store.Edit) error { return e.RequireApproval(t.Context(), c.ID, true) }); err != nil {
			t.Fatal(err)
		}
		for clusterID, want := range map[string]int{c.ID: 1, "another": 0} {
			ctx := rights.WithScope(t.Context(), rights.Scope{Limited: true, ClusterIDs: []string{clusterID}})
			if events := must(s.AloneEvents(ctx, time.Now().Add(-time.Hour)))(t); len(events) != want {
				t.Errorf("cluster %s sees %v", clusterID, events)
			}
			if !must(s.RequiresApproval(ctx, c.ID))(t) {
				t.Errorf("the scope of cluster %s hides the requirement", clusterID)
			}
		}
		if err := s.RemoveCluster(t.Context(), c.ID); err != nil {
			t.Errorf("the requirement keeps its cluster: %v", err)
		}
	})
}
