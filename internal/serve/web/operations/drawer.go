package operations

import (
	"context"
	"net/http"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
)

// drawerData is the view model of the drawer. A roll-out is one entry.
type drawerData struct {
	Asking, Running, Finished []progress.OperationRow
	Omitted                   int // unfinished operations that are not listed
}

const maxDrawerFinished = 5

// ServeDrawer responds with the content of the drawer.
func (s *Site) ServeDrawer(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	activity, err := s.LoadActivity(ctx)
	if err != nil {
		return err
	}
	asking, err := s.attributeToParents(ctx, activity.Questions)
	if err != nil {
		return err
	}
	running := slices.DeleteFunc(activity.Running, func(op fleet.Operation) bool { return indexOf(asking, op.ID) >= 0 })
	finished, err := s.Store.FinishedRuns(ctx, maxDrawerFinished)
	if err != nil {
		return err
	}

	rows, err := s.ops.OperationRows(ctx, slices.Concat(asking, running, finished), page.Names{})
	if err != nil {
		return err
	}
	active := len(asking) + len(running)
	d := drawerData{Asking: rows[:len(asking)], Running: rows[len(asking):active], Finished: rows[active:], Omitted: activity.Active - active}
	return page.WriteHTML(ctx, w, http.StatusOK, drawerList(d))
}

// attributeToParents replaces each asking child with its unfinished parent, whose page shows the question.
func (s *Site) attributeToParents(ctx context.Context, asking []fleet.Operation) (all []fleet.Operation, err error) {
	var parentIDs []string
	for _, op := range asking {
		parentIDs = append(parentIDs, op.ParentID)
	}
	parents, err := s.Store.OperationsByID(ctx, parentIDs)
	if err != nil {
		return nil, err
	}

	for _, op := range asking {
		if i := indexOf(parents, op.ParentID); i >= 0 && !parents[i].State.IsFinal() {
			question := op.Question
			op = parents[i]
			op.State, op.Question = fleet.Asking, question
		}
		if indexOf(all, op.ID) < 0 {
			all = append(all, op)
		}
	}
	return all, nil
}

func indexOf(ops []fleet.Operation, id string) int {
	return slices.IndexFunc(ops, func(op fleet.Operation) bool { return op.ID == id })
}
