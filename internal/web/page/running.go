package page

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Running is how much is going on, for the top of every page.
type Running struct {
	Active int    // operations that are not final
	Asking int    // those of them that ask a person
	Key    string // differs when the drawer has something else to show
}

const (
	drawerShown  = 20 // operations of a kind in the drawer
	DrawerLately = 5
)

// UnderWay reads what asks and what runs, the newest of each; nothing is read when counts say that there is nothing.
func (s *Site) UnderWay(ctx context.Context, r Running) (asking, active []fleet.Operation, err error) {
	if r.Asking > 0 {
		asking, err = s.Store.Operations(ctx, store.OperationFilter{States: []fleet.OperationState{fleet.Asking}, Limit: drawerShown})
	}
	if err == nil && r.Active > r.Asking {
		active, err = s.Store.Operations(ctx, store.OperationFilter{
			States: []fleet.OperationState{fleet.Pending, fleet.Running, fleet.Waiting}, Limit: drawerShown,
		})
	}
	return asking, active, err
}

// Running reads how much is going on.
func (s *Site) running(ctx context.Context) (Running, error) {
	counts, err := s.Store.OperationCounts(ctx)
	if err != nil {
		return Running{}, err
	}
	r := RunningOf(counts)
	asking, active, err := s.UnderWay(ctx, r)
	key := []any{counts}
	for _, op := range append(asking, active...) {
		key = append(key, op.ID, op.State, StepDetail(op))
	}
	r.Key = KeyOf(key)
	return r, err
}

func RunningOf(counts map[fleet.OperationState]int) Running {
	r := Running{Asking: counts[fleet.Asking]}
	for state, n := range counts {
		if !state.IsFinal() {
			r.Active += n
		}
	}
	return r
}

func runningPart(r Running) Part { return PartOf("running", r, runningBadge) }
