package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// troublesKept is for how long a trouble stays after it was gone.
const troublesKept = 90 * 24 * time.Hour

// troubleStatus lists the columns that change while a trouble lasts.
func troubleStatus(t *fleet.Fault) columns {
	return columns{
		{"why", &t.Reason},
		{"urgent", &t.Urgent},
		{"hint", document{&t.Hint}},
		{"stage", &t.Stage},
	}
}

func troubleColumns(t *fleet.Fault) columns {
	return append(troubleStatus(t), columns{
		{"id", &t.ID},
		{"cluster_id", &t.ClusterID},
		{"server_id", &t.ServerID},
		{"node", &t.Node},
		{"look", &t.Check},
		{"since", moment{&t.Since}},
		{"until", moment{&t.Until}},
	}...)
}

// Troubles lists the confirmed troubles that a cluster has now; "" is every cluster. With a time it lists the history since then
// instead: also what is over, and what was only seen. Open troubles come first, the worst before the others.
func (s *Store) Troubles(ctx context.Context, clusterID string, since time.Time) ([]fleet.Fault, error) {
	f := filter{}
	if clusterID != "" {
		f.and("cluster_id = $?", clusterID)
	}
	if since.IsZero() {
		f.and("until = 0 AND stage = $?", fleet.StageConfirmed)
	} else {
		f.and("(until = 0 OR until >= $?)", micros(since))
		f.and("stage <> $?", fleet.StageExpected)
	}
	all, err := selectAll(ctx, s.reader, troubleColumns, `troubles`+f.where()+`
		ORDER BY until <> 0, CASE WHEN until <> 0 THEN 2 WHEN look = '`+fleet.FaultReturned+`' THEN 0 WHEN urgent THEN 1 ELSE 2 END, since DESC, id`, f.args...)
	return all, s.explain("list troubles of cluster "+clusterID, err)
}

// OpenTroubles lists the troubles of a cluster that have not ended, at whatever stage.
func (s *Store) OpenTroubles(ctx context.Context, clusterID string) ([]fleet.Fault, error) {
	all, err := selectAll(ctx, s.reader, troubleColumns, `troubles WHERE cluster_id = $1 AND until = 0`, clusterID)
	return all, s.explain("list troubles of cluster "+clusterID, err)
}

// NoteTroubles writes down what has begun, what has changed, and the ids of what is over. An expected trouble that is over is deleted.
func (s *Store) NoteTroubles(ctx context.Context, clusterID string, begun, changed []fleet.Fault, over []string) error {
	if len(begun)+len(changed)+len(over) == 0 {
		return nil
	}
	return s.write(ctx, "note troubles", func(t *tx) error {
		for _, v := range begun {
			v.ID, v.ClusterID, v.Until = fleet.NewID(), clusterID, time.Time{}
			insert, args := troubleColumns(&v).insertInto("troubles")
			if _, err := t.ExecContext(ctx, insert+` ON CONFLICT DO NOTHING`, args...); err != nil {
				return err
			}
		}
		for _, v := range changed {
			if _, err := t.update(ctx, "troubles", v.ID, troubleStatus(&v)); err != nil {
				return err
			}
		}
		for _, id := range over {
			if _, err := t.ExecContext(ctx, `UPDATE troubles SET until = $2 WHERE id = $1 AND until = 0`, id, micros(s.now())); err != nil {
				return err
			}
		}
		t.changed("clusters", clusterID)
		_, err := t.ExecContext(ctx, `DELETE FROM troubles WHERE until <> 0 AND (until < $1 OR stage = $2)`, micros(s.now().Add(-troublesKept)), fleet.StageExpected)
		return err
	})
}

// EventsOfCluster lists what was done to a cluster, its roles and the servers that it has today, the newest first.
func (s *Store) EventsOfCluster(ctx context.Context, clusterID string, since time.Time, limit int) ([]fleet.Event, error) {
	all, err := selectAll(ctx, s.reader, eventColumns, `events
		WHERE at >= $2 AND (target_id = $1 OR target_id IN (SELECT id FROM servers WHERE cluster_id = $1) OR target_id IN (SELECT config_id FROM clusters WHERE id = $1))
		ORDER BY at DESC, id DESC LIMIT $3`, clusterID, micros(since), limit)
	return all, s.explain("list events of cluster "+clusterID, err)
}
