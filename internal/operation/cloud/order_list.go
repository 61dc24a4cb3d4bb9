package cloud

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// OrdersOf returns the orders that an operation has worked on, and those that it will take up.
func (o *Operations) OrdersOf(ctx context.Context, op fleet.Operation) ([]fleet.Order, error) {
	ids, _, err := ordersKey.Read(ctx, o.Store, op.ID)
	if err != nil {
		return nil, err
	}
	orders, err := o.Store.Orders(ctx, store.OrderFilter{ClusterID: op.ClusterID})
	return slices.DeleteFunc(orders, func(order fleet.Order) bool {
		return !slices.Contains(ids, order.ID) && (op.State.IsFinal() || !isRunning(order))
	}), err
}
