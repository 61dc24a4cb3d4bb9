package page

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Activity describes the unfinished operations, for the top bar and its drawer. A roll-out and its children count as one.
type Activity struct {
	Active    int               // unfinished operations
	Asking    int               // questions that wait for an answer
	Questions []fleet.Operation // the newest operations that ask
	Running   []fleet.Operation // the newest other unfinished operations
	DrawerKey string            // changes when the drawer's content does
}

const maxDrawerRows = 20 // per group of operations

// LoadActivity reads the unfinished operations. Every page calls it, so it skips the queries that the counts show to be empty.
func (s *Site) LoadActivity(ctx context.Context) (a Activity, err error) {
	counts, err := s.Store.OperationCounts(ctx)
	if err != nil {
		return a, err
	}
	a.Asking = counts[fleet.Asking]
	if a.Asking > 0 {
		if a.Questions, err = s.Store.Operations(ctx, store.OperationFilter{States: []fleet.OperationState{fleet.Asking}, Limit: maxDrawerRows}); err != nil {
			return a, err
		}
	}

	a.Active = a.Asking + counts[fleet.Pending] + counts[fleet.Running] + counts[fleet.Waiting]
	if a.Active > a.Asking {
		children, err := s.Store.CountActiveChildren(ctx)
		if err != nil {
			return a, err
		}
		a.Active -= children
		if a.Running, err = s.Store.ActiveRuns(ctx, maxDrawerRows); err != nil {
			return a, err
		}
	}

	key := []any{counts}
	for _, op := range append(a.Questions, a.Running...) {
		key = append(key, op.ID, op.State, condition.DescribeProgress(op))
	}
	a.DrawerKey = HashKey(key)
	return a, nil
}
