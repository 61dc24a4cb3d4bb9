package reconcile

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// SyncAll lists every account. One that fails does not keep the others from being listed.
func (r *Reconciler) SyncAll(ctx context.Context) error {
	accounts, err := r.Store.Accounts(ctx)
	if err != nil {
		return err
	}
	return r.syncEach(ctx, accounts)
}

func (r *Reconciler) syncEach(ctx context.Context, accounts []fleet.Account) error {
	var problems []error
	for _, one := range r.SyncEach(ctx, accounts) {
		problems = append(problems, one.Err)
	}
	return errors.Join(problems...)
}

// syncsAtOnce is how many accounts are listed at the same time: each has a budget of its own, and Hetzner takes up to a second to answer.
const syncsAtOnce = 8

// Synced is what came of the sync of an account.
type Synced struct {
	Done store.Sync
	Err  error
}

// SyncEach is Sync of several accounts. Who has which server is read once for all of them.
func (r *Reconciler) SyncEach(ctx context.Context, accounts []fleet.Account) []Synced {
	out := make([]Synced, len(accounts))
	round := &round{r: r}
	var turns errgroup.Group
	turns.SetLimit(syncsAtOnce)
	for i, a := range accounts {
		turns.Go(func() error {
			out[i].Done, out[i].Err = round.sync(ctx, a)
			return nil
		})
	}
	_ = turns.Wait() // each has its own error
	return out
}

// SyncDue lists the accounts that nobody listed for an interval: a program that starts again, or beside another
// replica, does not spend the budget of listings.
func (r *Reconciler) SyncDue(ctx context.Context) error {
	accounts, err := r.Store.Accounts(ctx)
	if err != nil {
		return err
	}
	return r.syncEach(ctx, slices.DeleteFunc(accounts, func(a fleet.Account) bool {
		last := a.SyncedAt
		if a.Problem != "" {
			last = a.CheckedAt
		}
		return fleet.Elapsed(r.Now(), last) < r.SyncEvery*9/10
	}))
}

// Sync lists one account and brings our records up to what it says. Servers it does not list any more are marked as
// missing, never removed; an account that suddenly lists nothing changes nothing.
func (r *Reconciler) Sync(ctx context.Context, accountRef string) (store.Sync, error) {
	a, err := r.Store.Account(ctx, accountRef)
	if err != nil {
		return store.Sync{}, err
	}
	one := r.SyncEach(ctx, []fleet.Account{a})[0]
	return one.Done, one.Err
}

// round brings our records up to what several accounts list.
type round struct {
	r     *Reconciler
	mu    sync.Mutex
	known owners // nil: not read yet
}

func (x *round) sync(ctx context.Context, a fleet.Account) (done store.Sync, err error) {
	if a.Provider != fleet.Manual { // nobody lists those servers: none is new, none is missing
		var listing provider.Listing
		if listing, err = x.r.list(ctx, a); err == nil {
			done, err = x.take(ctx, a, listing)
		}
	}
	problem := ""
	if err != nil {
		problem = err.Error()
	}
	return done, errors.Join(err, x.r.Store.AccountChecked(ctx, a.ID, x.r.Now(), problem))
}

func (r *Reconciler) list(ctx context.Context, a fleet.Account) (provider.Listing, error) {
	driver, err := r.Drivers.Driver(ctx, a.ID)
	if err != nil {
		return provider.Listing{}, err
	}
	listing, err := driver.List(ctx)
	if err == nil {
		err = r.addSkipped(ctx, a.ID, driver, &listing)
	}
	if err != nil {
		return listing, fleet.Errorf(fleet.KindOf(err), "list account %s: %w", a.Name, err).WithHint("%s", fleet.AdviceOf(err))
	}
	return listing, nil
}

// take writes what an account lists: of one account after the other, so that no server becomes that of two.
func (x *round) take(ctx context.Context, a fleet.Account, listing provider.Listing) (done store.Sync, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	r := x.r
	if x.known == nil {
		if x.known, err = r.owners(ctx); err != nil {
			return done, err
		}
	}
	if err := r.notAnothers(ctx, a, listing, x.known); err != nil {
		return store.Sync{}, err
	}
	if err := r.keepVSwitches(ctx, a.ID, &listing); err != nil {
		return store.Sync{}, err
	}

	done, err = r.Store.SyncServers(ctx, a.ID, servers(a, listing), listing.VSwitches, r.Now())
	if err != nil {
		return done, err
	}
	x.known.note(a, listing, done)
	if done.Empty {
		err = fleet.Errorf(fleet.Refused, "account %s lists no servers, though some are known: nothing was changed", a.Name).
			WithHint("if they were really all given back, remove them one by one; else look at the account's rights, and sync again")
	}
	return done, err
}

// machine is a server as its provider tells it from others.
type machine struct {
	provider fleet.Provider
	id       string
}

// owners are the accounts of the servers that are known and not missing.
type owners map[machine]string

func (r *Reconciler) owners(ctx context.Context) (owners, error) {
	all, err := r.Store.Servers(ctx, store.ServerFilter{WithoutFacts: true})
	known := make(owners, len(all))
	for _, s := range all {
		known[machine{s.Provider, s.ProviderID}] = s.AccountID
	}
	return known, err
}

// note keeps them true for the accounts that are listed next.
func (known owners) note(a fleet.Account, l provider.Listing, done store.Sync) {
	for _, s := range done.Missing {
		delete(known, machine{s.Provider, s.ProviderID})
	}
	for _, s := range l.Servers {
		known[machine{a.Provider, s.ProviderID}] = a.ID
	}
}

// notAnothers refuses a listing with servers of another account, two tokens of one project for instance: each machine
// would be there twice, and two operations could work on it.
func (r *Reconciler) notAnothers(ctx context.Context, a fleet.Account, l provider.Listing, known owners) error {
	for _, s := range l.Servers {
		if accountID, ok := known[machine{a.Provider, s.ProviderID}]; ok && accountID != a.ID {
			owner, err := r.Store.Account(ctx, accountID)
			if err != nil {
				return err
			}
			return fleet.Errorf(fleet.Conflict, "account %s lists server %s, which is account %s's: nothing was changed", a.Name, s.Name, owner.Name).
				WithHint("if both are the same login or project, remove one: %s; if the server was moved, sync %s first", fleet.Command("account remove", a.Name), owner.Name)
		}
	}
	return nil
}

func servers(a fleet.Account, l provider.Listing) []fleet.Server {
	out := make([]fleet.Server, 0, len(l.Servers))
	for _, s := range l.Servers {
		out = append(out, fleet.Server{
			Provider: a.Provider, ProviderID: s.ProviderID, Name: s.Name, Product: s.Product, Location: s.Location,
			Architecture: s.Architecture, Status: s.Status, Power: s.Power, Locked: s.Locked, Cancelled: s.Cancelled,
			IPv4: s.IPv4, IPv6: hostIn(a.Provider, s.IPv6Net), IPv6Net: s.IPv6Net, VSwitchID: s.VSwitch, CreatedAt: s.CreatedAt,
		})
	}
	return out
}

// hostIn is the address a server has in its /64: ::1 at the Cloud, ::2 in Robot's rescue system and by Robot's own
// installations.
func hostIn(p fleet.Provider, network string) string {
	prefix, err := netip.ParsePrefix(network)
	if err != nil {
		return ""
	}
	host := prefix.Masked().Addr().Next()
	if p == fleet.HetznerRobot {
		host = host.Next()
	}
	return host.String()
}
