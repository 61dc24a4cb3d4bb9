package store_test

import (
	"context"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestPodsAreKnownOnlyWhileCurrentAndInTheirCluster(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		prod, test := mustCluster(t, s, "prod"), mustCluster(t, s, "test")
		account := must(s.CreateAccount(ctx, fleet.Account{Name: "r", Provider: fleet.HetznerRobot, User: "u", Password: "p"}))(t)
		must(s.SyncServers(ctx, account.ID, []fleet.Server{{Provider: fleet.HetznerRobot, ProviderID: "1", Name: "w"}}, nil, noon))(t)
		id := must(s.Server(ctx, "w"))(t).ID
		must(s.Assign(ctx, id, fleet.Assignment{ClusterID: prod.ID, Role: fleet.Worker}))(t)

		later, changes := time.Now().Add(time.Hour), s.ChangeCount()
		save := func(pods int, expiry time.Time) {
			l := fleet.PodList{ClusterID: prod.ID, ListedAt: noon, ExpiresAt: expiry}
			if pods > 0 {
				l.Nodes = map[string]fleet.NodePods{id: {Pods: make([]fleet.Pod, pods), Requests: fleet.NodeRequests{Pods: pods}}}
			}
			must(0, s.SavePodList(ctx, l))(t)
		}
		want := func(ctx context.Context, when string, pods int) {
			n, requests := must(s.NodePods(ctx, id))(t), must(s.NodeRequests(ctx, prod.ID))(t)
			if len(n.Pods) != pods || requests[id].Pods != pods || n.ListedAt.IsZero() != (pods == 0) {
				t.Errorf("%s: got %+v and %+v, want %d pods", when, n, requests, pods)
			}
		}
		save(1, time.Unix(1, 0))
		want(ctx, "expired", 0)
		save(1, later)
		want(ctx, "unchanged", 1)
		save(2, later)
		want(rights.WithScope(ctx, rights.Scope{Limited: true, ClusterIDs: []string{prod.ID}}), "changed", 2)
		want(rights.WithScope(ctx, rights.Scope{Limited: true, ClusterIDs: []string{test.ID}}), "in another scope", 0)
		save(0, later)
		want(ctx, "removed", 0)
		if s.ChangeCount() != changes {
			t.Error("a pod list has invalidated the caches")
		}

		save(1, later)
		must(s.Assign(ctx, id, fleet.Assignment{ClusterID: test.ID, Role: fleet.Worker}))(t)
		if n := must(s.NodePods(ctx, id))(t); len(n.Pods) > 0 {
			t.Error("the server shows the pods of its former cluster")
		}
	})
}
