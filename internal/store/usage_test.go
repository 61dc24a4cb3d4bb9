package store_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// usageLab is a store with one node, and a clock that the test sets.
type usageLab struct {
	*store.Store
	tenant
	now time.Time
}

func eachUsageLab(t *testing.T, run func(*testing.T, *usageLab)) {
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		l := &usageLab{now: noon}
		d.Options.Now = func() time.Time { return l.now }
		l.Store = d.Open(t)
		l.tenant = mustTenant(t, l.Store, "prod")
		run(t, l)
	})
}

// saveAfter advances the clock, and saves a sample with the given CPU usage.
func (l *usageLab) saveAfter(t *testing.T, d time.Duration, cores *float64) {
	t.Helper()
	l.now = l.now.Add(d)
	s := usage.Sample{Booted: noon.Add(d / 60)}
	s.CPU.Used, s.Memory.Used = cores, new(1e9)
	must(0, l.SaveUsage(t.Context(), l.cluster.ID, l.now, map[string]usage.Sample{l.server.ID: s, "deleted": {}}))(t)
}

// wantCPU compares a history from its first value on. A gap is "_".
func (l *usageLab) wantCPU(t *testing.T, id string, span client.UsageRange, want string) {
	t.Helper()
	got := ""
	for _, p := range must(l.UsageHistory(t.Context(), id, span))(t) {
		if p.CPU.Used == nil {
			got += " _"
		} else {
			got += fmt.Sprint(" ", *p.CPU.Used)
		}
	}
	if got = strings.TrimLeft(got, " _"); got != want {
		t.Errorf("CPU over %s: %q, want %q", span, got, want)
	}
}

func (l *usageLab) countPoints(t *testing.T) (n int) {
	t.Helper()
	must(0, rawDB(t, l.Store).QueryRowContext(t.Context(), `SELECT COUNT(*) FROM usage_history`).Scan(&n))(t)
	return n
}

func TestUsageHistoryHasMeansAndGaps(t *testing.T) {
	eachUsageLab(t, func(t *testing.T, l *usageLab) {
		version := must(l.Version(t.Context()))(t)
		l.saveAfter(t, 0, new(1.0))
		l.saveAfter(t, 30*time.Second, new(2.0))
		l.saveAfter(t, 2*time.Minute, new(6.0))
		l.saveAfter(t, time.Minute, nil)
		for _, id := range []string{l.server.ID, l.cluster.ID} {
			l.wantCPU(t, id, client.LastHour, "1.5 _ 6 _")
			l.wantCPU(t, id, client.LastDay, "3")
			l.wantCPU(t, id, client.LastMonth, "3")
		}
		if boots := must(l.NodeBoots(t.Context(), l.server.ID))(t); len(boots) != 1 {
			t.Errorf("one boot, whose time moved by seconds: %v", boots)
		}
		if must(l.Version(t.Context()))(t) != version {
			t.Error("samples changed the version of the records")
		}
	})
}

func TestUsageHistoryFollowsALongInterval(t *testing.T) {
	eachUsageLab(t, func(t *testing.T, l *usageLab) {
		l.SetSampleInterval(5 * time.Minute)
		l.saveAfter(t, 0, new(1.0))
		l.saveAfter(t, 5*time.Minute, new(2.0))
		l.wantCPU(t, l.server.ID, client.LastHour, "1 2")
	})
}

func TestUsageExpires(t *testing.T) {
	eachUsageLab(t, func(t *testing.T, l *usageLab) {
		l.saveAfter(t, 0, new(1.0))
		for _, c := range []struct {
			after           time.Duration
			current, points int
		}{{2 * time.Minute, 2, 6}, {4 * time.Minute, 0, 6}, {2 * time.Hour, 0, 4}, {25 * time.Hour, 0, 2}, {721 * time.Hour, 0, 0}} {
			l.now = noon.Add(c.after)
			must(0, l.PruneUsage(t.Context()))(t)
			current := len(must(l.NodeUsages(t.Context(), ""))(t)) + len(must(l.ClusterUsages(t.Context()))(t))
			if points := l.countPoints(t); current != c.current || points != c.points {
				t.Errorf("after %s: %d current samples and %d points", c.after, current, points)
			}
		}
	})
}

func TestUsageStaysWithItsCluster(t *testing.T) {
	eachUsageLab(t, func(t *testing.T, l *usageLab) {
		ctx, prod, other := t.Context(), l.cluster, mustCluster(t, l.Store, "other")
		l.saveAfter(t, 0, new(1.0))
		wantVisible := func(scope fleet.Cluster, want bool) {
			t.Helper()
			ctx := scoped(t, scope.ID)
			nodes, boots := must(l.NodeUsages(ctx, "", l.server.ID))(t), must(l.NodeBoots(ctx, l.server.ID))(t)
			point := must(l.UsageHistory(ctx, l.server.ID, client.LastHour))(t)[59]
			sums := must(l.ClusterUsages(ctx))(t)
			got := [...]bool{len(nodes) > 0, len(boots) > 0, point.CPU.Used != nil, len(sums) > 0}
			if got != [...]bool{want, want, want, want} {
				t.Errorf("visible in %s: %v", scope.Name, got)
			}
		}
		wantVisible(prod, true)
		wantVisible(other, false)

		execSQL(t, l.Store, `UPDATE servers SET cluster_id = $1 WHERE id = $2`, other.ID, l.server.ID)
		wantVisible(other, false)
		l.wantCPU(t, l.server.ID, client.LastMonth, "")
		l.cluster = other
		l.saveAfter(t, time.Minute, new(5.0))
		l.wantCPU(t, l.server.ID, client.LastHour, "5")
		l.wantCPU(t, l.server.ID, client.LastMonth, "5")

		execSQL(t, l.Store, `DELETE FROM servers`)
		must(0, l.RemoveCluster(ctx, other.ID))(t)
		l.saveAfter(t, time.Minute, new(5.0)) // a round that began before the deletion
		must(0, l.PruneUsage(ctx))(t)
		if n := l.countPoints(t); n != 3 {
			t.Errorf("%d points are left, want the 3 of prod itself", n)
		}
	})
}

