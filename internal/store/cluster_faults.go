package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// faultRetention is how long a fault is kept after it has ended.
const faultRetention = 90 * 24 * time.Hour

// faultStatusColumns lists the columns that change while a fault lasts.
func faultStatusColumns(f *fleet.Fault) columns {
	return columns{
		{"why", &f.Reason},
		{"urgent", &f.Urgent},
		{"hint", jsonAdapter{&f.Hint}},
		{"stage", &f.Stage},
		{"detail", jsonAdapter{&f.Detail}},
	}
}

func faultColumns(f *fleet.Fault) columns {
	return append(faultStatusColumns(f), columns{
		{"id", &f.ID},
		{"cluster_id", &f.ClusterID},
		{"server_id", &f.ServerID},
		{"node", &f.Node},
		{"look", &f.Check},
		{"since", timeAdapter{&f.Since}},
		{"until", timeAdapter{&f.Until}},
	}...)
}

// Faults lists the open, confirmed faults of a cluster, or of all clusters for "". With a non-zero since, it lists the history
// instead, including ended and merely seen faults. Open faults come first, worst first.
func (s *Store) Faults(ctx context.Context, clusterID string, since time.Time) ([]fleet.Fault, error) {
	f := filter{}
	if clusterID != "" {
		f.and("cluster_id = $?", clusterID)
	}
	if since.IsZero() {
		f.and("until = 0 AND stage = $?", fleet.StageConfirmed)
	} else {
		f.and("(until = 0 OR until >= $?)", toMicros(since))
		f.and("stage <> $?", fleet.StageExpected)
	}
	all, err := selectAll(ctx, s.reader, faultColumns, `troubles`+f.where()+`
		ORDER BY until <> 0, CASE WHEN until <> 0 THEN 2 WHEN look = '`+fleet.FaultReturned+`' THEN 0 WHEN urgent THEN 1 ELSE 2 END, since DESC, id`, f.args...)
	return all, s.wrapError("list problems of cluster "+clusterID, err)
}

// OpenFaults lists the faults of a cluster, or of all clusters for "", that have not ended. It includes every stage, oldest first.
func (s *Store) OpenFaults(ctx context.Context, clusterID string) ([]fleet.Fault, error) {
	f := filter{}
	f.and("until = 0")
	if clusterID != "" {
		f.and("cluster_id = $?", clusterID)
	}
	all, err := selectAll(ctx, s.reader, faultColumns, `troubles`+f.where()+` ORDER BY since, node, look`, f.args...)
	return all, s.wrapError("list problems of cluster "+clusterID, err)
}

// UpdateFaults inserts new faults, updates changed ones and ends others. An expected fault is deleted when it ends.
func (s *Store) UpdateFaults(ctx context.Context, clusterID string, begun, changed []fleet.Fault, endedIDs []string) error {
	if len(begun)+len(changed)+len(endedIDs) == 0 {
		return nil
	}
	return s.write(ctx, "record problems", func(t *tx) error {
		for _, v := range begun {
			v.ID, v.ClusterID, v.Until = fleet.NewID(), clusterID, time.Time{}
			insert, args := faultColumns(&v).insertInto("troubles")
			if _, err := t.ExecContext(ctx, insert+` ON CONFLICT DO NOTHING`, args...); err != nil {
				return err
			}
		}
		for _, v := range changed {
			if _, err := t.update(ctx, "troubles", v.ID, faultStatusColumns(&v)); err != nil {
				return err
			}
		}
		for _, id := range endedIDs {
			if _, err := t.ExecContext(ctx, `UPDATE troubles SET until = $2 WHERE id = $1 AND until = 0`, id, toMicros(s.now())); err != nil {
				return err
			}
		}
		t.markChanged("clusters", clusterID)
		_, err := t.ExecContext(ctx, `DELETE FROM troubles WHERE until <> 0 AND (until < $1 OR stage = $2)`, toMicros(s.now().Add(-faultRetention)), fleet.StageExpected)
		return err
	})
}
