package operation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// An account's intent is everything in the database that can buy or delete a server without further confirmation. Each
// change of it increments a revision, which is then copied to the provider. That exposes an older copy of the database.

// revisionTimeout keeps an unreachable provider from delaying a request, a start or a shutdown.
const revisionTimeout = 5 * time.Second

type revisionCheck struct {
	next   time.Time
	failed bool
}

// SyncRevisions calls SyncRevision for each Cloud account at the start, hourly, and when its intent has changed. It only
// logs errors, because every purchase and deletion repeats the check.
func (r *Runner) SyncRevisions(ctx context.Context) {
	ctx, cancel := context.WithTimeout(rights.Unscoped(ctx), revisionTimeout)
	defer cancel()
	accounts, err := r.Store.Accounts(ctx)
	errs := make([]error, len(accounts))
	ForEachParallel(len(accounts), func(i int) {
		if a := accounts[i]; a.Provider == fleet.HetznerCloud && r.isRevisionDue(ctx, a.ID) {
			errs[i] = r.SyncRevision(ctx, a.ID)
		}
	})
	if err := cmp.Or(err, errors.Join(errs...)); err != nil && !errors.Is(err, context.Canceled) {
		r.Log.Warn("cannot compare the database's revision with the provider's", "error", err)
	}
}

func (r *Runner) isRevisionDue(ctx context.Context, accountID string) bool {
	value, _ := r.revisionChecks.Load(accountID)
	last, _ := value.(revisionCheck)
	if isOver := !r.Now().Before(last.next); isOver || last.failed {
		return isOver
	}
	intent, err := r.intentOf(ctx, accountID)
	stored, storedErr := r.Store.RevisionIntent(ctx, accountID)
	return err != nil || storedErr != nil || intent != stored
}

// SyncRevision publishes an account's revision. If the provider has a higher one, it pauses all pools and fails all
// operations, so that the caller's next write to its pool or operation fails.
func (r *Runner) SyncRevision(ctx context.Context, accountID string) error {
	err := r.syncRevision(ctx, accountID)
	switch {
	case err == nil:
		r.revisionChecks.Store(accountID, revisionCheck{next: r.Now().Add(time.Hour)})
	case errors.Is(ctx.Err(), context.Canceled):
		r.revisionChecks.Delete(accountID)
	default:
		r.revisionChecks.Store(accountID, revisionCheck{next: r.Now().Add(r.Paced(time.Minute)), failed: true})
	}
	return err
}

func (r *Runner) syncRevision(ctx context.Context, accountID string) error {
	driver, err := r.CloudDriver(ctx, accountID)
	if err != nil {
		return err
	}
	published, err := driver.Revision(ctx, accountID)
	if err != nil {
		return err
	}
	intent, err := r.intentOf(ctx, accountID)
	if err != nil {
		return err
	}
	revision, stale, err := r.Store.AdvanceRevision(ctx, accountID, intent, published)
	if err != nil {
		return err
	}
	if stale {
		r.Log.Warn("the database is older than the provider's state: node pools are paused", "account", accountID)
	}
	if revision == published {
		return nil
	}
	return driver.SetRevision(ctx, accountID, r.Key.PublicKey(), revision)
}

const revisionCheckedKey workflow.Key[time.Time] = "revision checked"

// CheckNotStale returns an error if an operation comes from an older copy of the database, or if the provider cannot
// tell. Call it before buying, resetting or deleting a Cloud server.
func (r *Runner) CheckNotStale(ctx context.Context, run *workflow.Run, accountID string) error {
	if err := r.SyncRevision(ctx, accountID); err != nil {
		return err
	}
	return revisionCheckedKey.Set(ctx, run, r.Now()) // fails if any replica has stopped the operation
}

// intentOf returns a hash of an account's intent, or "" if it has none.
func (r *Runner) intentOf(ctx context.Context, accountID string) (string, error) {
	groups, groupsErr := r.Store.WorkerGroups(ctx, "")
	orders, ordersErr := r.Store.Orders(ctx, store.OrderFilter{AccountID: accountID, Open: true})
	active, activeErr := r.Store.Operations(ctx, store.OperationFilter{Active: true, TopLevel: true})
	if err := cmp.Or(groupsErr, ordersErr, activeErr); err != nil {
		return "", err
	}

	var parts []string
	for _, g := range groups {
		if g.AccountID == accountID && !g.Hold.Paused {
			parts = append(parts, fmt.Sprint(g.ID, g.Revision))
		}
	}
	for _, o := range orders {
		if o.State.IsUnfinished() && !o.Cancelled {
			parts = append(parts, o.ID)
		}
	}
	for _, op := range active {
		if mayDelete := verb.ByKind(op.Kind).Wipes || op.Kind == verb.ReplaceWorker.Kind; mayDelete && len(orders) > 0 {
			parts = append(parts, op.ID)
		}
	}
	if len(parts) == 0 {
		return "", nil
	}
	slices.Sort(parts)
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(parts, " ")))), nil
}
