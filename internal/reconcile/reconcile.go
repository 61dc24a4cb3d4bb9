// Package reconcile is what happens on its own: accounts are synced, the health of nodes is looked at, labels and
// taints are kept. One file per loop. Loops change records and labels only; nothing here reboots or wipes.
package reconcile

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Reconciler runs the loops.
type Reconciler struct {
	Store      *store.Store
	Drivers    manage.Drivers
	Operations *operation.Runner
	Log        *slog.Logger
	Now        func() time.Time
	SyncEvery  time.Duration // how often each account is listed; Robot allows 200 listings an hour
	LookEvery  time.Duration // how often nodes are looked at
	// HistoryKeep is how long events and operations stay that are over, and HistoryMost how many of each.
	HistoryKeep time.Duration
	HistoryMost int
	// Tell sends a notifier what needs a person now, and what does not any more.
	Tell func(ctx context.Context, n fleet.Notifier, begun, over []fleet.Notice) error

	mu        sync.Mutex
	compared  map[string]compared  // by server
	checked   map[string]checkup   // by cluster
	silent    map[string]int       // rounds in a row in which something of a cluster did not answer
	answered  map[string]bool      // servers whose Talos API was heard
	askPower  map[string]time.Time // servers whose nodes are not Ready: when their providers are asked again whether they are on
	asked     map[string]time.Time // servers that are not installed: when they were asked whether they run all the same
	unheard   int                  // servers in a row that were assigned and did not answer
	unheardAt time.Time

	takenOver sync.Map // by server: the state of its node when rules last took over from Talos

	wakeCheckup chan struct{} // nil while the loops do not run
}

// Run runs until ctx ends. The first rounds come at once.
func (r *Reconciler) Run(ctx context.Context) {
	wake := make(chan struct{}, 1)
	r.mu.Lock()
	r.wakeCheckup = wake
	r.mu.Unlock()

	var all sync.WaitGroup
	all.Go(func() { r.every(ctx, r.SyncEvery, nil, "sync", r.SyncDue) })
	all.Go(func() { r.every(ctx, r.LookEvery, nil, "look for nodes that run already", r.LookForNodes) })
	all.Go(func() { r.every(ctx, r.LookEvery, nil, "compare machine configs", r.CompareConfigs) })
	all.Go(func() { r.every(ctx, r.LookEvery, wake, "check clusters up", r.CheckUp) })
	all.Go(func() { r.every(ctx, r.LookEvery, nil, "keep clusters current", r.KeepCurrent) })
	all.Go(func() { r.every(ctx, r.LookEvery, nil, "back up clusters", r.BackUp) })
	all.Go(func() { r.every(ctx, r.LookEvery, nil, "tell people", r.Notify) })
	all.Go(func() { r.every(ctx, time.Hour, nil, "delete what is long over", r.Prune) })
	r.every(ctx, r.LookEvery, nil, "look at nodes", r.LookAtNodes)
	all.Wait()
}

// every calls f again and again, an interval apart or when it is woken. A failure is logged and the next round comes anyway.
func (r *Reconciler) every(ctx context.Context, interval time.Duration, wake <-chan struct{}, what string, f func(context.Context) error) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for ctx.Err() == nil {
		if err := f(ctx); err != nil && ctx.Err() == nil {
			r.Log.Warn("reconcile", "loop", what, "error", err)
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
		case <-wake:
		}
	}
}
