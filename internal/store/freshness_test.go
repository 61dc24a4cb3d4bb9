package store_test

import (
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestStateIsStaleWithoutStoredChecks(t *testing.T) {
	d, now := storetest.SQLite(t), noon
	d.Options.Now = func() time.Time { return now }
	s := d.Open(t)
	c := must(s.CreateCluster(t.Context(), fleet.Cluster{Name: "prod", BootstrappedAt: noon}))(t)
	check := func() error { return s.MarkChecked(t.Context(), c.ID, time.Second, 5*time.Minute) }
	want := func(reason string) {
		t.Helper()
		if got := must(s.Freshness(t.Context()))(t)[c.ID].StaleReason; got != reason {
			t.Errorf("got %q, want %q", got, reason)
		}
	}

	requireNoError(t, check())
	want("")
	now = now.Add(6 * time.Minute)
	want("no recent health check is stored")

	execSQL(t, s, `PRAGMA query_only = 1`)
	wantError(t, check(), fleet.Unavailable)
	want("the manager's database rejects writes")

	execSQL(t, s, `PRAGMA query_only = 0`)
	now = now.Add(30 * time.Second)
	requireNoError(t, check())
	want("")
}
