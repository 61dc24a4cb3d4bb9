package store

import (
	"context"
	"time"
)

// ReadinessChange is a moment at which a node became Ready or stopped being Ready.
type ReadinessChange struct {
	At    time.Time
	Ready bool
}

// ReadinessChanges lists the changes of a cluster's current nodes since the given time, oldest first.
func (s *Store) ReadinessChanges(ctx context.Context, clusterID string, since time.Time) ([]ReadinessChange, error) {
	all, err := queryAll(ctx, s.reader, func(r row) (t ReadinessChange, err error) { return t, r.Scan(timeAdapter{&t.At}, &t.Ready) }, `
		SELECT at, verb = 'server.ready' FROM events
			WHERE at >= $2 AND verb IN ('server.ready', 'server.unhealthy') AND target_id IN (SELECT id FROM servers WHERE cluster_id = $1)
		UNION ALL SELECT finished_at, TRUE FROM operations
			WHERE finished_at >= $2 AND cluster_id = $1 AND kind = 'server.install' AND state = 'succeeded' AND server_id IN (SELECT id FROM servers WHERE cluster_id = $1)
		ORDER BY 1`, clusterID, toMicros(since))
	return all, s.wrapError("read when nodes of cluster "+clusterID+" were Ready", err)
}
