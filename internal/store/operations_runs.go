package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// OperationsByID lists the operations with the given IDs, oldest first, without their steps. It omits unknown IDs.
func (s *Store) OperationsByID(ctx context.Context, ids []string) ([]fleet.Operation, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	f := filter{}
	whereIDIn(&f, "id", ids)
	all, err := selectAll(ctx, s.reader, operationColumns, `operations`+f.where()+` ORDER BY created_at, id`, f.args...)
	return all, s.wrapError("read operations", err)
}

// OperationsBetween lists the operations of first's kind that its actor started from first to last, oldest first, without their steps.
func (s *Store) OperationsBetween(ctx context.Context, first, last fleet.Operation) ([]fleet.Operation, error) {
	all, err := selectAll(ctx, s.reader, operationColumns,
		`operations WHERE kind = $1 AND actor = $2 AND parent_id = '' AND created_at BETWEEN $3 AND $4 ORDER BY created_at, id`,
		first.Kind, first.Actor, toMicros(first.CreatedAt), toMicros(last.CreatedAt))
	return all, s.wrapError("list operations that started together", err)
}

// hasActiveParentSQL matches an operation that is part of an unfinished one.
const hasActiveParentSQL = `(parent_id <> '' AND EXISTS (
	SELECT 1 FROM operations parent WHERE parent.id = operations.parent_id AND parent.state NOT IN ('succeeded', 'failed', 'cancelled')))`

// ActiveRuns lists the unfinished operations that neither ask nor are part of another unfinished operation, newest first.
func (s *Store) ActiveRuns(ctx context.Context, limit int) ([]fleet.Operation, error) {
	all, err := selectAll(ctx, s.reader, operationColumns,
		`operations WHERE state IN ('pending', 'running', 'waiting') AND NOT `+hasActiveParentSQL+` ORDER BY created_at DESC, id DESC LIMIT $1`, limit)
	return all, s.wrapError("list active operations", err)
}

// ActiveOperationIDsWithStep lists the unfinished operations of servers that have a step of this name.
func (s *Store) ActiveOperationIDsWithStep(ctx context.Context, step string) ([]string, error) {
	ids, err := queryAll(ctx, s.reader, scanText, `SELECT id FROM operations
		WHERE server_id <> '' AND state NOT IN ('succeeded', 'failed', 'cancelled')
		AND EXISTS (SELECT 1 FROM operation_steps WHERE operation_id = operations.id AND name = $1)`, step)
	return ids, s.wrapError("list operations by their steps", err)
}

// FinishedRuns lists the finished operations that are not part of another, newest first.
func (s *Store) FinishedRuns(ctx context.Context, limit int) ([]fleet.Operation, error) {
	all, err := selectAll(ctx, s.reader, operationColumns,
		`operations WHERE state IN ('succeeded', 'failed', 'cancelled') AND parent_id = '' ORDER BY created_at DESC, id DESC LIMIT $1`, limit)
	return all, s.wrapError("list finished operations", err)
}

// CountActiveChildren counts the unfinished operations that are part of another unfinished operation.
func (s *Store) CountActiveChildren(ctx context.Context) (n int, err error) {
	err = s.reader.QueryRowContext(ctx, `SELECT COUNT(*) FROM operations WHERE state IN ('pending', 'running', 'waiting', 'asking') AND `+hasActiveParentSQL).Scan(&n)
	return n, s.wrapError("count child operations", err)
}
