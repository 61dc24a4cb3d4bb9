package operation

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// LockPodMoves takes the cluster's lock for taking down a node whose pods must move, and holds it until the operation ends. Two
// nodes that go down together cannot take each other's pods. A roll-out that takes down several at a time holds the lock for all
// of them.
func (o *Runner) LockPodMoves(ctx context.Context, run *workflow.Run, req Request) error {
	if parent := run.Operation().ParentID; parent != "" {
		holder, err := o.Store.Setting(ctx, podMovesLockKey(req.Cluster))
		if err != nil || strings.HasPrefix(holder, parent+" ") {
			return err
		}
	}
	return o.acquireLock(ctx, run, podMovesLockKey(req.Cluster), "another node of "+req.Cluster.Name+" to be back", func(last fleet.Operation) error {
		return o.waitForNodeOf(ctx, run, last)
	})
}

func podMovesLockKey(c fleet.Cluster) string { return "node-away." + c.ID }

// UnlockPodMoves releases a roll-out's lock before the roll-out ends, so that others can take a node down while none of its own is.
func (o *Runner) UnlockPodMoves(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	was, err := o.Store.Setting(ctx, podMovesLockKey(cluster))
	if err != nil || !strings.HasPrefix(was, run.ID()+" ") {
		return err
	}
	_, err = o.Store.CompareAndSwapSetting(ctx, podMovesLockKey(cluster), was, "")
	return err
}

// WaitForFailedNode waits, as LockPodMoves does, for a node that the last lock holder left down. It does not take the lock.
func (o *Runner) WaitForFailedNode(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	_, last, err := o.lockHolder(ctx, podMovesLockKey(cluster))
	if err != nil || last == nil {
		return err
	}
	return o.waitForNodeOf(ctx, run, *last)
}

// waitForNodeOf waits for the node that the failed operation last left down, if this operation was requested before that
// failure. The same problem may affect all nodes, and they would go down one after the other.
func (o *Runner) waitForNodeOf(ctx context.Context, run *workflow.Run, last fleet.Operation) error {
	if last.State != fleet.Failed || last.FinishedAt.Before(run.Operation().CreatedAt) {
		return nil
	}
	s, err := o.Store.Server(ctx, last.ServerID)
	if fleet.KindOf(err) == fleet.NotFound || err == nil && !s.IsNode() {
		return nil
	}
	if err != nil {
		return err
	}
	why, err := o.NotReadyReason(ctx, s)
	if err != nil {
		why = talos.ErrorText(err)
	}
	if why == "" {
		return nil
	}
	return workflow.Wait(fmt.Sprintf("node %s to be Ready (%s): its %s has failed", s.Hostname(), why, verb.ByKind(last.Kind).Noun), o.Paced(lockPollInterval)).
		WithNote("To go on without it, cancel this and order it again").WithTimeout(o.Paced(failedNodeTimeout)).WithHint("%s", RetryCommand(run))
}

// failedNodeTimeout is how long a person has to repair a node that a failed operation left down.
const failedNodeTimeout = time.Hour

// acquireLock takes an exclusive lock that is held until the operation ends, or returns a pause with the message waitingFor.
// checkPrevious inspects what the previous, finished holder left behind.
//
// The stored value is the holder's ID and a token that changes each time. So a finished operation that is retried cannot keep a
// lock that another one takes at the same moment.
func (o *Runner) acquireLock(ctx context.Context, run *workflow.Run, lockKey, waitingFor string, checkPrevious func(last fleet.Operation) error) error {
	was, last, err := o.lockHolder(ctx, lockKey)
	if err != nil {
		return err
	}

	if last != nil && last.ID != run.ID() {
		if !last.State.IsFinal() { // it may take long: a CA rotation waits for people
			return workflow.Wait(fmt.Sprintf("%s: operation %s (%s) has its place", waitingFor, last.ID, verb.ByKind(last.Kind).Noun), o.Paced(lockPollInterval))
		}
		if err := checkPrevious(*last); err != nil {
			return err
		}
	}
	if acquired, err := o.Store.CompareAndSwapSetting(ctx, lockKey, was, run.ID()+" "+fleet.NewID()); acquired || err != nil {
		return err
	}
	return workflow.Wait(waitingFor, o.Paced(lockPollInterval))
}

// lockHolder returns the lock's stored value and its current or last holder, which is nil if there is none or it was deleted.
func (o *Runner) lockHolder(ctx context.Context, lockKey string) (value string, last *fleet.Operation, err error) {
	value, err = o.Store.Setting(ctx, lockKey)
	id, _, _ := strings.Cut(value, " ")
	if err != nil || id == "" {
		return value, nil, err
	}
	op, err := o.Store.Operation(ctx, id)
	if fleet.KindOf(err) == fleet.NotFound {
		return value, nil, nil
	}
	return value, &op, err
}
