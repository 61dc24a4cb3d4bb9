package page

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Activity counts the unfinished operations, for the top bar.
type Activity struct {
	Active    int    // unfinished operations
	Asking    int    // the subset that waits for an answer
	DrawerKey string // changes when the drawer's content does
}

const (
	maxDrawerRows   = 20 // per group of operations
	MaxDrawerRecent = 5
)

// ListActiveOperations returns the newest operations that wait for an answer and the newest other unfinished ones. It skips a
// query if the counts in activity show that it would be empty.
func (s *Site) ListActiveOperations(ctx context.Context, activity Activity) (asking, active []fleet.Operation, err error) {
	if activity.Asking > 0 {
		asking, err = s.Store.Operations(ctx, store.OperationFilter{States: []fleet.OperationState{fleet.Asking}, Limit: maxDrawerRows})
	}
	if err == nil && activity.Active > activity.Asking {
		active, err = s.Store.Operations(ctx, store.OperationFilter{
			States: []fleet.OperationState{fleet.Pending, fleet.Running, fleet.Waiting}, Limit: maxDrawerRows,
		})
	}
	return asking, active, err
}

func (s *Site) loadActivity(ctx context.Context) (Activity, error) {
	counts, err := s.Store.OperationCounts(ctx)
	if err != nil {
		return Activity{}, err
	}
	activity := ActivityFromCounts(counts)
	asking, active, err := s.ListActiveOperations(ctx, activity)
	key := []any{counts}
	for _, op := range append(asking, active...) {
		key = append(key, op.ID, op.State, StepDetail(op))
	}
	activity.DrawerKey = HashKey(key)
	return activity, err
}

func ActivityFromCounts(counts map[fleet.OperationState]int) Activity {
	activity := Activity{Asking: counts[fleet.Asking]}
	for state, n := range counts {
		if !state.IsFinal() {
			activity.Active += n
		}
	}
	return activity
}
