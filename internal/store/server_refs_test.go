package store_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// storeNamedServers stores servers whose names collide in every way, and returns them by provider ID.
func storeNamedServers(t *testing.T, s *store.Store) (servers map[string]fleet.Server, prod fleet.Cluster) {
	account := must(s.CreateAccount(t.Context(), fleet.Account{Name: "robot", Provider: fleet.HetznerRobot, User: "u", Password: "p"}))(t)
	prod, test := mustCluster(t, s, "prod"), mustCluster(t, s, "test")
	rows := []struct{ key, name, cluster, node, private string }{
		{"worker", "worker-1.example.com", prod.ID, "worker-1", "10.0.0.1"},
		{"old", "cp-2", "", "", ""},
		{"new", "worker-3", prod.ID, "cp-2", "FD00:0::3"},
		{"prod-db", "a", prod.ID, "db", "10.0.0.4"},
		{"test-db", "b", test.ID, "db", "10.0.0.4"},
		{"upper", "Web", "", "", ""},
		{"lower", "web", "", "", ""},
		{"again", "twice", "", "", ""},
		{"heir", "c", prod.ID, "cancelled", ""},
		{"rival", "d", test.ID, "lost", ""},
		{"gone-twice", "twice", prod.ID, "", ""},
		{"gone-free", "cancelled", "", "", ""},
		{"gone-node", "lost", prod.ID, "", ""},
	}
	var listing []fleet.Server
	for _, r := range rows {
		listing = append(listing, fleet.Server{Provider: fleet.HetznerRobot, ProviderID: r.key, Name: r.name})
	}
	listing[0].IPv4, listing[0].IPv6 = "192.0.2.1", "2001:db8:a::2"
	added := must(s.SyncServers(t.Context(), account.ID, listing, nil, noon))(t).Added
	for i, r := range rows {
		must(s.Assign(t.Context(), added[i].ID, fleet.Assignment{ClusterID: r.cluster, Hostname: r.node, PrivateIP: r.private}))(t)
	}
	must(s.SyncServers(t.Context(), account.ID, listing[:len(listing)-3], nil, noon))(t)

	servers = map[string]fleet.Server{}
	for _, v := range must(s.Servers(t.Context(), store.ServerFilter{IncludeMissing: true}))(t) {
		servers[v.ProviderID] = v
	}
	return servers, prod
}

func TestEveryWayToNameAServerFindsIt(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		servers, prod := storeNamedServers(t, s)
		id := servers["worker"].ID
		for _, c := range []struct{ why, cluster, ref, want string }{
			{"its name", "", "worker-1.example.com", "worker"},
			{"its node", "", "worker-1", "worker"},
			{"another case", "", "Worker-1", "worker"},
			{"the exact case wins", "", "Web", "upper"},
			{"neither case is exact", "", "WEB", "lower upper"},
			{"IPv4", "", "192.0.2.1", "worker"},
			{"IPv4 in IPv6", "", "::ffff:192.0.2.1", "worker"},
			{"IPv6 in another spelling", "", "[2001:0DB8:A:0:0:0:0:2]", "worker"},
			{"a private address", "", "10.0.0.1", "worker"},
			{"a private address as an earlier release stored it", "", "FD00:0::3", "new"},
			{"its ID", "", id, "worker"},
			{"the end of its ID", "", id[14:], "worker"},
			{"more of the end", "", id[5:], "worker"},
			{"too little of it", "", id[15:], ""},
			{"the end after something else", "", "vv" + id[14:], ""},
			{"a server's name and another's node", "", "cp-2", "new old"},
			{"only one is in the cluster", prod.ID, "cp-2", "new"},
			{"nodes of two clusters", "", "db", "prod-db test-db"},
			{"a private address in two clusters", "", "10.0.0.4", "prod-db test-db"},
			{"the node of the given cluster", prod.ID, "db", "prod-db"},
			{"an ID of another cluster", prod.ID, servers["test-db"].ID, ""},
			{"a listed server beats a missing one of its name", "", "twice", "again"},
			{"a cancelled server does not yield to the node that kept its name", "", "cancelled", "gone-free heir"},
			{"a missing node does not yield to another name", "", "lost", "gone-node rival"},
			{"nothing", "", "", ""},
			{"a pattern", "", "worker%", ""},
		} {
			var got []string
			for _, v := range must(s.MatchServers(t.Context(), c.cluster, c.ref))(t) {
				got = append(got, v.ProviderID)
			}
			if slices.Sort(got); strings.Join(got, " ") != c.want {
				t.Errorf("%s: %q means %v, want %s", c.why, c.ref, got, c.want)
			}
		}

		if found := must(s.MatchServers(t.Context(), "", id[:19]))(t); !slices.ContainsFunc(found, func(v fleet.Server) bool { return v.ID == id }) {
			t.Error("the beginning of an ID does not find its server")
		}
		_, err := s.Server(t.Context(), "db")
		if a := fleet.AmbiguityOf(err); fleet.KindOf(err) != fleet.Conflict || a == nil || a.Servers[0].Cluster != "prod" || a.Servers[1].Cluster != "test" {
			t.Errorf("an ambiguous name: %v", err)
		}
		for key, v := range servers { // hints print Ref
			if got, err := s.Server(t.Context(), v.Ref()); err != nil || got.ID != v.ID {
				t.Errorf("%s: %q means %q: %v", key, v.Ref(), got.ProviderID, err)
			}
			if got, _ := s.Server(t.Context(), v.Name); got.ID == v.ID && v.Ref() != v.Name && key != "upper" {
				t.Errorf("%s: hints print its ID, though its name would do", key)
			}
		}
	})
}
