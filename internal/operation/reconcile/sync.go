package reconcile

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// SyncAll syncs every account. A failing account does not stop the others.
func (r *Reconciler) SyncAll(ctx context.Context) error {
	accounts, err := r.Store.Accounts(ctx)
	if err != nil {
		return err
	}
	return r.syncAndJoinErrors(ctx, accounts)
}

func (r *Reconciler) syncAndJoinErrors(ctx context.Context, accounts []fleet.Account) error {
	errs := lists.Map(r.SyncAccounts(ctx, accounts), func(outcome SyncOutcome) error { return outcome.Err })
	return errors.Join(errs...)
}

// maxParallelSyncs limits the accounts that are listed at once. Each has its own budget, and Hetzner takes up to a second to answer.
const maxParallelSyncs = 8

// SyncOutcome is the result or error of syncing one account.
type SyncOutcome struct {
	Result store.SyncResult
	Err    error
}

// SyncAccounts is like Sync for several accounts. It reads which account owns which server only once.
func (r *Reconciler) SyncAccounts(ctx context.Context, accounts []fleet.Account) []SyncOutcome {
	out := make([]SyncOutcome, len(accounts))
	round := &syncRound{r: r}
	var group panics.ErrGroup
	group.SetLimit(maxParallelSyncs)
	for i, a := range accounts {
		group.Go(func() error {
			out[i].Result, out[i].Err = round.sync(ctx, a)
			return nil
		})
	}
	_ = group.Wait() // the errors are in out
	return out
}

// SyncDue syncs the accounts that have not been listed for an interval, so that a restart or a second replica does not use up
// the listing budget.
func (r *Reconciler) SyncDue(ctx context.Context) error {
	accounts, err := r.Store.Accounts(ctx)
	if err != nil {
		return err
	}
	return r.syncAndJoinErrors(ctx, slices.DeleteFunc(accounts, func(a fleet.Account) bool {
		last := a.SyncedAt
		if a.Problem != "" {
			last = a.CheckedAt
		}
		return fleet.Elapsed(r.Now(), last) < r.SyncInterval*9/10
	}))
}

// Sync lists one account and updates our records. Servers that it no longer lists are marked as missing, never removed. If an
// account with known servers lists none, Sync changes nothing and returns an error.
func (r *Reconciler) Sync(ctx context.Context, accountRef string) (store.SyncResult, error) {
	a, err := r.Store.Account(ctx, accountRef)
	if err != nil {
		return store.SyncResult{}, err
	}
	outcome := r.SyncAccounts(ctx, []fleet.Account{a})[0]
	return outcome.Result, outcome.Err
}

// syncRound is the state shared by the syncs of several accounts.
type syncRound struct {
	r      *Reconciler
	mu     sync.Mutex
	owners serverOwners // nil: not read yet
}

func (sr *syncRound) sync(ctx context.Context, a fleet.Account) (result store.SyncResult, err error) {
	if a.Provider != fleet.Manual { // manual servers have no listing, so none is new or missing
		var listing provider.Listing
		if listing, err = sr.r.listAccount(ctx, a); err == nil {
			result, err = sr.storeListing(ctx, a, listing)
		}
	}
	return result, errors.Join(err, sr.r.Store.RecordAccountResult(ctx, a.ID, sr.r.Now(), err))
}

func (r *Reconciler) listAccount(ctx context.Context, a fleet.Account) (provider.Listing, error) {
	driver, err := r.Drivers.Driver(ctx, a.ID)
	if err != nil {
		return provider.Listing{}, err
	}
	listing, err := driver.List(ctx)
	if err == nil {
		err = r.addSkippedServers(ctx, a.ID, driver, &listing)
	}
	if err != nil {
		return listing, fleet.Errorf(fleet.KindOf(err), "list account %s: %w", a.Name, err).WithHint("%s", fleet.AdviceOf(err))
	}
	return listing, nil
}

// storeListing writes an account's listing. It handles one account at a time, so that no server ends up in two.
func (sr *syncRound) storeListing(ctx context.Context, a fleet.Account, listing provider.Listing) (result store.SyncResult, err error) {
	sr.mu.Lock()
	defer sr.mu.Unlock()
	r := sr.r
	if sr.owners == nil {
		if sr.owners, err = r.loadServerOwners(ctx); err != nil {
			return result, err
		}
	}
	if err := r.checkNoSharedServers(ctx, a, listing, sr.owners); err != nil {
		return store.SyncResult{}, err
	}
	if err := r.fillUnreadVSwitches(ctx, a.ID, &listing); err != nil {
		return store.SyncResult{}, err
	}

	result, err = r.Store.SyncServers(ctx, a.ID, listing.Records(a.Provider), listing.VSwitches, r.Now())
	if err != nil {
		return result, err
	}
	sr.owners.update(a, listing, result)
	if result.Empty {
		err = fleet.Errorf(fleet.Refused, "account %s lists no servers, although some are known: nothing was changed", a.Name).
			WithHint("if they were all cancelled, remove them one by one; otherwise check the account's permissions, and sync again")
	}
	return result, err
}

// serverKey identifies a server at its provider.
type serverKey struct {
	provider fleet.Provider
	id       string
}

// serverOwners maps each known, non-missing server to its account ID.
type serverOwners map[serverKey]string

func (r *Reconciler) loadServerOwners(ctx context.Context) (serverOwners, error) {
	all, err := r.Store.Servers(ctx, store.ServerFilter{WithoutFacts: true})
	owners := make(serverOwners, len(all))
	for _, s := range all {
		owners[serverKey{s.Provider, s.ProviderID}] = s.AccountID
	}
	return owners, err
}

// update applies a sync's result, for the accounts that are synced next.
func (o serverOwners) update(a fleet.Account, l provider.Listing, result store.SyncResult) {
	for _, s := range result.Missing {
		delete(o, serverKey{s.Provider, s.ProviderID})
	}
	for _, s := range l.Servers {
		o[serverKey{a.Provider, s.ProviderID}] = a.ID
	}
}

// checkNoSharedServers rejects a listing with another account's servers, as with two tokens for one project. Each machine would
// get two records, and two operations could work on it at once.
func (r *Reconciler) checkNoSharedServers(ctx context.Context, a fleet.Account, l provider.Listing, owners serverOwners) error {
	for _, s := range l.Servers {
		if accountID, ok := owners[serverKey{a.Provider, s.ProviderID}]; ok && accountID != a.ID {
			owner, err := r.Store.Account(ctx, accountID)
			if err != nil {
				return err
			}
			return fleet.Errorf(fleet.Conflict, "account %s lists server %s, which belongs to account %s: nothing was changed", a.Name, s.Name, owner.Name).
				WithHint("if both are the same login or project, remove one: %s; if the server was moved, sync %s first", fleet.Command("account remove", a.Name), owner.Name)
		}
	}
	return nil
}
