package reconcile

import "context"

// Prune deletes old events and operations.
func (r *Reconciler) Prune(ctx context.Context) error {
	events, operations, err := r.Store.Prune(ctx, r.Now().Add(-r.HistoryMaxAge), r.HistoryMaxCount)
	if events+operations > 0 {
		r.Log.Info("deleted old records", "events", events, "operations", operations)
	}
	return err
}