func TestUsageMovesToPostgres(t *testing.T) {
	l := &usageLab{Store: storetest.SQLite(t).Open(t), now: time.Now()}
	l.tenant = mustTenant(t, l.Store, "prod")
	l.saveAfter(t, 0, new(1.0/3))
	to := storetest.Postgres(t).Open(t)
	must(l.CopyTo(t.Context(), to))(t)
	if got := must(to.NodeUsages(t.Context(), ""))(t)[l.server.ID].CPU.Used; got == nil || *got != 1.0/3 {
		t.Errorf("CPU: %v", got)
	}
}

// BenchmarkUsageHistory measures the database without samples, and with full histories of 1,000 nodes.
func BenchmarkUsageHistory(b *testing.B) {
	benchBothDatabases(b, func(b *testing.B, s *store.Store) {
		ctx, c := b.Context(), mustCluster(b, s, "prod")
		v := new(1e9 / 7) // SQLite stores whole numbers in fewer bytes
		r := client.ResourceUsage{Used: v, Requested: v, Capacity: v}
		nodes := map[string]usage.Sample{}
		for _, server := range createThousandServers(b, s) {
			nodes[server.ID] = usage.Sample{Usage: client.Usage{CPU: r, Memory: r, Disk: r, Received: v, Sent: v}, Ephemeral: r}
		}
		before := databaseMegabytes(b, s)

		for b.Loop() {
			// One round per point fills the rollups. More rounds would only update those rows.
			var last time.Time
			for _, at := range pointTimes() {
				must(0, s.SaveUsage(ctx, c.ID, at, nodes))(b)
				must(0, s.ExpireUsage(ctx))(b)
				if s.Adapter() == store.Postgres && at.Sub(last) >= 30*time.Minute {
					execSQL(b, s, `VACUUM usage_history, node_usage`) // autovacuum runs by the real clock
					last = at
				}
			}
		}
		added := databaseMegabytes(b, s) - before
		b.ReportMetric(before, "MB-without")
		b.ReportMetric(added, "MB-added(<100)")
		if added >= 100 {
			b.Errorf("the history takes %.0f MB", added)
		}
	})
}

func pointTimes() (all []time.Time) {
	for _, r := range usage.Rollups(usage.DefaultInterval) {
		all = append(all, r.Starts(time.Now())...)
	}
	slices.SortFunc(all, time.Time.Compare)
	return all
}

func databaseMegabytes(b *testing.B, s *store.Store) float64 {
	if s.Adapter() == store.SQLite {
		return float64(storetest.SQLiteSize(b, s)) / 1e6
	}
	var size int64
	must(0, s.Postgres().QueryRow(b.Context(), `SELECT pg_database_size(current_database())`).Scan(&size))(b)
	return float64(size) / 1e6
}

func TestEachColumnOfTheNodeTableAndThePricesCanBeRead(t *testing.T) {
	eachUsageLab(t, func(t *testing.T, l *usageLab) {
		id, ctx := l.server.ID, scoped(t, l.cluster.ID)
		l.saveAfter(t, 0, new(1.0))
		list := fleet.PodList{ClusterID: l.cluster.ID, Nodes: map[string]fleet.NodePods{id: {NodeCreatedAt: noon}}}
		must(0, l.SavePodList(t.Context(), list))(t)

		for _, by := range []string{"", "address", "version", "age", "pods", "cpu", "memory", "disk"} {
			keys := must(l.NodeKeys(ctx, l.cluster.ID, by))(t)
			if len(keys) != 1 || keys[0].CreatedAt.Equal(noon) != (by == "age") {
				t.Errorf("by %q: %+v", by, keys)
			}
		}
		if created := must(l.NodeCreationTimes(ctx, l.cluster.ID, []string{id}))(t); !created[id].Equal(noon) {
			t.Errorf("created: %v", created)
		}
		if at := must(l.LastBackupTime(ctx, "another"))(t); !at.IsZero() {
			t.Errorf("last backup: %v", at)
		}
		isNode := func(g store.PriceGroup) bool { return g.ClusterID == l.cluster.ID && slices.Equal(g.IDs, []string{id}) }
		if groups := must(l.PriceGroups(t.Context()))(t); !slices.ContainsFunc(groups, isNode) {
			t.Errorf("price groups: %+v", groups)
		}
	})
}
