package operation

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Values of an operation.
const (
	networkKey = "network" // the changes of the network that it gives to its node
	RetriedKey = "retried" // when a person last had it tried again
)

// AwaitFirst lets one node of a cluster get a change of its network before the others. An operation goes on if it is the first, or if the
// first has succeeded with the same changes since it was ordered. It fails if the first has ended otherwise since then.
func (o *Runner) AwaitFirst(ctx context.Context, run *workflow.Run, in Order, changes []string) error {
	place := "network-first." + in.Cluster.ID
	_, first, err := o.holder(ctx, place)
	if err != nil {
		return err
	}
	if first != nil && first.ID != run.ID() {
		if proven, err := o.provenBy(ctx, run, *first, changes); err != nil || proven {
			return err
		}
	}

	if err := run.Set(ctx, networkKey, changes); err != nil {
		return err
	}
	return o.takeOnly(ctx, run, place, "another node of "+in.Cluster.Name+" to prove the change of the network", func(last fleet.Operation) error {
		return o.checkFirst(ctx, run, in, last)
	})
}

// provenBy reports whether first has succeeded with the same changes since this operation, or its roll-out, was ordered.
func (o *Runner) provenBy(ctx context.Context, run *workflow.Run, first fleet.Operation, changes []string) (proven bool, err error) {
	order := run.Operation()
	if order.ParentID != "" {
		if order, err = o.Store.Operation(ctx, order.ParentID); err != nil {
			return false, err
		}
	}
	if first.State != fleet.Succeeded || first.FinishedAt.Before(order.CreatedAt) {
		return false, nil
	}
	data, err := o.Store.OperationValue(ctx, first.ID, networkKey)
	if err != nil || len(data) == 0 {
		return false, err
	}
	var given []string
	err = json.Unmarshal(data, &given)
	return slices.Equal(given, changes), err
}

// checkFirst stops an operation that was ordered, or tried again, before the first one was known to have failed.
func (o *Runner) checkFirst(ctx context.Context, run *workflow.Run, in Order, first fleet.Operation) error {
	ordered := run.Operation().CreatedAt
	if _, err := run.Get(RetriedKey, &ordered); err != nil {
		return err
	}
	if first.State == fleet.Succeeded || !first.FinishedAt.After(ordered) {
		return nil
	}
	name := "another node"
	if s, err := o.Store.Server(ctx, first.ServerID); err == nil {
		name = s.Name
	}
	return fleet.Errorf(fleet.Refused, "%s has not got the config: it changes the network, and %s, which went first, has not proven that", in.Server.Name, name).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused, Servers: []string{name}}).
		WithHint("see what became of the first: %s. When that is mended: %s", fleet.Command("operation show", first.ID), Again(run))
}
