package reconcile

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

const (
	// maxPowerQueries limits the power queries in one check of a cluster. Robot allows 500 an hour.
	maxPowerQueries     = 20
	powerQueryTimeout   = 3 * time.Second  // for one query
	powerQueriesTimeout = 10 * time.Second // for all of them: other clusters wait for the round to end
	// A provider's power state lags by up to a minute. Later, a person may have switched the server on or off.
	firstPowerRequeryDelay = time.Minute
	powerRequeryInterval   = 10 * time.Minute
	// powerQuerySpacing keeps the queries for many servers to half of what Robot allows.
	powerQuerySpacing = 15 * time.Second
)

// notReadyServer is a server whose node is not Ready.
type notReadyServer struct {
	fleet.Server
	reason     string
	justFailed bool // it was Ready until this round
}

// stateReason returns the reason, and mentions if the provider reports the server as off.
func (s notReadyServer) stateReason() string {
	if s.Power == fleet.PowerOff {
		return "it is powered off (" + s.reason + ")"
	}
	return s.reason
}

// markNotReady marks the servers Unhealthy. It does that before it queries their power, because providers may not answer.
func (r *Reconciler) markNotReady(ctx context.Context, down []notReadyServer) error {
	ctx = context.WithoutCancel(ctx)
	var errs []error
	for i := range down {
		s := &down[i]
		if s.State != fleet.Unhealthy {
			if s.Power == fleet.PowerOn {
				errs = append(errs, r.Operations.RecordPower(ctx, s.Server, fleet.PowerUnknown))
			}
			s.Power = fleet.PowerUnknown // the recorded state predates the failure
		}
		var err error
		s.justFailed, err = r.setState(ctx, s.Server, fleet.Unhealthy, s.stateReason())
		s.State, s.StateReason = fleet.Unhealthy, s.stateReason()
		errs = append(errs, err)
	}
	errs = append(errs, r.refreshPowerStates(ctx, down))
	for _, s := range down {
		if s.justFailed {
			errs = append(errs, r.auditState(ctx, s.Server, fleet.Unhealthy, s.stateReason()))
		}
	}
	return errors.Join(errs...)
}

// refreshPowerStates queries the providers for the power state of each server that is due. After one failure, it skips that
// account's other servers.
func (r *Reconciler) refreshPowerStates(ctx context.Context, down []notReadyServer) error {
	queryCtx, cancel := context.WithTimeout(ctx, powerQueriesTimeout)
	defer cancel()
	var errs []error
	failedAccounts, queries := map[string]bool{}, 0
	for i := range down {
		s := &down[i]
		if s.Provider == fleet.Manual || !s.MissingAt.IsZero() || !r.isPowerQueryDue(*s) || failedAccounts[s.AccountID] {
			continue
		}
		if queries == maxPowerQueries { // spread the rest over time
			r.schedulePowerQuery(s.ID, time.Duration(i)*powerQuerySpacing)
			continue
		}
		queries++
		power, err := r.queryPower(queryCtx, s.Server, periodic)
		if err != nil && fleet.KindOf(err) != fleet.NotFound {
			r.Log.Warn("cannot read the power state of an unhealthy server", "server", s.ID, "error", err)
			failedAccounts[s.AccountID] = true
			continue
		}
		if err != nil && s.Provider == fleet.HetznerCloud { // it was deleted; the next regular sync may be far off
			_, err := r.Sync(queryCtx, s.AccountID)
			errs, failedAccounts[s.AccountID] = append(errs, err), true
		}
		delay := max(powerRequeryInterval, time.Duration(len(down))*powerQuerySpacing)
		if s.justFailed {
			delay = firstPowerRequeryDelay
		}
		r.schedulePowerQuery(s.ID, delay)
		if power == fleet.PowerUnknown || power == s.Power {
			continue
		}
		s.Power = power
		_, err = r.setState(ctx, s.Server, fleet.Unhealthy, s.stateReason())
		errs = append(errs, err, r.Operations.RecordPower(ctx, s.Server, power))
	}
	return errors.Join(errs...)
}

func (r *Reconciler) queryPower(ctx context.Context, s fleet.Server, why trigger) (fleet.Power, error) {
	ctx, cancel := context.WithTimeout(ctx, powerQueryTimeout)
	defer cancel()
	driver, err := r.Drivers.Driver(ctx, s.AccountID)
	if err != nil {
		return fleet.PowerUnknown, err
	}
	if err := r.checkPowerBudget(ctx, driver, s.AccountID, why); err != nil {
		return fleet.PowerUnknown, err
	}
	return driver.Power(ctx, s.ProviderID)
}

// checkPowerBudget fails once half of an account's calls for power states are used. Users who switch a server need the rest.
// Requests stop at a quarter, which leaves calls for the nodes that fail later.
func (r *Reconciler) checkPowerBudget(ctx context.Context, driver provider.Driver, accountID string, why trigger) error {
	share := 2
	if why == onRequest {
		share = 4
	}
	lister, ok := driver.(provider.CallGroupLister)
	if !ok {
		return nil
	}
	for _, g := range lister.CallGroups() {
		if !g.ReadsPower {
			continue
		}
		budget, err := r.Store.Budget(ctx, accountID, g.Group)
		if err != nil {
			return err
		}
		if used, _ := budget.Used(g.Limit.Calls, g.Limit.Window, g.Limit.Refill, r.Now()); used*share >= g.Limit.Calls {
			return errors.New("the remaining API calls are reserved for users")
		}
	}
	return nil
}

// isPowerQueryDue reports whether to query a server's power now. The first query is due as soon as its node fails.
func (r *Reconciler) isPowerQueryDue(s notReadyServer) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.justFailed {
		delete(r.nextPowerQuery, s.ID)
	}
	return !r.Now().Before(r.nextPowerQuery[s.ID])
}

func (r *Reconciler) schedulePowerQuery(serverID string, after time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.nextPowerQuery == nil {
		r.nextPowerQuery = map[string]time.Time{}
	}
	r.nextPowerQuery[serverID] = r.Now().Add(after)
}
