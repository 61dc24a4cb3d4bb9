package workflow

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ErrFenced means that a slice wrote with a stale revision: another replica has the operation, or a person cancelled it. The
// slice stops at once and writes nothing more.
var ErrFenced = errors.New("another replica owns this operation")

// ErrNotDue means that an operation cannot be claimed now, because it is final, asking, waiting or leased.
var ErrNotDue = errors.New("operation is not due")

// Journal stores operations. Package store implements and tests it on SQLite and Postgres. Every method is one transaction.
type Journal interface {
	// CreateOperation stores a pending operation and its JSON input. If the server or cluster is busy, it returns a
	// fleet.Conflict that names the active operation. Partial unique indexes over non-final operations enforce this: on
	// ServerID, and on (ClusterID, Kind) for operations without a server.
	CreateOperation(ctx context.Context, op fleet.Operation, input []byte) error
	// Operation returns an operation with its steps, or fleet.NotFound.
	Operation(ctx context.Context, id string) (fleet.Operation, error)
	// ChildOperations lists the operations whose parent is id, oldest first.
	ChildOperations(ctx context.Context, id string) ([]fleet.Operation, error)
	// ClaimOperation claims an operation for one slice, or returns ErrNotDue. The operation must be pending, running, or waiting
	// with WaitUntil in the past. Any lease must have expired or been released (see ReleaseLeases). The operation becomes
	// running, with the next revision and a lease until now+lease. Leases are compared on a single clock, regardless of the
	// replicas' clocks.
	ClaimOperation(ctx context.Context, id, holder string, now time.Time, lease time.Duration) (Claim, error)
	// WriteOperation stores a slice's change. It returns ErrFenced if revision is stale.
	WriteOperation(ctx context.Context, id string, revision int64, change Change) error
	// CheckRevision returns ErrFenced if revision is stale. It writes nothing.
	CheckRevision(ctx context.Context, id string, revision int64) error
	// UpdateAndFence applies a change from outside a slice, such as a person's request. In one transaction it calls change with
	// the current record and increments the revision, which fences a running slice. The lease remains unless change releases it,
	// because the step may still be running. change returns an error (fleet.Conflict) to reject the request.
	UpdateAndFence(ctx context.Context, id string, change func(fleet.Operation) (Change, error)) error
	// DueOperations returns the ids of the operations that can be claimed now, oldest first.
	DueOperations(ctx context.Context, now time.Time, limit int) ([]string, error)
	// ReleaseLeases ends a holder's leases. On SQLite the previous process is certainly dead when a new one starts, so its
	// operations can resume at once.
	ReleaseLeases(ctx context.Context, holder string) error
}

// Claim is an operation held for one slice.
type Claim struct {
	Operation fleet.Operation
	Input     []byte            // JSON, as given at creation
	Values    map[string][]byte // JSON, as saved by earlier steps
	Revision  int64
	TakenOver bool // the previous holder died in the middle of a step
}

// Change is one write to an operation. Nil and zero fields stay unchanged.
type Change struct {
	State      fleet.OperationState
	Step       *string
	WaitingFor *string
	WaitUntil  *time.Time
	Question   *fleet.Question
	Answer     *string
	Error      *string
	Hint       *string
	Cause      fleet.Cause // written only together with Error
	Done       *int64
	Total      *int64
	Unit       *string
	Outcome    *string
	Steps      []fleet.OperationStep // upserted by name, in the order first seen
	StepOrder  []string              // the names of all steps, if their order changes; only together with Steps
	Log        []fleet.LogLine       // appended; the journal assigns Seq
	Values     map[string][]byte     // upserted; a nil value deletes
	Events     []fleet.Event         // appended; only for UpdateAndFence
	Lease      *time.Time            // new expiry of the lease
	Release    bool                  // ends the lease
	Finished   *time.Time
}
