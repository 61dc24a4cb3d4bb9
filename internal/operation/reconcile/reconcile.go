// Package reconcile runs the background loops: it syncs accounts, checks the health of nodes, and maintains labels and taints.
// Each loop has its own file. Loops change only records and labels; nothing here reboots or wipes.
package reconcile

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
	"github.com/talos-manager/talos-manager/internal/operation/nodepool"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Reconciler runs the loops.
type Reconciler struct {
	Store         *store.Store
	Drivers       manage.Drivers
	Operations    *operation.Runner
	Cloud         *cloud.Operations
	Pools         *nodepool.Pools
	Firewalls     *firewalls.Operations
	Log           *slog.Logger
	Now           func() time.Time
	SyncInterval  time.Duration // how often each account is listed; Robot allows 200 listings an hour
	CheckInterval time.Duration // how often nodes are checked
	// HistoryMaxAge and HistoryMaxCount limit the stored events, and the finished operations.
	HistoryMaxAge   time.Duration
	HistoryMaxCount int
	// Send delivers new and resolved notices to a notifier.
	Send func(ctx context.Context, n fleet.Notifier, begun, over []fleet.Notice) error
	// BeforeSampling, if set, is called in each round with the number of nodes that this replica stays connected to.
	BeforeSampling func(nodes int)

	mu                  sync.Mutex
	comparisons         map[string]comparison    // by server
	checkups            map[string]checkupState  // by cluster
	refreshes           map[string]*refreshState // by cluster
	accountsRetriedAt   time.Time
	failedRounds        map[string]int       // consecutive failures, by cluster and component
	talosAnswered       map[string]bool      // by server: its Talos API has answered
	nextPowerQuery      map[string]time.Time // by server, while its node is not Ready
	nextPowerRefresh    map[string]time.Time // by account; see claimPowerRefresh
	lastUnadoptedProbe  map[string]time.Time // by server, while it is not installed
	silentAssignedCount int                  // newly assigned servers in a row that did not answer
	silentAssignedAt    time.Time
	turns               chan struct{} // see takeTurn

	lastTakeoverState sync.Map // by server: the state of its node when rules last took over from Talos
	tasks             sync.Map // by name; see runTask

	wakeCheckup, wakeRefresh chan struct{} // nil while the loops do not run
}

// Run runs all loops until ctx ends. The first rounds start immediately.
func (r *Reconciler) Run(ctx context.Context) {
	wakeCheckup, wakeRefresh := make(chan struct{}, 1), make(chan struct{}, 1)
	r.mu.Lock()
	r.wakeCheckup, r.wakeRefresh = wakeCheckup, wakeRefresh
	r.mu.Unlock()

	var wg sync.WaitGroup
	wg.Go(func() {
		panics.Supervise(ctx, r.Log, "refresh", func(ctx context.Context) { r.serveRefreshes(ctx, wakeRefresh) })
	})
	wg.Go(func() { panics.Supervise(ctx, r.Log, "sample usage", r.SampleUsage) })
	wg.Go(func() { r.runLoop(ctx, r.SyncInterval, nil, "sync", r.SyncDue) })
	wg.Go(func() { r.runLoop(ctx, r.CheckInterval, nil, "look for nodes that run already", r.FindUnadoptedNodes) })
	wg.Go(func() { r.runLoop(ctx, r.CheckInterval, nil, "compare machine configs", r.CompareConfigs) })
	wg.Go(func() { r.runLoop(ctx, r.CheckInterval, wakeCheckup, "check clusters up", r.CheckClusters) })
	wg.Go(func() { r.runLoop(ctx, r.CheckInterval, nil, "keep clusters current", r.StartDueUpgrades) })
	wg.Go(func() { r.runLoop(ctx, r.CheckInterval, nil, "back up clusters", r.StartDueBackups) })
	wg.Go(func() { r.runLoop(ctx, r.CheckInterval, nil, "keep firewalls", r.KeepFirewalls) })
	wg.Go(func() { r.runLoop(ctx, r.CheckInterval, nil, "take up orders", r.Cloud.KeepOrders) })
	wg.Go(func() { r.runLoop(ctx, r.CheckInterval, nil, "keep groups of workers", r.KeepGroups) })
	wg.Go(func() { r.runLoop(ctx, r.CheckInterval, nil, "keep load balancers", r.KeepBalancers) })
	wg.Go(func() { r.runLoop(ctx, r.CheckInterval, nil, "start pending add-ons", r.Operations.StartDueAddons) })
	wg.Go(func() { r.runLoop(ctx, r.CheckInterval, r.Operations.AlertsDue, "tell people", r.Notify) })
	wg.Go(func() {
		r.runLoop(ctx, max(r.Operations.Paced(30*time.Second), time.Second), nil, "list pods", r.ListPods)
	})
	wg.Go(func() { r.runLoop(ctx, r.CheckInterval, nil, "summarize hours", r.RecordHours) })
	wg.Go(func() { r.runLoop(ctx, r.CheckInterval, nil, "refresh prices", r.refreshBills) })
	wg.Go(func() { r.runLoop(ctx, time.Hour, nil, "compare servers and orders", r.CompareOrders) })
	wg.Go(func() { r.runLoop(ctx, time.Hour, nil, "delete what is long over", r.Prune) })
	r.runLoop(ctx, r.CheckInterval, nil, "look at nodes", r.ReconcileNodes)
	wg.Wait()

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = r.Store.ReleaseNamedLeases(ctx) // otherwise they expire
}

// KeepGroups brings each group of workers towards its number.
func (r *Reconciler) KeepGroups(ctx context.Context) error {
	return r.Pools.ReconcileAll(ctx, r.CheckInterval)
}

func (r *Reconciler) refreshBills(ctx context.Context) error {
	return r.Cloud.Manager.RefreshDueBills(ctx, r.Operations.Paced(time.Minute))
}

// runLoop calls f once per interval, or earlier when woken. It survives errors and panics.
func (r *Reconciler) runLoop(ctx context.Context, interval time.Duration, woken <-chan struct{}, name string, f func(context.Context) error) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	panics.Supervise(ctx, r.Log, name, func(ctx context.Context) {
		for ctx.Err() == nil {
			if err := f(ctx); err != nil && ctx.Err() == nil {
				r.Log.Warn("reconcile", "loop", name, "error", err)
			}
			select {
			case <-ctx.Done():
			case <-tick.C:
			case <-woken:
			}
		}
	})
}
