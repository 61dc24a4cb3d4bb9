package operation

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// LockPodMoves takes the cluster's lock for taking down a node whose pods must move, and holds it until the operation ends. Two
// nodes that go down together cannot take each other's pods. A roll-out that takes down several at a time holds the lock for all
// of them.
func (r *Runner) LockPodMoves(ctx context.Context, run *workflow.Run, req Request) error {
	if parent := run.Operation().ParentID; parent != "" {
		holder, err := r.Store.Setting(ctx, podMovesLockKey(req.Cluster))
		if err != nil || strings.HasPrefix(holder, parent+" ") {
			return err
		}
	}
	return r.acquireLock(ctx, run, podMovesLockKey(req.Cluster), "another node of "+req.Cluster.Name+" to come back", func(last fleet.Operation) error {
		return r.waitForNodeLeftDown(ctx, run, last)
	})
}

func podMovesLockKey(c fleet.Cluster) string { return "node-away." + c.ID }

// UnlockPodMoves releases a roll-out's lock before the roll-out ends, so that others can take a node down while none of its own is.
func (r *Runner) UnlockPodMoves(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	holder, err := r.Store.Setting(ctx, podMovesLockKey(cluster))
	if err != nil || !strings.HasPrefix(holder, run.ID()+" ") {
		return err
	}
	_, err = r.Store.CompareAndSwapSetting(ctx, podMovesLockKey(cluster), holder, "")
	return err
}

// WaitForFailedNode waits, as LockPodMoves does, for a node that the last lock holder left down. It does not take the lock.
func (r *Runner) WaitForFailedNode(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	_, last, err := r.lockHolder(ctx, podMovesLockKey(cluster))
	if err != nil || last == nil {
		return err
	}
	return r.waitForNodeLeftDown(ctx, run, *last)
}

// waitForNodeLeftDown waits for the node that the previous lock holder left down when it failed, if this operation was requested
// before that failure. The same problem may affect all nodes, and they would go down one after the other.
func (r *Runner) waitForNodeLeftDown(ctx context.Context, run *workflow.Run, previous fleet.Operation) error {
	if previous.State != fleet.Failed || previous.FinishedAt.Before(run.Operation().CreatedAt) {
		return nil
	}
	s, err := r.Store.Server(ctx, previous.ServerID)
	if fleet.KindOf(err) == fleet.NotFound || err == nil && !s.IsNode() {
		return nil
	}
	if err != nil {
		return err
	}
	why, err := r.NotReadyReason(ctx, s)
	if err != nil {
		why = talos.ErrorText(err)
	}
	if why == "" {
		return nil
	}
	return r.WaitAtMost(fmt.Sprintf("node %s to be Ready (%s): its %s has failed", s.Hostname(), why, verb.ByKind(previous.Kind).Noun),
		lockPollInterval, failedNodeTimeout).
		WithNote("To continue without it, cancel this and start it again").WithHint("%s", RetryCommand(run))
}

// failedNodeTimeout is how long a person has to repair a node that a failed operation left down.
const failedNodeTimeout = time.Hour

// acquireLock takes an exclusive lock that is held until the operation ends, or returns a pause with the message waitingFor.
// checkPrevious inspects what the previous, finished holder left behind.
//
// The stored value is the holder's ID and a token that changes each time. So a finished operation that is retried cannot keep a
// lock that another one takes at the same moment.
func (r *Runner) acquireLock(ctx context.Context, run *workflow.Run, lockKey, waitingFor string, checkPrevious func(last fleet.Operation) error) error {
	oldValue, last, err := r.lockHolder(ctx, lockKey)
	if err != nil {
		return err
	}

	if last != nil && last.ID != run.ID() {
		if !last.State.IsFinal() { // it may take long: a CA rotation waits for people
			wait := lockWait{Holder: last.ID, Reason: fmt.Sprintf("%s: operation %s (%s) goes first", waitingFor, last.ID, verb.ByKind(last.Kind).Noun)}
			return cmp.Or[error](lockWaitKey.SetBuffered(run, wait), r.Wait(wait.Reason, lockPollInterval))
		}
		if err := checkPrevious(*last); err != nil {
			return err
		}
	}
	if acquired, err := r.Store.CompareAndSwapSetting(ctx, lockKey, oldValue, run.ID()+" "+fleet.NewID()); acquired || err != nil {
		return err
	}
	return r.Wait(waitingFor, lockPollInterval)
}

// lockWait is an operation's last wait for a lock. It lasts as long as the operation waits for this reason.
type lockWait struct {
	Holder string `json:"holder"`
	Reason string `json:"reason"`
}

const lockWaitKey workflow.Key[lockWait] = "lock wait"

// AwaitedLockHolder returns the ID of the operation whose lock op waits for, or "".
func (r *Runner) AwaitedLockHolder(ctx context.Context, op fleet.Operation) (string, error) {
	wait, found, err := lockWaitKey.Read(ctx, r.Store, op.ID)
	if err != nil || !found || wait.Reason != op.WaitingFor {
		return "", err
	}
	return wait.Holder, nil
}

// lockHolder returns the lock's stored value and its current or last holder, which is nil if there is none or it was deleted.
func (r *Runner) lockHolder(ctx context.Context, lockKey string) (value string, last *fleet.Operation, err error) {
	value, err = r.Store.Setting(ctx, lockKey)
	id, _, _ := strings.Cut(value, " ")
	if err != nil || id == "" {
		return value, nil, err
	}
	op, err := r.Store.Operation(ctx, id)
	if fleet.KindOf(err) == fleet.NotFound {
		return value, nil, nil
	}
	return value, &op, err
}
