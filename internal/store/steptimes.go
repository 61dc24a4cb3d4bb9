package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// StepTime is when a step of an operation started and finished.
type StepTime struct {
	OperationID string
	Provider    fleet.Provider // of its server; "" if there is none
	Step        string
	Started     time.Time
	Finished    time.Time
	// Bootstrapped is when the operation's cluster was bootstrapped. It is zero if it was not, or there is no cluster.
	Bootstrapped time.Time
}

func stepTimeColumns(v *StepTime) columns {
	return columns{
		{"step.operation_id", &v.OperationID},
		{"COALESCE(server.provider, '')", &v.Provider},
		{"step.name", &v.Step},
		{"step.started_at", timeAdapter{&v.Started}},
		{"step.finished_at", timeAdapter{&v.Finished}},
		{"COALESCE(cluster.bootstrapped_at, 0)", timeAdapter{&v.Bootstrapped}},
	}
}

// StepTimes returns the steps of the last limit successful operations of a kind, in all clusters.
func (s *Store) StepTimes(ctx context.Context, kind string, limit int) ([]StepTime, error) {
	all, err := selectAll(rights.Unscoped(ctx), s.reader, stepTimeColumns, `operation_steps step
		JOIN operations op ON op.id = step.operation_id
		LEFT JOIN servers server ON server.id = op.server_id
		LEFT JOIN clusters cluster ON cluster.id = op.cluster_id
		WHERE step.state = 'succeeded' AND op.id IN (
			SELECT id FROM operations WHERE kind = $1 AND state = 'succeeded' ORDER BY created_at DESC, id DESC LIMIT $2)
		ORDER BY op.created_at DESC, op.id DESC, step.position`, kind, limit)
	return all, s.wrapError("read step durations", err)
}
