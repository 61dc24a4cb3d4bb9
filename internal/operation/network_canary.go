package operation

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Keys of operation values.
const (
	networkKey = "network" // the network changes that the operation applies to its node
	RetriedKey = "retried" // when a person last retried the operation
)

// WaitForNetworkCanary lets one node of a cluster, the canary, get a network change before the others. An operation proceeds if
// it is the canary, or if the canary has succeeded with the same changes since the operation was requested. It fails if the
// canary has since ended in any other way.
func (o *Runner) WaitForNetworkCanary(ctx context.Context, run *workflow.Run, req Request, changes []string) error {
	lockKey := "network-first." + req.Cluster.ID
	_, first, err := o.lockHolder(ctx, lockKey)
	if err != nil {
		return err
	}
	if first != nil && first.ID != run.ID() {
		if proven, err := o.isProvenByCanary(ctx, run, *first, changes); err != nil || proven {
			return err
		}
	}

	if err := run.Set(ctx, networkKey, changes); err != nil {
		return err
	}
	return o.acquireLock(ctx, run, lockKey, "another node of "+req.Cluster.Name+" to prove the change of the network", func(last fleet.Operation) error {
		return o.checkCanaryResult(ctx, run, req, last)
	})
}

// isProvenByCanary reports whether first has succeeded with the same changes since this operation, or its roll-out, was requested.
func (o *Runner) isProvenByCanary(ctx context.Context, run *workflow.Run, first fleet.Operation, changes []string) (proven bool, err error) {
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

// checkCanaryResult stops an operation that was requested or retried before the canary's failure was known.
func (o *Runner) checkCanaryResult(ctx context.Context, run *workflow.Run, req Request, first fleet.Operation) error {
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
	return fleet.Errorf(fleet.Refused, "%s has not got the config: it changes the network, and %s, which went first, has not proven that", req.Server.Name, name).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused, Servers: []string{name}}).
		WithHint("see what became of the first: %s. When that is mended: %s", fleet.Command("operation show", first.ID), RetryCommand(run))
}
