package operation

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Keys of operation values.
const (
	networkKey workflow.Key[[]string]  = "network" // the network changes that the operation applies to its node
	RetriedKey workflow.Key[time.Time] = "retried" // when a person last retried the operation
)

// WaitForNetworkCanary lets one node of a cluster, the canary, get a network change before the others. An operation proceeds if
// it is the canary, or if the canary has succeeded with the same changes since the operation was requested. It fails if the
// canary has since ended in any other way.
func (r *Runner) WaitForNetworkCanary(ctx context.Context, run *workflow.Run, req Request, changes []string) error {
	lockKey := "network-first." + req.Cluster.ID
	_, canary, err := r.lockHolder(ctx, lockKey)
	if err != nil {
		return err
	}
	if canary != nil && canary.ID != run.ID() {
		if proven, err := r.isProvenByCanary(ctx, run, *canary, changes); err != nil || proven {
			return err
		}
	}

	if err := networkKey.Set(ctx, run, changes); err != nil {
		return err
	}
	return r.acquireLock(ctx, run, lockKey, "another node of "+req.Cluster.Name+" to confirm that the network change works", func(last fleet.Operation) error {
		return r.checkCanaryResult(ctx, run, req, last)
	})
}

// isProvenByCanary reports whether the canary has succeeded with the same changes since this operation, or its roll-out, was requested.
func (r *Runner) isProvenByCanary(ctx context.Context, run *workflow.Run, canary fleet.Operation, changes []string) (proven bool, err error) {
	requested := run.Operation()
	if requested.ParentID != "" {
		if requested, err = r.Store.Operation(ctx, requested.ParentID); err != nil {
			return false, err
		}
	}
	if canary.State != fleet.Succeeded || canary.FinishedAt.Before(requested.CreatedAt) {
		return false, nil
	}
	canaryChanges, found, err := networkKey.Read(ctx, r.Store, canary.ID)
	return found && slices.Equal(canaryChanges, changes), err
}

// checkCanaryResult stops an operation that was requested or retried before the canary's failure was known.
func (r *Runner) checkCanaryResult(ctx context.Context, run *workflow.Run, req Request, canary fleet.Operation) error {
	requestedAt, err := RetriedKey.GetOr(run, run.Operation().CreatedAt)
	if err != nil {
		return err
	}
	if canary.State == fleet.Succeeded || !canary.FinishedAt.After(requestedAt) {
		return nil
	}
	name := "another node"
	if s, err := r.Store.Server(ctx, canary.ServerID); err == nil {
		name = s.Name
	}
	return fleet.Errorf(fleet.Refused, "the config was not applied to %s: it changes the network, and %s, which went first, has not confirmed that it works", req.Server.Name, name).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused, Servers: []string{name}}).
		WithHint("check the first node: %s. When that is fixed: %s", fleet.Command("operation show", canary.ID), RetryCommand(run))
}
