package operations

import (
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
)

// drawerData is what the drawer shows.
type drawerData struct {
	Asking, Active []progress.OperationRow
	Lately         []progress.OperationRow
	More           int // that ask or run, and are not shown
}

// RunningList answers the drawer with what is going on.
func (s *Site) RunningList(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	counts, err := s.Store.OperationCounts(ctx)
	if err != nil {
		return err
	}

	sum := page.ActivityFromCounts(counts)
	asking, active, err := s.ListActiveOperations(ctx, sum)
	if err != nil {
		return err
	}

	lately, err := s.Store.Operations(ctx, store.OperationFilter{
		States: []fleet.OperationState{fleet.Succeeded, fleet.Failed, fleet.Cancelled}, Limit: page.MaxDrawerRecent,
	})
	if err != nil {
		return err
	}

	rows, err := s.ops.OperationRows(ctx, append(append(asking, active...), lately...), page.Names{})
	if err != nil {
		return err
	}
	a, b := len(asking), len(asking)+len(active)
	d := drawerData{Asking: rows[:a], Active: rows[a:b], Lately: rows[b:], More: sum.Active - b}
	return page.WriteHTML(ctx, w, http.StatusOK, drawerList(d))
}
