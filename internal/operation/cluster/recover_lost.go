package cluster

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// giveUp records which control planes a recovery goes on without, so that nobody starts them here again. It comes right before the
// first deletion: until then each of them is welcome back.
func (o *Operations) giveUp(ctx context.Context, run *workflow.Run, r ruins, names []string) error {
	lost := slices.DeleteFunc(slices.Clone(r.Servers), func(s fleet.Server) bool { return s.IsLost() || !slices.Contains(names, s.Name) })
	for _, s := range lost {
		busy, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Active: true, Limit: 1})
		if err != nil {
			return err
		}
		if len(busy) > 0 { // somebody may be switching it on
			return fleet.Errorf(fleet.Refused, "%s was said to be lost, and another operation works on it: %s", s.Name, verb.Of(busy[0].Kind).Noun).
				WithCause(fleet.Cause{Code: fleet.CodeBusy, Servers: []string{s.Name}}).
				WithHint("nothing is deleted yet. See whether it comes back: %s. If not, cancel that, then: %s", fleet.Command("operation show", busy[0].ID), operation.RetryCommand(run))
		}
	}

	for _, s := range lost {
		if err := o.Store.SetLost(ctx, s.ID, s.NewLostRecord(o.Now())); err != nil {
			return err
		}
		run.Log(ctx, "%s is given up as lost", s.Name)
	}
	return nil
}

// clearLoss ends the loss of control planes that an earlier recovery gave up, and that this one has emptied.
func (o *Operations) clearLoss(ctx context.Context, emptied []fleet.Server) error {
	for _, s := range emptied {
		if !s.IsLost() {
			continue
		}
		if err := o.Store.SetLost(ctx, s.ID, fleet.LostRecord{}); err != nil {
			return err
		}
	}
	return nil
}
