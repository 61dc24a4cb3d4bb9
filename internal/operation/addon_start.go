package operation

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// EnsureAddons returns the operation that applies a cluster's due add-ons, and starts it if none is active. The
// operation is zero if none is due, or the cluster is not running.
func (r *Runner) EnsureAddons(ctx context.Context, actor, clusterID string) (fleet.Operation, error) {
	active, err := r.activeAddonOperation(ctx, clusterID)
	if err != nil || active.ID != "" {
		return active, err
	}
	due, err := r.Store.ClustersWithDueAddons(ctx)
	if err != nil || !slices.Contains(due, clusterID) {
		return fleet.Operation{}, err
	}
	op, err := r.enqueueAddons(ctx, actor, clusterID)
	if fleet.KindOf(err) == fleet.Conflict {
		return r.activeAddonOperation(ctx, clusterID)
	}
	return op, err
}

// StartAddons is EnsureAddons for a change that was just saved. It returns the operation that has that change's outcome.
func (r *Runner) StartAddons(ctx context.Context, actor, clusterID string) (fleet.Operation, error) {
	// An active operation may be about to end without having seen the change. One that keeps running will see it.
	const polls, interval = 30, 100 * time.Millisecond
	var previous fleet.Operation
	for range polls {
		active, err := r.activeAddonOperation(ctx, clusterID)
		if err != nil || active.ID == "" || !wait.Sleep(ctx, interval) {
			break
		}
		previous = active
	}
	op, err := r.EnsureAddons(ctx, actor, clusterID)
	if err == nil && op.ID == "" {
		return previous, nil
	}
	return op, err
}

// StartDueAddons starts the changes that were saved just before a crash. It never repeats an attempt.
func (r *Runner) StartDueAddons(ctx context.Context) error {
	due, err := r.Store.ClustersWithDueAddons(ctx)
	for _, id := range due {
		_, startErr := r.EnsureAddons(ctx, "talos-manager", id)
		err = errors.Join(err, startErr)
	}
	return err
}

func (r *Runner) enqueueAddons(ctx context.Context, actor, clusterID string) (fleet.Operation, error) {
	if err := r.Store.CheckNotBeingDestroyed(ctx, clusterID); err != nil {
		return fleet.Operation{}, err
	}
	op, err := r.Enqueue(ctx, workflow.Request{Kind: verb.Addons.Kind, ClusterID: clusterID, Actor: actor})
	if err != nil {
		return op, err
	}
	return op, r.AuditRequested(ctx, op, "apply add-ons")
}

func (r *Runner) activeAddonOperation(ctx context.Context, clusterID string) (fleet.Operation, error) {
	all, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: clusterID, Kind: verb.Addons.Kind, Active: true})
	if len(all) == 0 {
		return fleet.Operation{}, err
	}
	return all[0], err
}
