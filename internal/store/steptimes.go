package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// StepTime is when a step of an operation was done.
type StepTime struct {
	OperationID string
	Provider    fleet.Provider // of its server, "" if it has none, or it is gone
	Step        string
	Started     time.Time
	Finished    time.Time
	// Bootstrapped is when the operation's cluster was; zero: it was not, or there is none.
	Bootstrapped time.Time
}

func stepTimeColumns(v *StepTime) columns {
	return columns{
		{"step.operation_id", &v.OperationID},
		{"COALESCE(server.provider, '')", &v.Provider},
		{"step.name", &v.Step},
		{"step.started_at", moment{&v.Started}},
		{"step.finished_at", moment{&v.Finished}},
		{"COALESCE(cluster.bootstrapped_at, 0)", moment{&v.Bootstrapped}},
	}
}

// StepTimes reads the steps of the newest operations of a kind that succeeded, at most so many operations.
func (s *Store) StepTimes(ctx context.Context, kind string, operations int) ([]StepTime, error) {
	all, err := selectAll(ctx, s.reader, stepTimeColumns, `operation_steps step
		JOIN operations op ON op.id = step.operation_id
		LEFT JOIN servers server ON server.id = op.server_id
		LEFT JOIN clusters cluster ON cluster.id = op.cluster_id
		WHERE step.state = 'succeeded' AND op.id IN (
			SELECT id FROM operations WHERE kind = $1 AND state = 'succeeded' ORDER BY created_at DESC, id DESC LIMIT $2)
		ORDER BY op.created_at DESC, op.id DESC, step.position`, kind, operations)
	return all, s.explain("read how long steps took", err)
}
