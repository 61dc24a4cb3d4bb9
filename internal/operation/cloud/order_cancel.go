package cloud

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

var errCancelled = errors.New("it was cancelled; its server exists but is not installed")

// cancelOrders drops the orders that have no server, and stops the others. One whose server may exist is not sent again, and a
// later operation finds out what became of it.
func (o *Operations) cancelOrders(ctx context.Context, run *workflow.Run) error {
	orders, err := o.unfinishedOrders(ctx, run.Operation().ClusterID)
	errs := []error{err, run.CancelChildren(ctx)}
	for _, order := range orders {
		errs = append(errs, o.CancelOrder(ctx, run, order))
	}
	return errors.Join(errs...)
}

// CancelOrder drops or stops one unfinished order.
func (o *Operations) CancelOrder(ctx context.Context, run *workflow.Run, order fleet.Order) (err error) {
	to := order.State
	order.Cancelled, order.StoppedAt, order.RetryAt = true, o.Now(), time.Time{}
	switch order.State {
	case fleet.OrderWanted:
		to, order.ClosedAt = fleet.OrderDropped, o.Now()
	case fleet.OrderSent:
		order.Problem, order.RetryAt = "it was cancelled; its server may exist", o.Now()
	default:
		order.Problem = errCancelled.Error()
		err = o.cancelInstall(ctx, run, order)
	}
	return errors.Join(err, o.saveOrder(ctx, &order, to, "cancelled the order for "+order.Name))
}

// cancelInstall also covers an install that an earlier operation has started.
func (o *Operations) cancelInstall(ctx context.Context, run *workflow.Run, order fleet.Order) error {
	if order.InstallID == "" {
		return nil
	}
	err := o.Engine.Cancel(ctx, order.InstallID, run.Operation().Actor)
	if kind := fleet.KindOf(err); kind == fleet.Conflict || kind == fleet.NotFound {
		return nil
	}
	return err
}

// DropOrder gives up the open order with this ID or name. A server that it has made stays, as a leftover without an order.
func (o *Operations) DropOrder(ctx context.Context, actor, ref string) (order fleet.Order, err error) {
	if err := CheckMayOrder(ctx); err != nil {
		return order, err
	}
	all, err := o.Store.Orders(ctx, store.OrderFilter{Open: true})
	all = slices.DeleteFunc(all, func(order fleet.Order) bool { return order.ID != ref && order.Name != ref })
	switch {
	case err != nil:
		return order, err
	case len(all) == 0:
		return order, fleet.Errorf(fleet.NotFound, "there is no open order %q", ref).WithHint("to list them: %s", fleet.Command("server orders", ""))
	case len(all) > 1:
		return order, fleet.Errorf(fleet.Invalid, "orders in %d projects have the name %q", len(all), ref).WithHint("specify one by its ID, such as %s", all[0].ID)
	}
	order = all[0]
	if err := o.checkDroppable(ctx, order); err != nil {
		return order, err
	}

	event := "cancelled the order for " + order.Name
	if order.ProviderID != "" {
		event += "; its server " + order.ProviderID + " stays at Hetzner"
	}
	planes, err := o.countControlPlanes(ctx, order.ClusterID, nil)
	if err != nil {
		return order, err
	}
	order.ClosedAt = o.Now()
	err = o.Store.Edit(ctx, "cancel the order for "+order.Name, nil, func(e *store.Edit) error {
		if err := writeOrder(ctx, e, order, fleet.OrderDropped, ""); err != nil {
			return err
		}
		if givesUpGrowth := order.Role == fleet.ControlPlane && len(planes.assigned) == 1; givesUpGrowth {
			stayAtOne := func(s *fleet.ClusterSpec) { s.ControlPlanes.Count = min(1, s.ControlPlanes.Count) }
			if err := e.ChangeClusterSpec(ctx, order.ClusterID, stayAtOne); err != nil {
				return err
			}
		}
		return e.Audit(ctx, actor, "order.drop", "cluster", order.ClusterID, event)
	})
	o.SyncRevisions(ctx)
	order.State = fleet.OrderDropped
	return order, err
}

func (o *Operations) checkDroppable(ctx context.Context, order fleet.Order) error {
	switch order.State {
	case fleet.OrderWanted:
		return nil
	case fleet.OrderSent:
		return fleet.Errorf(fleet.Refused, "the order for %s was sent to Hetzner, and its server may exist", order.Name).
			WithHint("wait until the manager knows the result: up to ten minutes once Hetzner responds")
	}
	s, err := o.Store.Server(ctx, order.ServerID)
	if fleet.KindOf(err) == fleet.NotFound {
		return nil
	}
	if err == nil && s.Assignment.Assigned() {
		return fleet.Errorf(fleet.Refused, "server %s is in a cluster", s.Name).WithHint("to delete it: %s", fleet.Command("server destroy", s.Ref()))
	}
	return err
}
