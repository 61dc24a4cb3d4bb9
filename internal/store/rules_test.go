package store_test

import (
	"database/sql"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func wantRuleNames(t *testing.T, s *store.Store, clusterID, want string) {
	t.Helper()
	var names []string
	for _, r := range must(s.Rules(t.Context(), clusterID))(t) {
		names = append(names, r.Name)
	}
	if got := strings.Join(names, " "); got != want {
		t.Errorf("the rules are %q, want %q", got, want)
	}
}

// replaceWithNamelessRules leaves two rules for "db" as the release before inserts them. The older one belongs to the cluster.
func replaceWithNamelessRules(t *testing.T, db *sql.DB, clusterID string) {
	t.Helper()
	must(db.ExecContext(t.Context(), `DELETE FROM rules`))(t)
	must(db.ExecContext(t.Context(), `
		INSERT INTO rules (id, cluster_id, pattern, labels, taints, created_at)
		VALUES ('newer', NULL, 'db', '{}', '[]', 2), ('older', $1, 'db', '{}', '[]', 1)`, clusterID))(t)
}

func TestDerivedRuleNamesDoNotShift(t *testing.T) {
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		ctx, s, db := t.Context(), d.Open(t), openSQL(t, d)
		defer db.Close()
		prod, other := mustCluster(t, s, "prod"), mustCluster(t, s, "other")

		replaceWithNamelessRules(t, db, prod.ID)
		wantRuleNames(t, s, "", "db db-2")
		wantRuleNames(t, s, other.ID, "db-2")
		must(0, s.RemoveRule(ctx, "older"))(t)
		wantRuleNames(t, s, "", "db-2")

		replaceWithNamelessRules(t, db, prod.ID)
		r := must(s.Rule(ctx, "db"))(t)
		r.Name, r.Match, r.CreatedAt = "web", "web", noon
		must(0, s.UpdateRule(ctx, r))(t)
		wantRuleNames(t, s, "", "db-2 web")

		replaceWithNamelessRules(t, db, prod.ID)
		_, err := s.CreateRule(ctx, fleet.Rule{Name: "db-2", Match: "web"})
		wantError(t, err, fleet.Conflict, "db-2")
		must(s.CreateRule(ctx, fleet.Rule{Match: "db", CreatedAt: time.Unix(-1, 0)}))(t)
		wantRuleNames(t, s, "", "db-3 db db-2")

		replaceWithNamelessRules(t, db, prod.ID)
		must(0, s.RemoveCluster(ctx, prod.ID))(t)
		wantRuleNames(t, s, "", "db-2")
	})
}

func TestRulesCreatedAtOnceGetDifferentNames(t *testing.T) {
	tier.Race(t)
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		const n = 8
		var wg sync.WaitGroup
		for range n {
			wg.Go(func() {
				if _, err := s.CreateRule(t.Context(), fleet.Rule{Match: "db"}); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()

		names := map[string]bool{}
		for _, r := range must(s.Rules(t.Context(), ""))(t) {
			names[r.Name] = true
		}
		if len(names) != n {
			t.Errorf("%d rules have the names %v", n, names)
		}
	})
}

// The statements are those of the release before, which knows no rules that are off.
func TestTheReleaseBeforeDoesNotApplyARuleThatIsOff(t *testing.T) {
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		ctx, s, db := t.Context(), d.Open(t), openSQL(t, d)
		defer db.Close()
		server := &fleet.Server{Name: "db-1", Assignment: fleet.Assignment{Role: fleet.Worker}}
		releaseBeforeApplies := func() bool {
			var r fleet.Rule
			var unused any
			row := db.QueryRowContext(ctx, `SELECT id, cluster_id, pattern, labels, taints, created_at FROM rules ORDER BY created_at, id`)
			must(0, row.Scan(&r.ID, &unused, &r.Match, &unused, &unused, &unused))(t)
			return r.AppliesTo(server, map[string]string{"disk": "nvme"})
		}

		for _, match := range []string{"db", "role=worker", "disk=nvme,db"} {
			r := must(s.CreateRule(ctx, fleet.Rule{Match: match, Labels: map[string]string{"tier": "db"}, Off: true}))(t)
			for _, off := range []bool{true, false, true} {
				if r.Off != off {
					r.Off = off
					must(0, s.UpdateRule(ctx, r))(t)
				}
				if got := must(s.Rule(ctx, r.ID))(t); got.Off != off || got.Match != match || releaseBeforeApplies() == off {
					t.Errorf("%s, off %t: stored as %+v; the release before applies it: %t", match, off, got, releaseBeforeApplies())
				}
			}

			const update = `UPDATE rules SET cluster_id = $2, pattern = $3, labels = $4, taints = $5 WHERE id = $1`
			if _, err := db.ExecContext(ctx, update, r.ID, nil, "db", `{"tier":"db"}`, `[]`); err == nil || releaseBeforeApplies() {
				t.Errorf("%s: the release before switched it on with a new match", match)
			}
			must(db.ExecContext(ctx, `DELETE FROM rules WHERE id = $1`, r.ID))(t)
		}
	})
}
