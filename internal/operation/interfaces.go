package operation

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A feature with a package of its own takes these parts of the Runner, and does not embed it.

// Pacer makes a step wait.
type Pacer interface {
	Paced(d time.Duration) time.Duration
	Wait(what string, again time.Duration) *workflow.Pause
	WaitAtMost(what string, again, limit time.Duration) *workflow.Pause
	WaitIfBusy(err error, what string) error
}

// Starter starts operations, and asks for approvals.
type Starter interface {
	Enqueue(ctx context.Context, req workflow.Request) (fleet.Operation, error)
	Retry(ctx context.Context, actor, id string) error
	StartApproved(ctx context.Context, actor, kind, ref string, options []byte, losses ...string) (fleet.Operation, error)
	WithApproval(ctx context.Context, actor, clusterID, action, what, loss string, do func(context.Context) error) error
}

// StaleGuard keeps an older copy of the database from buying or deleting; see revision.go.
type StaleGuard interface {
	SyncRevisions(ctx context.Context)
	SyncRevision(ctx context.Context, accountID string) error
	CheckNotStale(ctx context.Context, run *workflow.Run, accountID string) error
}
