package cloud

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// OrderActor starts the operations that take up unfinished orders.
const OrderActor = "orders"

// orderLifetime is how long a person's order can be retried. After that, a server would come as a surprise.
const orderLifetime = 24 * time.Hour

// StartOrders returns the active operation that works off a cluster's orders, and starts one if there is none.
func (o *Operations) StartOrders(ctx context.Context, actor, clusterID string) (op fleet.Operation, err error) {
	for range 3 { // the active one may end between the two calls
		op, err = o.Enqueue(ctx, workflow.Request{Kind: verb.Order.Kind, ClusterID: clusterID, Actor: actor})
		if fleet.KindOf(err) != fleet.Conflict {
			return op, err
		}
		active, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: clusterID, Kind: verb.Order.Kind, Active: true, Limit: 1})
		if err != nil {
			return op, err
		}
		if len(active) > 0 {
			return active[0], o.Engine.Wake(ctx, active[0].ID)
		}
	}
	return op, err
}

// KeepOrders starts the operation of each cluster that has none, and has an order that is due.
func (o *Operations) KeepOrders(ctx context.Context) error {
	orders, err := o.unfinishedOrders(ctx, "")
	errs, due := []error{err}, map[string]bool{}
	for _, order := range orders {
		stopped := order.Problem != ""
		switch {
		case stopped && order.State == fleet.OrderCreated && o.isReadyNode(ctx, order): // a person has finished its install
			errs = append(errs, o.markJoined(ctx, &order), o.supersedeFailure(ctx, order.ClusterID))
		case IsUnfilled(order) && o.hasExpired(order):
			order.ClosedAt = o.Now()
			errs = append(errs, o.saveOrder(ctx, &order, fleet.OrderDropped, "cancelled the order for "+order.Name+" after a day: "+order.Problem))
		case o.isDue(order):
			due[order.ClusterID] = true
		}
	}

	for clusterID := range due {
		errs = append(errs, o.restartOrders(ctx, clusterID))
	}
	return errors.Join(errs...)
}

// supersedeFailure runs a cluster's order operation once more after its last server has joined. That run has nothing to do
// and succeeds, so the earlier failure is no longer reported.
func (o *Operations) supersedeFailure(ctx context.Context, clusterID string) error {
	unfinished, err := o.unfinishedOrders(ctx, clusterID)
	if err == nil && len(unfinished) == 0 {
		_, err = o.StartOrders(ctx, OrderActor, clusterID)
	}
	return err
}

// restartOrders starts a cluster's operation, unless one runs or has just failed.
func (o *Operations) restartOrders(ctx context.Context, clusterID string) error {
	last, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: clusterID, Kind: verb.Order.Kind, Limit: 1})
	if err != nil {
		return err
	}
	if len(last) > 0 && (!last[0].State.IsFinal() || last[0].State == fleet.Failed && o.Now().Sub(last[0].FinishedAt) < o.Paced(retryPause)) {
		return nil
	}
	_, err = o.StartOrders(ctx, OrderActor, clusterID)
	return err
}

// isDue reports whether an unfinished order needs no person and no more pause to go on.
func (o *Operations) isDue(order fleet.Order) bool {
	pauseIsOver := !order.RetryAt.IsZero() && !o.Now().Before(order.RetryAt)
	return order.Problem == "" || pauseIsOver && !IsUnfilled(order) // an earlier release gave unfilled orders a pause
}

func (o *Operations) hasExpired(order fleet.Order) bool {
	return order.GroupID == "" && o.Now().Sub(order.CreatedAt) > o.Paced(orderLifetime)
}
