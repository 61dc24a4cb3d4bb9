package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// AloneVerb is the verb of the event of a person who went on without a second one.
const AloneVerb = "operation.alone"

// RequiresApproval reports whether a cluster requires a second person's yes. The answer does not depend on the scope of ctx.
func (s *Store) RequiresApproval(ctx context.Context, clusterID string) (bool, error) {
	found, err := queryAll(rights.Unscoped(ctx), s.reader, scanText, `SELECT cluster_id FROM approval_clusters WHERE cluster_id = $1`, clusterID)
	return len(found) > 0, s.wrapError("read whether cluster "+clusterID+" requires approval", err)
}

// RequireApproval sets whether a cluster requires a second person's yes.
func (e *Edit) RequireApproval(ctx context.Context, clusterID string, required bool) error {
	statement := `DELETE FROM approval_clusters WHERE cluster_id = $1`
	if required {
		statement = `INSERT INTO approval_clusters (cluster_id) VALUES ($1) ON CONFLICT (cluster_id) DO NOTHING`
	}
	e.t.watch(ctx, "approval_clusters", clusterID)
	_, err := e.t.ExecContext(ctx, statement, clusterID)
	if isForeignKeyViolation(err) {
		return notFoundError("cluster", clusterID)
	}
	e.t.markChanged("clusters", clusterID)
	return err
}

// OperationPersonID returns the ID of the person who started, retried or answered an operation last, or "" if no person did.
func (s *Store) OperationPersonID(ctx context.Context, id string) (string, error) {
	found, err := queryAll(ctx, s.reader, scanText, `SELECT person_id FROM operations WHERE id = $1`, id)
	switch {
	case err != nil:
		return "", s.wrapError("read who started operation "+id, err)
	case len(found) == 0:
		return "", notFoundError("operation", id)
	}
	return found[0], nil
}

// callerColumns returns the column that makes the caller an operation's person, if there is a caller.
func callerColumns(ctx context.Context) columns {
	if caller := rights.CallerOf(ctx); caller != nil {
		return columns{{"person_id", caller.PersonID}}
	}
	return nil
}

// AloneEvents lists the events with AloneVerb since a time, oldest first.
func (s *Store) AloneEvents(ctx context.Context, since time.Time) ([]fleet.Event, error) {
	all, err := selectAll(ctx, s.reader, eventColumns, `events WHERE verb = '`+AloneVerb+`' AND at >= $1 ORDER BY at`, toMicros(since)) // a literal, for the partial index
	return all, s.wrapError("list break-glass overrides", err)
}
