package reconcile

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/health"
)

const (
	// After a refresh of a cluster, requests are ignored for refreshPause, or for refreshPausePerNode times its nodes if that is longer.
	refreshPause        = 5 * time.Second
	refreshPausePerNode = 100 * time.Millisecond
	// accountRetryPause keeps retries of a provider that does not answer well below the 200 listings an hour that Robot allows.
	accountRetryPause = time.Minute
	// powerRefreshSpacing is the average time between the power queries that requests cause in one account.
	powerRefreshSpacing = time.Minute
)

// refreshState coalesces the requests for one cluster.
type refreshState struct {
	requested, running bool
	notBefore          time.Time
}

// RequestCheckup refreshes everything that a cluster's causes rest on, because a person is looking. It does not wait; the results
// arrive as changes of records. Requests during or just after a refresh share its result. Each replica serves its own requests,
// and only while Run runs.
func (r *Reconciler) RequestCheckup(clusterID string) {
	r.updateRefresh(clusterID, func(state *refreshState) {
		if state.running || r.Now().Before(state.notBefore) {
			return
		}
		state.requested = true
		wake(r.wakeRefresh)
	})
}

// updateRefresh calls update with the state of a cluster, holding r.mu.
func (r *Reconciler) updateRefresh(clusterID string, update func(*refreshState)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refreshes == nil {
		r.refreshes = map[string]*refreshState{}
	}
	if r.refreshes[clusterID] == nil {
		r.refreshes[clusterID] = &refreshState{}
	}
	update(r.refreshes[clusterID])
}

// serveRefreshes runs the requested refreshes until ctx ends. A cluster that does not answer delays no other.
func (r *Reconciler) serveRefreshes(ctx context.Context, requests <-chan struct{}) {
	var wg panics.WaitGroup
	defer wg.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-requests:
		}
		for _, id := range r.claimRefreshes() {
			wg.Go(func() {
				defer r.takeTurn(ctx)()
				var nodes int
				err := panics.Catch(r.Log, "refresh", func() (err error) {
					nodes, err = r.refreshCluster(ctx, id)
					return err
				})
				if err != nil && ctx.Err() == nil {
					r.Log.Debug("refresh", "cluster", id, "error", err) // the periodic loops warn of the same errors
				}
				r.updateRefresh(id, func(state *refreshState) {
					state.running, state.notBefore = false, r.Now().Add(max(refreshPause, time.Duration(nodes)*refreshPausePerNode))
				})
			})
		}
		if r.claimAccountRetry() {
			wg.Go(func() {
				defer panics.Recover(r.Log, "sync")
				r.retryUnavailableAccounts(ctx)
			})
		}
	}
}

func (r *Reconciler) claimRefreshes() (clusterIDs []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, state := range r.refreshes {
		if state.requested {
			state.requested, state.running = false, true
			clusterIDs = append(clusterIDs, id)
		}
	}
	return clusterIDs
}

func (r *Reconciler) claimAccountRetry() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if fleet.Elapsed(r.Now(), r.accountsRetriedAt) < accountRetryPause {
		return false
	}
	r.accountsRetriedAt = r.Now()
	return true
}

// retryUnavailableAccounts lists the accounts whose provider did not answer. It leaves refused logins alone, because Robot blocks
// an address after three of them.
func (r *Reconciler) retryUnavailableAccounts(ctx context.Context) {
	accounts, err := r.Store.FailingAccounts(ctx)
	if err == nil {
		err = r.syncAndJoinErrors(ctx, slices.DeleteFunc(accounts, func(a fleet.Account) bool {
			return a.ProblemKind != fleet.Unavailable || fleet.Elapsed(r.Now(), a.CheckedAt) < accountRetryPause
		}))
	}
	if err != nil && ctx.Err() == nil {
		r.Log.Debug("refresh accounts", "error", err)
	}
}

// refreshCluster checks a cluster's faults, nodes and drifted configs in parallel, and returns its number of nodes.
func (r *Reconciler) refreshCluster(ctx context.Context, clusterID string) (nodes int, err error) {
	c, err := r.Store.Cluster(ctx, clusterID)
	if err != nil {
		return 0, err
	}
	if c.BootstrappedAt.IsZero() {
		return 0, r.compareDriftedConfigs(ctx, c.ID)
	}
	var nodesErr, configsErr error
	var wg panics.WaitGroup
	wg.Go(func() { nodesErr = r.reconcileClusterNodes(ctx, c.ID, onRequest) })
	wg.Go(func() { configsErr = r.compareDriftedConfigs(ctx, c.ID) })
	report, err := r.checkWithPower(ctx, c)
	wg.Wait()
	return len(report.Nodes), errors.Join(err, nodesErr, configsErr)
}

