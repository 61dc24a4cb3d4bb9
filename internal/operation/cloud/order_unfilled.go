package cloud

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// IsUnfilled reports whether a user's order has failed without a server. Only a user retries it: after the failure
// they may have bought elsewhere. A node pool retries its own orders, because its count still stands.
func IsUnfilled(order fleet.Order) bool {
	return order.GroupID == "" && order.State == fleet.OrderWanted && order.Problem != ""
}

// replacedOrders returns the unfilled orders that a request replaces: those with a role that it orders.
func (o *Operations) replacedOrders(ctx context.Context, clusterID string, n client.NewServers) ([]fleet.Order, error) {
	ordered := map[fleet.Role]int{fleet.ControlPlane: n.ControlPlanes, fleet.Worker: n.Workers}
	orders, err := o.unfinishedOrders(ctx, clusterID)
	return slices.DeleteFunc(orders, func(order fleet.Order) bool { return !IsUnfilled(order) || ordered[order.Role] == 0 }), err
}

// ReplaceOrders drops unfilled orders. A new control plane also resumes the orders that have stopped for lack of it.
func (o *Operations) ReplaceOrders(
	ctx context.Context, e *store.Edit, actor, clusterID string, replaced []fleet.Order, addsControlPlane bool,
) error {
	for _, order := range replaced {
		err := WithdrawOrder(ctx, e, order, o.Now())
		if errors.Is(err, store.ErrStale) {
			return fleet.Errorf(fleet.Conflict, "the order for %s has just changed, so nothing was ordered", order.Name).
				WithHint("check the orders, and try again: %s", fleet.Command("server orders", ""))
		}
		if err != nil {
			return err
		}
		if err := e.Audit(ctx, actor, "order.drop", "cluster", order.ClusterID, "replaced the unfilled order for "+order.Name); err != nil {
			return err
		}
	}
	if !addsControlPlane {
		return nil
	}

	orders, err := e.Orders(ctx, store.OrderFilter{ClusterID: clusterID, Open: true})
	for _, order := range orders {
		isStoppedInPool := order.GroupID != "" && order.State == fleet.OrderWanted && !order.RetryAt.IsZero()
		if !IsSecondControlPlane(order) && !isStoppedInPool {
			continue
		}
		order.Problem, order.StoppedAt, order.RetryAt = "", time.Time{}, time.Time{}
		if err := e.UpdateOrder(ctx, order.State, order); err != nil {
			return err
		}
	}
	return err
}

// IsSecondControlPlane reports whether the server of an order is not installed until there is a third control plane.
func IsSecondControlPlane(order fleet.Order) bool {
	return order.State == fleet.OrderCreated && order.Problem == errSecondControlPlane.Error()
}

// settle looks for the server of a failed order whose outcome is unknown, without sending the order again.
func (p *pass) settle(ctx context.Context, order *fleet.Order) error {
	driver, err := p.CloudDriver(ctx, order.AccountID)
	if err != nil {
		return err
	}
	return p.findEarlierServer(ctx, driver, order)
}

// adviseOnUnfilled lists the choices after Hetzner has not filled some orders.
func (o *Operations) adviseOnUnfilled(ctx context.Context, run *workflow.Run, orders []fleet.Order) (fleet.Advice, error) {
	c, err := o.Store.Cluster(ctx, run.Operation().ClusterID)
	unfilled := slices.DeleteFunc(slices.Clone(orders), func(order fleet.Order) bool { return !IsUnfilled(order) })
	first := unfilled[0]
	sameRole := slices.DeleteFunc(unfilled, func(order fleet.Order) bool { return order.Role != first.Role })

	advice := fleet.Advicef("the missing servers are not ordered until you choose.\nTo try again: %s\nFor another type or location: %s\nTo cancel an order: %s",
		operation.RetryCommand(run), createCommand(c, first.Role, len(sameRole), "TYPE", "LOCATION"),
		fleet.Command("server orders", "", "--drop", first.Name))
	if i := slices.IndexFunc(orders, IsSecondControlPlane); i >= 0 {
		advice = fleet.Advicef("%s\nTo stay at one control plane: %s", advice, fleet.Command("server destroy", orders[i].Name))
	}
	if isNew := c.BootstrappedAt.IsZero() || c.BootstrappedAt.After(first.CreatedAt); isNew {
		advice = fleet.Advicef("%s\nTo delete the cluster and its servers: %s", advice, fleet.Command("down", c.Name))
	}
	return advice, err
}

func createCommand(c fleet.Cluster, role fleet.Role, count int, serverType, location string) fleet.Remedy {
	return fleet.Command("server create", "", "--cluster", c.Name, "--role", string(role),
		"--count", strconv.Itoa(count), "--type", serverType, "--location", location)
}
