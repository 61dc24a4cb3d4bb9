package store_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// Half a year of hourly backups of 12 clusters, and as many operations on servers. The newest of each kind must be found without
// comparing all pairs.
func TestPagesOfManyOperationsAreQuick(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		// Every tenth has failed. They cover 1000 servers, and some have neither server nor cluster.
		execSQL(t, s, fmt.Sprintf(`
			WITH RECURSIVE n(i) AS (SELECT CAST(1 AS BIGINT) UNION ALL SELECT i + 1 FROM n WHERE i < 100000)
			INSERT INTO operations (id, kind, server_id, cluster_id, parent_id, actor, state, step, hint, input, created_at, updated_at, finished_at)
			SELECT 'o' || (1000000 + i), 'backup', CASE WHEN i %% 2 = 0 THEN 's' || (i / 2 %% 1000) ELSE '' END, CASE WHEN i %% 13 = 0 THEN '' ELSE 'c' || (i %% 13) END,
				'', 'ada', CASE WHEN i %% 20 < 2 THEN 'failed' ELSE 'succeeded' END, '', '', CAST('x' AS BYTEA), %d + i * 1000000, 0, 1 FROM n`, noon.UnixMicro()))
		for _, statistics := range []string{"", "ANALYZE operations"} {
			execSQL(t, s, statistics)
			for name, read := range map[string]func() error{
				"page": func() error {
					_, _, err := s.OperationPage(t.Context(), store.OperationQuery{Limit: 50})
					return err
				},
				"latest": func() error {
					_, err := s.Operations(t.Context(), store.OperationFilter{Latest: true, StillRelevant: true})
					return err
				},
				"latest of servers": func() error {
					_, err := s.LatestOperations(t.Context(), "s1", "s2", "s3")
					return err
				},
				"old ones": func() error {
					_, _, err := s.Prune(t.Context(), noon.Add(time.Hour), 1_000_000)
					return err
				},
			} {
				begun := time.Now()
				err := read()
				took := time.Since(begun)
				t.Logf("%s: %s", name, took)
				if err != nil || took > time.Minute { // comparing 10^10 pairs takes far longer
					t.Errorf("%s: %v after %s", name, err, took)
				}
			}
		}
	})
}
