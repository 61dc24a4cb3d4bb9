package store_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Every list has worker-2 before worker-10, across pages too, on both databases and in the same order as in Go.
func TestListsAreInNaturalOrder(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		a := mustAccount(t, s, "a")
		called := []string{
			"9", "AX41", "ax101", "db-1.example.com", "db-10.example.com", "db-2.example.com", "ip-10-0-12-1", "ip-10-0-2-1", "worker-010x", "worker-1", "Worker-2",
			"worker-11", "worker-99999999999999999999999", "worker-100000000000000000000", "zürich-2", "Zürich-10", "x0", "x00y", "_a",
		}
		var all []fleet.Server
		for i, name := range called {
			all = append(all, fleet.Server{ProviderID: fmt.Sprint(i), Name: name, Location: fmt.Sprintf("FSN1-DC%d", 8+i%4), Product: "AX41"})
		}
		must(s.SyncServers(ctx, a.ID, all, nil, noon))(t)
		slices.SortFunc(called, fleet.CompareNames)
		want := strings.Join(called, " ")
		if got := joinServerNames(must(s.Servers(ctx, store.ServerFilter{}))(t)); got != want {
			t.Errorf("\n got %s\nwant %s", got, want)
		}
		var paged []string
		for at := 0; at < len(called); at += 4 {
			paged = append(paged, joinServerNames(must(s.Servers(ctx, store.ServerFilter{Limit: 4, Offset: at}))(t)))
		}
		if got := strings.Join(paged, " "); got != want {
			t.Errorf("page by page\n got %s\nwant %s", got, want)
		}
		backwards := slices.Clone(called)
		slices.Reverse(backwards)
		if got := joinServerNames(must(s.Servers(ctx, store.ServerFilter{Sort: "-name"}))(t)); got != strings.Join(backwards, " ") {
			t.Errorf("backwards: %s", got)
		}
		var briefs []string
		for _, b := range must(s.ServerBriefs(ctx))(t) {
			briefs = append(briefs, b.Name)
		}
		if !slices.Equal(briefs, called) {
			t.Errorf("in brief: %s", briefs)
		}
		if got := must(s.ServerLocations(ctx))(t); strings.Join(got, " ") != "FSN1-DC8 FSN1-DC9 FSN1-DC10 FSN1-DC11" {
			t.Errorf("locations: %s", got)
		}
		// Ties are sorted by name, also in descending order.
		last := joinServerNames(must(s.Servers(ctx, store.ServerFilter{Sort: "-location", Location: "FSN1-DC9"}))(t))
		if got := joinServerNames(must(s.Servers(ctx, store.ServerFilter{Sort: "-location"}))(t)); !strings.Contains(got, last) || !strings.HasPrefix(last, "AX41 ") {
			t.Errorf("by location, backwards: %s; of one place: %s", got, last)
		}
	})
}

func TestSmallListsAreInNaturalOrder(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		for _, name := range []string{"prod-10", "prod-2", "prod-1"} {
			mustCluster(t, s, name)
			mustAccount(t, s, name)
		}
		var got []string
		for _, c := range must(s.Clusters(ctx))(t) {
			got = append(got, c.Name)
		}
		for _, a := range must(s.Accounts(ctx))(t) {
			got = append(got, a.Name)
		}
		for _, n := range must(s.SearchByName(ctx, "prod", 9))(t) {
			got = append(got, n.Name)
		}
		if want := strings.TrimSpace(strings.Repeat("prod-1 prod-2 prod-10 ", 4)); strings.Join(got, " ") != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

// The sort key "trouble" must agree with package condition, for every state of a server and its last operation.
func TestServersThatNeedAPersonComeFirst(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		account, last := mustAccount(t, s, "a"), map[string]*fleet.Operation{}
		states := []fleet.State{fleet.Known, fleet.Installing, fleet.Configured, fleet.Ready, fleet.Unhealthy, fleet.Broken}
		stands := []fleet.OperationState{"", fleet.Pending, fleet.Running, fleet.Waiting, fleet.Asking, fleet.Succeeded, fleet.Failed, fleet.Cancelled}
		var all []string
		for _, state := range states {
			for _, stand := range stands {
				all = append(all, string(state)+"-"+string(stand))
			}
		}
		must(s.SyncServers(ctx, account.ID, newListing(all...), nil, noon))(t)

		for _, v := range must(s.Servers(ctx, store.ServerFilter{}))(t) {
			state, stand, _ := strings.Cut(v.Name, "-")
			if state != string(fleet.Known) {
				if err := s.SetState(ctx, v.ID, fleet.Known, fleet.State(state)); err != nil {
					t.Fatal(err)
				}
			}
			if stand == "" {
				continue
			}
			op := fleet.Operation{ID: "on-" + v.Name, Kind: verb.Install.Kind, ServerID: v.ID, CreatedAt: noon}
			if err := s.CreateOperation(ctx, op, nil); err != nil {
				t.Fatal(err)
			}
			mustWrite(t, s, mustClaim(t, s, op.ID, "x", noon), workflow.Change{State: fleet.OperationState(stand), Release: true})
			op.State = fleet.OperationState(stand)
			last[v.ID] = &op
		}

		well := ""
		for _, v := range must(s.Servers(ctx, store.ServerFilter{Sort: "trouble"}))(t) {
			cond := condition.OfServer(v, last[v.ID])
			switch trouble := cond.Level == condition.Broken || cond.Code == condition.Asks || cond.Code == condition.Ready && cond.Level == condition.Attention; {
			case !trouble:
				well = v.Name
			case well != "":
				t.Errorf("%s (%s) comes after %s, which needs nobody", v.Name, cond.Word, well)
			}
		}
	})
}
