package rollout

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Blocker is an operation that cannot go on without a person: it asks a question, or is a paused roll-out with no node in progress.
type Blocker struct {
	fleet.Operation
	PausedBy string   // "" if it asks
	Blocks   []string // its own ID, and the IDs of the operations that cannot end before it goes on
}

// Blockers lists the operations that need a person.
func (c *Controller) Blockers(ctx context.Context) (all []Blocker, err error) {
	active, err := c.ops.Store.Operations(ctx, store.OperationFilter{Active: true})
	if err != nil {
		return nil, err
	}
	for _, op := range active {
		pausedBy, err := c.pausedBy(ctx, op)
		if err != nil {
			return nil, err
		}
		if op.State == fleet.Asking || pausedBy != "" {
			all = append(all, Blocker{Operation: op, PausedBy: pausedBy})
		}
	}
	if len(all) == 0 {
		return nil, nil
	}

	behind := map[string]string{}
	for _, op := range active {
		if behind[op.ID], err = c.ops.AwaitedLockHolder(ctx, op); err != nil {
			return nil, err
		}
	}
	for i := range all {
		all[i].Blocks = FindBlocked(all[i].Operation, active, behind)
	}
	return all, nil
}

// pausedBy returns who has paused op, if it waits for nothing else.
func (c *Controller) pausedBy(ctx context.Context, op fleet.Operation) (string, error) {
	if op.ServerID != "" || op.State != fleet.Waiting {
		return "", nil
	}
	control, err := c.ControlOf(ctx, op.ID)
	if err != nil || control.StoppedBy != "" || op.WaitingFor != control.pauseReason() {
		return "", err
	}
	return control.PausedBy, nil
}

// FindBlocked returns the IDs of blocker and of all operations that wait for it, also through others: parents, operations that
// wait for a lock, and the installs of a cluster that is being bootstrapped. behind maps an operation to the holder of its lock.
func FindBlocked(blocker fleet.Operation, active []fleet.Operation, behind map[string]string) (ids []string) {
	ids = []string{blocker.ID}
	for queue := []fleet.Operation{blocker}; len(queue) > 0; queue = queue[1:] {
		first := queue[0]
		for _, op := range active {
			needsEtcd := first.Kind == verb.Bootstrap.Kind && op.Kind == verb.Install.Kind && op.ClusterID == first.ClusterID
			if (op.ID == first.ParentID || behind[op.ID] == first.ID || needsEtcd) && !slices.Contains(ids, op.ID) {
				ids, queue = append(ids, op.ID), append(queue, op)
			}
		}
	}
	return ids
}
