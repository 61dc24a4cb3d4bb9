package api_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
)

// newSampledLab returns a lab whose node cp-1 has one sample, with nothing but its used memory.
func newSampledLab(t *testing.T) *lab {
	l := newLab(t)
	l.addClusterWithControlPlane()
	ctx, db := t.Context(), l.app.Store
	s, err := db.Server(ctx, "cp-1")
	l.must(err)
	l.must(db.SetState(ctx, s.ID, s.State, fleet.Ready))
	db.SetSampleInterval(time.Minute)
	sample := usage.Sample{Usage: client.Usage{Memory: client.ResourceUsage{Used: new(4096.0)}}}
	l.must(db.SaveUsage(ctx, s.Assignment.ClusterID, time.Now(), map[string]usage.Sample{s.ID: sample}))
	return l
}

func TestUsageHistoryHasOnlyWhatWasSampled(t *testing.T) {
	l := newSampledLab(t)
	check := func(history client.List[client.Usage], err error) {
		t.Helper()
		l.must(err)
		known := lists.Filter(history.Items, func(u client.Usage) bool { return u.Memory.Used != nil })
		if len(known) != 1 || *known[0].Memory.Used != 4096 || known[0].CPU.Used != nil {
			t.Errorf("the known points are %+v", known)
		}
		if start := history.Items[0].Time; time.Since(start).Round(time.Hour) != 24*time.Hour {
			t.Errorf("the last day starts at %s", start)
		}
	}
	check(l.ClusterUsageHistory(t.Context(), "prod", client.LastDay))
	check(l.ServerUsageHistory(t.Context(), "cp-1", client.LastDay))
	if _, err := l.ClusterUsageHistory(t.Context(), "prod", "1y"); err == nil || !strings.Contains(err.Error(), "30d") {
		t.Errorf("an unknown range gives %v", err)
	}
}

func TestUsageIsVisibleOnlyToReadersOfItsCluster(t *testing.T) {
	l, ctx := newSampledLab(t), t.Context()
	_, err := l.CreateCluster(ctx, client.NewCluster{Name: "other", Endpoint: "https://other.example.com:6443"})
	l.must(err)
	for _, cluster := range []string{"", "prod", "other"} {
		roles := []client.RoleBinding{{Role: "reader", Cluster: cluster}}
		token, err := l.CreateToken(ctx, client.NewToken{Name: "reader" + cluster, Roles: roles})
		l.must(err)
		get := func(path string) *httptest.ResponseRecorder {
			r, w := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder()
			r.Header.Set("Authorization", "Bearer "+token.Token)
			l.app.Handler.ServeHTTP(w, r)
			return w
		}

		metrics := get("/metrics").Body.String()
		for text, want := range map[string]bool{
			`cluster="prod"`: cluster != "other", "node_memory_used_bytes": cluster != "other",
			`cost_incomplete{cluster="other"`: cluster != "prod",
			`scope="fleet"`:                   cluster == "", "account_up": cluster == "", "operations_ended": cluster == "",
		} {
			if strings.Contains(metrics, text) != want {
				t.Errorf("the metrics for a reader of %q have %s: %t", cluster, text, !want)
			}
		}
		for _, path := range []string{"/clusters/prod/usage", "/clusters/prod/usage/history", "/servers/cp-1/usage/history"} {
			w, want := get("/api/v1"+path), cluster != "other"
			if strings.Contains(w.Body.String(), "4096") != want || (w.Code == http.StatusOK) != want {
				t.Errorf("a reader of %q gets %d for %s: %s", cluster, w.Code, path, w.Body)
			}
		}
	}
}
