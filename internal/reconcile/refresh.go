package reconcile

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
)

const (
	// After a refresh of a cluster, requests are ignored for refreshPause, or for refreshPausePerNode times its nodes if that is longer.
	refreshPause        = 5 * time.Second
	refreshPausePerNode = 100 * time.Millisecond
	// accountRetryPause keeps retries of a provider that does not answer well below the 200 listings an hour that Robot allows.
	accountRetryPause = time.Minute
)

// refreshState coalesces the requests for one cluster.
type refreshState struct {
	requested, running bool
	notBefore          time.Time
	powerNotBefore     time.Time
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
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-requests:
		}
		for _, id := range r.claimRefreshes() {
			wg.Go(func() {
				nodes, err := r.refreshCluster(ctx, id)
				if err != nil && ctx.Err() == nil {
					r.Log.Debug("refresh", "cluster", id, "error", err) // the periodic loops warn of the same errors
				}
				r.updateRefresh(id, func(state *refreshState) {
					state.running, state.notBefore = false, r.Now().Add(max(refreshPause, time.Duration(nodes)*refreshPausePerNode))
				})
			})
		}
		if r.claimAccountRetry() {
			wg.Go(func() { r.retryUnavailableAccounts(ctx) })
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
	var wg sync.WaitGroup
	wg.Go(func() { nodesErr = r.reconcileClusterNodes(ctx, c.ID, onRequest) })
	wg.Go(func() { configsErr = r.compareDriftedConfigs(ctx, c.ID) })
	report, err := r.checkWithPower(ctx, c)
	wg.Wait()
	return len(report.Nodes), errors.Join(err, nodesErr, configsErr)
}

// Checkup checks a cluster now and records the result, so that its causes agree with the returned report.
func (r *Reconciler) Checkup(ctx context.Context, c fleet.Cluster) (operation.ClusterReport, error) {
	if c.BootstrappedAt.IsZero() {
		return r.Operations.InspectCluster(ctx, c.ID)
	}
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
func (r *Reconciler) checkWithPower(ctx context.Context, c fleet.Cluster) (operation.ClusterReport, error) {
	report, err := r.checkCluster(ctx, c, onRequest)
	if err != nil {
		return report, err
	}
	return report, r.refreshPowerOf(ctx, c.ID, silentServersOf(report))
}

func silentServersOf(report operation.ClusterReport) (all []fleet.Server) {
	for _, n := range report.Nodes {
		if n.Problem != "" && !n.Skipped {
			all = append(all, n.Server)
		}
	}
	return all
}

// refreshPowerOf records the power state of a cluster's servers. However often people look, it averages at most one query per
// powerQuerySpacing, and queryPower keeps half of the provider's budget.
func (r *Reconciler) refreshPowerOf(ctx context.Context, clusterID string, servers []fleet.Server) error {
	servers = slices.DeleteFunc(servers, func(s fleet.Server) bool { return s.Provider == fleet.Manual || !s.MissingAt.IsZero() })
	servers = servers[:min(len(servers), maxPowerQueries)]
	due := false
	r.updateRefresh(clusterID, func(state *refreshState) {
		if due = !r.Now().Before(state.powerNotBefore); due {
			state.powerNotBefore = r.Now().Add(time.Duration(len(servers)) * powerQuerySpacing)
		}
	})
	if !due {
		return nil
	}

	queryCtx, cancel := context.WithTimeout(ctx, powerQueryTimeout)
	defer cancel()
	errs := make([]error, len(servers))
	operation.ForEachParallel(len(servers), func(i int) {
		if power, err := r.queryPower(queryCtx, servers[i]); err == nil && power != fleet.PowerUnknown { // without an answer, the record stays
			errs[i] = r.recordPower(ctx, servers[i], power)
		}
	})
	return errors.Join(errs...)
}

// lockTask waits until no other goroutine runs the named task, so that an older result never overwrites a newer one.
func (r *Reconciler) lockTask(ctx context.Context, name string) (unlock func(), err error) {
	value, _ := r.taskLocks.LoadOrStore(name, make(chan struct{}, 1))
	lock := value.(chan struct{})
	select {
	case lock <- struct{}{}:
		return func() { <-lock }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// wake signals a loop without waiting. The channel is nil while the loops do not run.
func wake(loop chan<- struct{}) {
	select {
	case loop <- struct{}{}:
	default:
	}
}
