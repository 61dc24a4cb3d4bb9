package cluster

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// markLost records the control planes that a recovery continues without, so that the manager does not start them again. It runs
// right before the first deletion; until then they may come back.
func (o *Operations) markLost(ctx context.Context, run *workflow.Run, survey memberSurvey, names []string) error {
	lost := slices.DeleteFunc(slices.Clone(survey.Servers), func(s fleet.Server) bool { return s.IsLost() || !slices.Contains(names, s.Name) })
	for _, s := range lost {
		busy, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Active: true, Limit: 1})
		if err != nil {
			return err
		}
		if len(busy) > 0 { // the operation may be powering it on
			return fleet.Errorf(fleet.Refused, "%s was declared lost, but has another active operation: %s", s.Name, verb.ByKind(busy[0].Kind).Noun).
				WithCause(fleet.Cause{Code: fleet.CodeBusy, Servers: []string{s.Name}}).
				WithHint("nothing has been deleted. See whether it comes back: %s. If not, cancel that operation, then: %s", fleet.Command("operation show", busy[0].ID), operation.RetryCommand(run))
		}
	}

	for _, s := range lost {
		if err := o.Store.SetLost(ctx, s.ID, s.NewLostRecord(o.Now())); err != nil {
			return err
		}
		run.Log(ctx, "marked %s as lost", s.Name)
	}
	return nil
}

// clearLostMarks clears the lost record of control planes that an earlier recovery gave up and this one has wiped.
func (o *Operations) clearLostMarks(ctx context.Context, wiped []fleet.Server) error {
	for _, s := range wiped {
		if !s.IsLost() {
			continue
		}
		if err := o.Store.SetLost(ctx, s.ID, fleet.LostRecord{}); err != nil {
			return err
		}
	}
	return nil
}
