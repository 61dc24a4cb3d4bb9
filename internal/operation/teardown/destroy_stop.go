package teardown

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// checkNoUserOperation refuses to destroy a cluster that a user is working on. Operations that build, repair or shrink
// the cluster do not count: with an unreachable node they may never end.
func (o *clusters) checkNoUserOperation(ctx context.Context, c fleet.Cluster) error {
	yielding := []string{
		verb.DestroyCluster.Kind, verb.Request.Kind, verb.Order.Kind, verb.Install.Kind, verb.Bootstrap.Kind,
		verb.Firewall.Kind, verb.ReplaceWorker.Kind, verb.Destroy.Kind, verb.Addons.Kind,
	}
	active, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Active: true, TopLevel: true})
	for _, op := range active {
		if !slices.Contains(yielding, op.Kind) && op.Actor != fleet.PolicyActor && !verb.ByKind(op.Kind).ReadOnly {
			return fleet.Errorf(fleet.Conflict, "cluster %s is busy with %s (operation %s, %s)", c.Name, op.Kind, op.ID, op.State).
				WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", op.ID))
		}
	}
	return err
}

// endGroups keeps node pools from replacing the deleted servers.
func (o *clusters) endGroups(ctx context.Context, run *workflow.Run) error {
	groups, err := o.Store.WorkerGroups(ctx, run.Operation().ClusterID)
	if err != nil {
		return err
	}
	return o.Store.Edit(ctx, "remove the node pools", nil, func(e *store.Edit) error {
		for _, g := range groups {
			if err := e.RemoveWorkerGroup(ctx, g.ID); err != nil {
				return err
			}
		}
		return nil
	})
}

// stopOtherOperations cancels the cluster's other operations, and waits until they have ended. A backup may finish.
func (o *clusters) stopOtherOperations(ctx context.Context, run *workflow.Run) error {
	own := run.Operation()
	active, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: own.ClusterID, Active: true})
	active = slices.DeleteFunc(active, func(op fleet.Operation) bool { return op.ID == own.ID })
	if err != nil || len(active) == 0 {
		return err
	}
	for _, op := range active {
		if isBackup := verb.ByKind(op.Kind).ReadOnly && op.Kind != verb.Request.Kind; isBackup {
			continue
		}
		if err := o.runner.Engine.Cancel(ctx, op.ID, own.Actor); err != nil && fleet.KindOf(err) != fleet.Conflict {
			return err
		}
	}
	return o.WaitAtMost(active[0].Kind+" to finish", pollInterval, operation.BusyTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeBusy}).
		WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", active[0].ID))
}

// cancelOrders drops the orders that have no server, and keeps the others from being sent or installed.
func (o *clusters) cancelOrders(ctx context.Context, run *workflow.Run) error {
	op := run.Operation()
	err := o.Store.Edit(ctx, "cancel the orders", nil, func(e *store.Edit) error {
		orders, err := e.Orders(ctx, store.OrderFilter{ClusterID: op.ClusterID, Open: true})
		if err != nil {
			return err
		}
		for _, order := range orders {
			was := order.State
			order.Cancelled, order.RetryAt = true, time.Time{}
			switch was {
			case fleet.OrderWanted:
				order.State, order.ClosedAt = fleet.OrderDropped, o.Now()
			case fleet.OrderSent: // see resolveSentOrders
				order.Problem, order.Failures = "", 0
			case fleet.OrderCreated:
				order.Problem = "its cluster is being destroyed"
			default:
				continue
			}
			if err := e.UpdateOrder(ctx, was, order); err != nil {
				return err
			}
			if err := e.Audit(ctx, op.Actor, "order.update", "cluster", op.ClusterID, "cancelled the order for "+order.Name); err != nil {
				return err
			}
		}
		return nil
	})
	return o.WaitIfBusy(err, "the orders")
}

// resolveSentOrders waits until it is known which unanswered orders have created a server. The order operation finds that
// out, and never sends a cancelled order again.
func (o *clusters) resolveSentOrders(ctx context.Context, run *workflow.Run) error {
	op := run.Operation()
	orders, err := o.Store.Orders(ctx, store.OrderFilter{ClusterID: op.ClusterID, Open: true})
	i := slices.IndexFunc(orders, func(order fleet.Order) bool { return order.ProviderID == "" })
	if err != nil || i < 0 {
		return err
	}
	order := orders[i]
	if order.Problem != "" {
		return fleet.Errorf(fleet.Refused, "it is unknown whether Hetzner has created server %s: %s", order.Name, order.Problem).
			WithHint("no server was deleted. Repeat the command when that is fixed")
	}
	_, err = o.runner.Enqueue(ctx, workflow.Request{Kind: verb.Order.Kind, ClusterID: op.ClusterID, Actor: op.Actor})
	if err != nil && fleet.KindOf(err) != fleet.Conflict {
		return err
	}
	return o.Wait("Hetzner to report whether it has created "+order.Name+" (up to 15 minutes)", operation.ChildPollInterval)
}
