package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// troublesKept is for how long a trouble stays after it was gone.
const troublesKept = 90 * 24 * time.Hour

const troubleColumns = `id, cluster_id, server_id, node, look, why, urgent, hint, since, stage, until`

func scanTrouble(r row) (t fleet.Trouble, err error) {
	return t, r.Scan(&t.ID, &t.ClusterID, &t.ServerID, &t.Node, &t.Check, &t.Why, &t.Urgent, document{&t.Hint}, moment{&t.Since}, &t.Stage, moment{&t.Until})
}

// Troubles lists the confirmed troubles that a cluster has now; "" is every cluster. With a time it lists the history since then
// instead: also what is over, and what was only seen. Open troubles come first, the worst before the others.
func (s *Store) Troubles(ctx context.Context, clusterID string, since time.Time) ([]fleet.Trouble, error) {
	f := filter{}
	if clusterID != "" {
		f.and("cluster_id = $?", clusterID)
	}
	if since.IsZero() {
		f.and("until = 0 AND stage = $?", fleet.Confirmed)
	} else {
		f.and("(until = 0 OR until >= $?)", micros(since))
		f.and("stage <> $?", fleet.Expected)
	}
	all, err := list(ctx, s.reader, scanTrouble, `SELECT `+troubleColumns+` FROM troubles`+f.where()+`
		ORDER BY until <> 0, CASE WHEN until <> 0 THEN 2 WHEN look = '`+fleet.TroubleReturned+`' THEN 0 WHEN urgent THEN 1 ELSE 2 END, since DESC, id`, f.args...)
	return all, s.explain("list troubles of cluster "+clusterID, err)
}

// OpenTroubles lists the troubles of a cluster that have not ended, at whatever stage.
func (s *Store) OpenTroubles(ctx context.Context, clusterID string) ([]fleet.Trouble, error) {
	all, err := list(ctx, s.reader, scanTrouble, `SELECT `+troubleColumns+` FROM troubles WHERE cluster_id = $1 AND until = 0`, clusterID)
	return all, s.explain("list troubles of cluster "+clusterID, err)
}

// NoteTroubles writes down what has begun, what has changed, and the ids of what is over. An expected trouble that is over is deleted.
func (s *Store) NoteTroubles(ctx context.Context, clusterID string, begun, changed []fleet.Trouble, over []string) error {
	if len(begun)+len(changed)+len(over) == 0 {
		return nil
	}
	return s.write(ctx, "note troubles", func(t *tx) error {
		for _, v := range begun {
			if _, err := t.ExecContext(ctx, `INSERT INTO troubles (`+troubleColumns+`) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, 0) ON CONFLICT DO NOTHING`,
				fleet.NewID(), clusterID, v.ServerID, v.Node, v.Check, text(v.Why), v.Urgent, encode(v.Hint), micros(v.Since), v.Stage); err != nil {
				return err
			}
		}
		for _, v := range changed {
			if _, err := t.ExecContext(ctx, `UPDATE troubles SET why = $2, urgent = $3, hint = $4, stage = $5 WHERE id = $1`,
				v.ID, text(v.Why), v.Urgent, encode(v.Hint), v.Stage); err != nil {
				return err
			}
		}
		for _, id := range over {
			if _, err := t.ExecContext(ctx, `UPDATE troubles SET until = $2 WHERE id = $1 AND until = 0`, id, micros(s.now())); err != nil {
				return err
			}
		}
		t.changed("clusters", clusterID)
		_, err := t.ExecContext(ctx, `DELETE FROM troubles WHERE until <> 0 AND (until < $1 OR stage = $2)`, micros(s.now().Add(-troublesKept)), fleet.Expected)
		return err
	})
}

// EventsOfCluster lists what was done to a cluster, its roles and the servers that it has today, the newest first.
func (s *Store) EventsOfCluster(ctx context.Context, clusterID string, since time.Time, limit int) ([]fleet.Event, error) {
	all, err := list(ctx, s.reader, scanEvent, `SELECT `+eventColumns+` FROM events
		WHERE at >= $2 AND (target_id = $1 OR target_id IN (SELECT id FROM servers WHERE cluster_id = $1) OR target_id IN (SELECT config_id FROM clusters WHERE id = $1))
		ORDER BY at DESC, id DESC LIMIT $3`, clusterID, micros(since), limit)
	return all, s.explain("list events of cluster "+clusterID, err)
}
