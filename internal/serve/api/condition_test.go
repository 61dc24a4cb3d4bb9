package api_test

import (
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestServersAndClustersReportTheirCondition(t *testing.T) {
	l := newLab(t)
	l.addClusterWithControlPlane()
	s, err := l.Server(t.Context(), "worker-1")
	l.must(err)
	l.must(l.app.Store.SetStateWithReason(t.Context(), s.ID, fleet.Known, fleet.Unhealthy, "it is powered off"))
	if s, err = l.Server(t.Context(), "worker-1"); err != nil || s.State != "unhealthy" || s.Condition.Word != "Not Ready" || s.Condition.Why != "It is powered off" || s.Condition.Since.IsZero() {
		t.Errorf("server %+v, condition %+v, %v", s, s.Condition, err)
	}
	for code, want := range map[string]int{"not-ready": 1, "ready": 0, "not-ready,free,not-installed": 4} {
		got, err := l.Servers(t.Context(), client.ServerFilter{Conditions: []string{code}})
		if err != nil || len(got.Items) != want || got.Total != want {
			t.Errorf("%s: %d servers of %d, want %d, %v", code, len(got.Items), got.Total, want, err)
		}
	}

	clusters, err := l.Clusters(t.Context())
	l.must(err)
	id := clusters.Items[0].ID
	if clusters.Items[0].Vitals != nil {
		t.Errorf("nobody looked yet, and it has %+v", clusters.Items[0].Vitals)
	}
	at := time.Now().UTC().Truncate(time.Microsecond)
	l.must(l.app.Store.MarkBootstrapped(t.Context(), id, at))
	l.must(l.app.Store.SetClusterHealth(t.Context(), id, fleet.ClusterHealth{
		API: fleet.HealthStatus{OK: true, Since: at}, Etcd: fleet.HealthStatus{Since: at, Reason: "no leader"},
		Members: []fleet.EtcdMember{{ID: 1, Name: "cp-1", Running: true}, {ID: 2, Name: "cp-2"}},
	}))
	c, err := l.Cluster(t.Context(), id)
	l.must(err)
	if c.Condition.Code != "no-quorum" || c.Condition.Why != "1 of 2 etcd members are running, quorum requires 2" || !c.Condition.Since.Equal(at) {
		t.Errorf("condition %+v", c.Condition)
	}
	if v := c.Vitals; !v.API.OK || v.Endpoint != nil || v.Etcd.OK || len(v.Members) != 2 || v.Members[1].Running {
		t.Errorf("vitals %+v", v)
	}
}

// Filtering by the condition "missing" finds missing servers without the missing parameter.
func TestMissingServersAreFoundByTheirCondition(t *testing.T) {
	l := newLab(t)
	l.addAccounts()
	s, err := l.Server(t.Context(), "worker-1")
	l.must(err)
	_, err = l.app.Store.SyncServers(t.Context(), s.Account.ID, []fleet.Server{{ProviderID: "4711", Name: "other", Provider: fleet.HetznerCloud}}, nil, time.Now())
	l.must(err)
	all, err := l.Servers(t.Context(), client.ServerFilter{Missing: true})
	l.must(err)
	present, err := l.Servers(t.Context(), client.ServerFilter{})
	l.must(err)
	for _, c := range []struct {
		codes   []string
		missing bool
		want    int
	}{
		{[]string{"missing"}, false, all.Total - present.Total},
		{[]string{"free"}, false, present.Total},
		{[]string{"free"}, true, all.Total},
		{[]string{"free", "missing"}, false, all.Total},
		{[]string{"ready"}, false, 0},
	} {
		got, err := l.Servers(t.Context(), client.ServerFilter{Conditions: c.codes, Missing: c.missing})
		if err != nil || got.Total != c.want || len(got.Items) != c.want || all.Total == present.Total {
			t.Errorf("%+v: %d servers, %v", c, got.Total, err)
		}
	}
}