// Checkup checks a cluster now and records the result, so that its causes agree with the returned report.
func (r *Reconciler) Checkup(ctx context.Context, c fleet.Cluster) (health.ClusterReport, error) {
	if c.BootstrappedAt.IsZero() {
		return health.Inspect(ctx, r.Operations, c.ID)
	}
	ctx = rights.Unscoped(ctx) // the check is shared and recorded, so it must not depend on who asks
	report, err := r.checkWithPower(ctx, c)
	if err != nil {
		return report, err
	}

	// Node states take long while something is silent. The faults explain that case, so they are read only to clear old alarms.
	answered := report.Kubernetes.Problem == "" && len(silentServersOf(report)) == 0
	unhealthy := slices.ContainsFunc(report.Nodes, func(n operation.NodeReport) bool { return n.Server.State == fleet.Unhealthy })
	if answered && (unhealthy || c.Health.HasProblem()) {
		if err := r.reconcileClusterNodes(ctx, c.ID, onRequest); err != nil {
			r.Log.Debug("refresh", "cluster", c.ID, "error", err)
		}
	}
	return report, nil
}

// checkWithPower records a cluster's faults, and then the power state of its silent servers.
func (r *Reconciler) checkWithPower(ctx context.Context, c fleet.Cluster) (health.ClusterReport, error) {
	report, err := r.checkCluster(ctx, c, onRequest)
	if err != nil {
		return report, err
	}
	return report, r.refreshPowerOf(ctx, c.ID, report)
}

func silentServersOf(report health.ClusterReport) (all []fleet.Server) {
	for _, n := range report.Nodes {
		if n.Problem != "" && !n.Skipped {
			all = append(all, n.Server)
		}
	}
	return all
}

// refreshPowerOf records the power state of the silent servers in a report, unless their silence is already explained.
func (r *Reconciler) refreshPowerOf(ctx context.Context, clusterID string, report health.ClusterReport) error {
	servers := silentServersOf(report)
	if len(servers) == 0 {
		return nil
	}
	faults, err := r.Store.Faults(ctx, clusterID, time.Time{})
	if err != nil {
		return err
	}
	firewalled := map[string]bool{} // by server ID, or "" for all control planes
	for _, f := range faults {
		firewalled[f.ServerID] = firewalled[f.ServerID] || f.Detail.Code == fleet.Firewalled
	}
	servers = r.claimPowerRefresh(slices.DeleteFunc(servers, func(s fleet.Server) bool {
		return s.Provider == fleet.Manual || !s.MissingAt.IsZero() || report.IsSwitchedOff(s.ID) ||
			firewalled[s.ID] || firewalled[""] && s.Assignment.Role == fleet.ControlPlane
	}))

	queryCtx, cancel := context.WithTimeout(ctx, powerQueryTimeout)
	defer cancel()
	errs := make([]error, len(servers))
	operation.ForEachParallel(len(servers), func(i int) {
		if power, err := r.queryPower(queryCtx, servers[i], onRequest); err == nil && power != fleet.PowerUnknown { // without an answer, the record stays
			errs[i] = r.Operations.RecordPower(ctx, servers[i], power)
		}
	})
	return errors.Join(errs...)
}

// claimPowerRefresh returns the servers whose account is due for power queries, and postpones the account's next ones accordingly.
func (r *Reconciler) claimPowerRefresh(servers []fleet.Server) (claimed []fleet.Server) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.nextPowerRefresh == nil {
		r.nextPowerRefresh = map[string]time.Time{}
	}
	now, queries := r.Now(), map[string]int{}
	for _, s := range servers {
		if len(claimed) < maxPowerQueries && !now.Before(r.nextPowerRefresh[s.AccountID]) {
			claimed = append(claimed, s)
			queries[s.AccountID]++
		}
	}
	for accountID, n := range queries {
		r.nextPowerRefresh[accountID] = now.Add(time.Duration(n) * powerRefreshSpacing)
	}
	return claimed
}

// wake signals a loop without waiting. The channel is nil while the loops do not run.
func wake(loop chan<- struct{}) {
	select {
	case loop <- struct{}{}:
	default:
	}
}
