package store

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ReplaceOrder writes an order in the place of any that has its ID. The ID is a label of a server, and so cannot be chosen anew.
func (e *Edit) ReplaceOrder(ctx context.Context, o fleet.Order) error {
	if _, err := e.t.ExecContext(ctx, `DELETE FROM orders WHERE id = $1`, o.ID); err != nil {
		return err
	}
	_, err := e.CreateOrder(ctx, o)
	return err
}

// ForgetDeletedServer deletes the record of a server that its provider no longer has, even while an operation works on it. It
// reports whether it did: a server that belongs to a cluster stays.
func (e *Edit) ForgetDeletedServer(ctx context.Context, id string) (bool, error) {
	e.t.watch(ctx, "servers", id)
	n, err := rowsAffected(e.t.ExecContext(ctx, `DELETE FROM servers WHERE id = $1 AND cluster_id IS NULL`, id))
	if err != nil || n == 0 {
		return false, err
	}
	e.t.markChanged("servers", id)
	return true, removeLayer(ctx, e.t, fleet.ScopeServer, id)
}

// maxListingLag is how long a listing may still have a server that was deleted.
const maxListingLag = 10 * time.Minute

// withoutDeletedServers drops the servers that were just deleted from a listing, so that they get no new record.
func (e *Edit) withoutDeletedServers(ctx context.Context, accountID string, listed []fleet.Server, now time.Time) ([]fleet.Server, error) {
	orders, err := e.Orders(ctx, OrderFilter{AccountID: accountID})
	deleted := map[string]bool{}
	for _, o := range orders {
		if o.State == fleet.OrderGone && now.Sub(o.ClosedAt) < maxListingLag {
			deleted[o.ProviderID] = true
		}
	}
	return slices.DeleteFunc(listed, func(s fleet.Server) bool { return deleted[s.ProviderID] }), err
}
