package operation

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// lockPollInterval is how often a waiting operation checks a lock or etcd again.
const lockPollInterval = 5 * time.Second

// LockControlPlane takes the cluster's lock for taking a control plane down, and holds it until the operation ends. An operation
// that ended before its control plane was back leaves etcd a member short, and the next one waits for that: see
// WaitUntilSafeToStop.
func (r *Runner) LockControlPlane(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	waitingFor := "another control plane of " + cluster.Name + " to come back"
	return r.acquireLock(ctx, run, "control-plane-away."+cluster.ID, waitingFor, func(last fleet.Operation) error {
		pending, err := r.isShutdownPending(ctx, last)
		if err == nil && pending {
			return r.Wait(waitingFor, lockPollInterval)
		}
		return err
	})
}

// isShutdownPending reports whether a finished operation may still take its control plane down. It may have been cancelled right
// after requesting the shutdown.
func (r *Runner) isShutdownPending(ctx context.Context, op fleet.Operation) (bool, error) {
	record, _, err := ShutdownKey.Read(ctx, r.Store, op.ID)
	if err != nil {
		return false, err
	}
	if record.BootID == "" || r.Now().After(record.RequestedAt.Add(r.Paced(maxShutdownDelay))) {
		return false, nil
	}
	s, err := r.Store.Server(ctx, op.ServerID)
	if fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	bootID, bootErr := r.BootID(ctx, s)
	return bootErr == nil && bootID == record.BootID, nil
}

// ShutdownRecord records a request to reboot or stop a node. It is stored under ShutdownKey.
type ShutdownRecord struct {
	BootID      string    `json:"before,omitempty"` // the boot that should end; "" if the node did not report it
	RequestedAt time.Time `json:"ordered,omitzero"` // just before the request was sent
}

// ShutdownKey is the key of the operation value that holds its ShutdownRecord.
const ShutdownKey workflow.Key[ShutdownRecord] = "away"

// maxShutdownDelay is how long a node may keep running after a stop request. Its pods get some minutes to terminate.
const maxShutdownDelay = 5 * time.Minute

// BootID queries the ID of the node's current boot.
func (r *Runner) BootID(ctx context.Context, s fleet.Server) (id string, err error) {
	err = r.WithNode(ctx, s, func(ctx context.Context, node *talos.Node) error {
		id, err = node.BootID(ctx)
		return err
	})
	return id, err
}

// ConfirmedBootID is like BootID for callers that act on a failure. It repeats a missed query.
func ConfirmedBootID(ctx context.Context, r *Runner, s fleet.Server) (id string, err error) {
	err = probe.RetryMissed(ctx, func() error {
		id, err = r.BootID(ctx, s)
		return err
	})
	return id, err
}
