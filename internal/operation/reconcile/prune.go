package reconcile

import (
	"context"
	"errors"
)

// Prune deletes old events, operations and usage, and the extensions that nothing uses.
func (r *Reconciler) Prune(ctx context.Context) error {
	events, operations, err := r.Store.Prune(ctx, r.Now().Add(-r.HistoryMaxAge), r.HistoryMaxCount)
	if events+operations > 0 {
		r.Log.Info("deleted old records", "events", events, "operations", operations)
	}

	extensions, extensionsErr := r.Store.PruneExtensions(ctx)
	if len(extensions) > 0 {
		r.Log.Info("deleted unused extensions", "extensions", extensions)
	}
	return errors.Join(err, extensionsErr, r.Store.PruneUsage(ctx))
}
