package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// OverlapQuery selects related operations that were active during a time span.
type OverlapQuery struct {
	ClusterID string // if empty, select by Kind and Actor instead
	Kind      string
	Actor     string
	From, To  time.Time // a zero To is now
	Limit     int
}

// OverlappingOperations lists the operations that the query selects, oldest first, with their steps.
func (s *Store) OverlappingOperations(ctx context.Context, q OverlapQuery) ([]fleet.Operation, error) {
	f := filter{}
	if q.ClusterID != "" {
		f.and("cluster_id = $?", q.ClusterID)
	} else {
		f.and("kind = $?", q.Kind)
		f.and("actor = $?", q.Actor)
	}

	f.and("(finished_at = 0 OR finished_at >= $?)", toMicros(q.From))
	if !q.To.IsZero() {
		f.and("created_at <= $?", toMicros(q.To))
	}
	where := f.where()
	clause := where + ` ORDER BY created_at, id` + f.limitOffset(q.Limit, 0)
	t, err := s.reader.begin(ctx)
	if err != nil {
		return nil, s.wrapError("list operations in a time range", err)
	}
	defer t.Rollback()

	all, err := selectAll(ctx, t, operationColumns, `operations`+clause, f.args...)
	if err != nil {
		return nil, s.wrapError("list operations in a time range", err)
	}
	return all, s.wrapError("list operation steps in a time range", loadSteps(ctx, t, all, clause, f.args))
}

// loadSteps fills in the steps of the operations that clause selects, in one statement.
func loadSteps(ctx context.Context, q queryer, all []fleet.Operation, clause string, args []any) error {
	type stepOf struct {
		operation string
		fleet.OperationStep
	}
	steps, err := selectAll(ctx, q, func(p *stepOf) columns {
		return append(stepColumns(&p.OperationStep), column{"operation_id", &p.operation})
	}, `operation_steps WHERE operation_id IN (SELECT id FROM operations`+clause+`) ORDER BY operation_id, position`, args...)
	if err != nil {
		return err
	}
	indexByID := map[string]int{}
	for i := range all {
		indexByID[all[i].ID] = i
	}
	for _, p := range steps {
		if i, ok := indexByID[p.operation]; ok {
			all[i].Steps = append(all[i].Steps, p.OperationStep)
		}
	}
	return nil
}

// OperationValue returns a value that an operation saved, or nil.
func (s *Store) OperationValue(ctx context.Context, id, name string) ([]byte, error) {
	all, err := s.readOperationValues(ctx, s.reader, id)
	return all[name], s.wrapError("read value "+name+" of operation "+id, err)
}
