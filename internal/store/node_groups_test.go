package store_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestOnlyExceptionalServersAreReadOneByOne(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		c := must(s.CreateCluster(ctx, fleet.Cluster{Name: "prod", Secrets: []byte("x")}))(t)
		var list []fleet.Server
		for _, name := range []string{"a", "b", "cordoned", "down", "rebooting", "free"} {
			list = append(list, fleet.Server{ProviderID: name, Name: name})
		}
		must(s.SyncServers(ctx, mustAccount(t, s, "a").ID, list, nil, noon))(t)
		ids := map[string]string{}
		for _, v := range list[:5] {
			ids[v.Name] = must(s.Server(ctx, v.Name))(t).ID
			must(s.Assign(ctx, ids[v.Name], fleet.Assignment{ClusterID: c.ID, Role: fleet.Worker}))(t)
			must(0, s.SetState(ctx, ids[v.Name], fleet.Known, fleet.Ready))(t)
		}
		must(0, s.SetState(ctx, ids["down"], fleet.Ready, fleet.Unhealthy))(t)
		must(0, s.UpdateFaults(ctx, c.ID, []fleet.Fault{{ServerID: ids["cordoned"], Check: fleet.FaultCordon, Since: noon}}, nil, nil))(t)
		reboot := fleet.Operation{ID: fleet.NewID(), Kind: "server.reboot", ServerID: ids["rebooting"], State: fleet.Pending, CreatedAt: noon}
		must(0, s.CreateOperation(ctx, reboot, []byte("{}")))(t)

		for smallCluster, want := range map[int][]string{
			4: {"a: 2 ready", "cordoned: 1 ready", "down: 1 unhealthy", "rebooting: 1 ready"},
			5: {"a: 1 ready", "b: 1 ready", "cordoned: 1 ready", "down: 1 unhealthy", "rebooting: 1 ready"},
		} {
			for scope, groups := range map[string][]store.NodeGroup{
				"all clusters": must(s.NodeGroups(ctx, "", smallCluster))(t),
				"one cluster":  must(s.NodeGroups(ctx, c.ID, smallCluster))(t),
			} {
				var got []string
				for _, g := range groups {
					got = append(got, fmt.Sprintf("%s: %d %s", g.Sample.Name, g.Count, g.Sample.State))
				}
				if slices.Sort(got); !slices.Equal(got, want) {
					t.Errorf("NodeGroups(%s, %d) = %q, want %q", scope, smallCluster, got, want)
				}
			}
		}

		// The cordoned and the rebooting node are Ready too, but they are exceptional and match only by ID.
		filter := store.ServerFilter{Condition: &store.ConditionFilter{ExceptionalIDs: []string{ids["rebooting"]}, Assigned: []fleet.State{fleet.Ready}}}
		if got, want := must(s.ServerIDs(ctx, filter))(t), []string{ids["a"], ids["b"], ids["rebooting"]}; !slices.Equal(got, want) {
			t.Errorf("the filter matches %q, want %q", got, want)
		}
		if n := len(must(s.ExceptionalServers(ctx))(t)); n != 3 {
			t.Errorf("%d servers are exceptional, want 3", n)
		}
		filter.Condition = &store.ConditionFilter{Unassigned: []fleet.State{fleet.Known}}
		if got := must(s.Servers(ctx, filter))(t); len(got) != 1 || got[0].Name != "free" {
			t.Errorf("the free servers are %v", got)
		}
	})
}
