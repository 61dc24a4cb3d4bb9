package cloud

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Ordered is the result of Create.
type Ordered struct {
	Cluster   fleet.Cluster
	Orders    []fleet.Order
	Monthly   fleet.Price
	Operation fleet.Operation
}

// Create stores the orders of a request, with its new cluster if it has one, and starts the operation that works them off. It
// refuses a request that has not agreed to today's sum. A repeated idempotency key returns the first result.
func (o *Operations) Create(ctx context.Context, actor string, n client.NewServers) (out Ordered, err error) {
	if err := CheckMayOrder(ctx); err != nil {
		return out, err
	}
	if n.IdempotencyKey != "" {
		return o.createOnce(ctx, actor, n)
	}
	if out, err = o.storeOrders(ctx, actor, n, store.OrderRequest{}); err != nil {
		return out, err
	}
	return o.startOrdered(ctx, actor, out)
}

// storeOrders also stores request in the same transaction, unless it is zero.
func (o *Operations) storeOrders(ctx context.Context, actor string, n client.NewServers, request store.OrderRequest) (out Ordered, err error) {
	q, err := o.quote(ctx, n)
	if err != nil {
		return out, err
	}
	out.Monthly = fleet.Price(q.Monthly)
	if err := CheckAgreed(out.Monthly, fleet.Price(n.Agreed)); err != nil {
		return out, err
	}

	addOrders := func(e *store.Edit, c fleet.Cluster) (err error) {
		if out.Orders, err = o.WriteQuote(ctx, e, actor, q, c.ID); err != nil {
			return err
		}
		if err := e.ChangeClusterSpec(ctx, c.ID, q.updateSpec); err != nil {
			return err
		}
		if err := CheckTotal(ctx, e, c, "", n.Total); err != nil {
			return err
		}
		return recordRequest(ctx, e, request, c.ID, out)
	}
	if n.NewCluster != nil {
		newCluster := *n.NewCluster
		newCluster.Endpoint = cmp.Or(newCluster.Endpoint, fleet.PendingEndpoint)
		out.Cluster, err = o.Manager.CreateClusterWith(ctx, actor, newCluster, q.setup, addOrders)
	} else if out.Cluster, err = o.Store.Cluster(ctx, q.cluster.ID); err == nil {
		err = o.Store.Edit(ctx, "order servers for "+q.Cluster, nil, func(e *store.Edit) error { return addOrders(e, out.Cluster) })
	}
	if err != nil {
		return Ordered{}, err
	}
	return out, nil
}

// WriteQuote stores the orders of a quote. Call StartOrders after the edit.
func (o *Operations) WriteQuote(
	ctx context.Context, e *store.Edit, actor string, q *Quote, clusterID string,
) (orders []fleet.Order, err error) {
	if err := o.ReplaceOrders(ctx, e, actor, clusterID, q.replaced, q.request.ControlPlanes > 0); err != nil {
		return nil, err
	}
	if err := orderResources(ctx, e, q, clusterID); err != nil {
		return nil, err
	}
	if err := q.growPool(ctx, e, actor, clusterID, o.Now()); err != nil {
		return nil, err
	}
	for _, b := range q.batches {
		b.ClusterID, b.AccountID, b.Actor = clusterID, q.accountID, actor
		added, err := AddOrders(ctx, e, b)
		if err != nil {
			return nil, err
		}
		orders = append(orders, added...)
	}
	return orders, nil
}

// updateSpec records the first control planes of a cluster as its spec. Later ones only raise the count: another type is
// often a stand-in for one that is sold out.
func (q *Quote) updateSpec(spec *fleet.ClusterSpec) {
	n := q.request
	total := q.planes.expected() + n.ControlPlanes
	switch {
	case n.ControlPlanes == 0 || !clusterspec.IsValidCount(total):
	case q.planes.expected() == 0 && q.cluster.BootstrappedAt.IsZero():
		spec.AccountID = q.accountID
		spec.ControlPlanes = fleet.ControlPlaneSpec{Type: cmp.Or(n.ControlPlaneType, n.Type), Locations: n.Locations, Count: total}
		spec.CreateNetwork = n.CreateNetwork || spec.CreateNetwork && q.cluster.CloudNetwork != ""
		spec.CreateLoadBalancer = n.CreateLoadBalancer || spec.CreateLoadBalancer && q.cluster.LoadBalancer != ""
	case spec.Exists():
		spec.ControlPlanes.Count = max(spec.ControlPlanes.Count, total)
	}
}

// CheckTotal refuses an edit after which a cluster has more than total servers of a role, or of all roles for "".
// It keeps two simultaneous requests for one size from both buying. A total of 0 is no limit.
func CheckTotal(ctx context.Context, e *store.Edit, c fleet.Cluster, role fleet.Role, total int) error {
	if total == 0 {
		return nil
	}
	n, err := e.CountMembers(ctx, c.ID, role)
	if err != nil || n <= total {
		return err
	}
	return fleet.Errorf(fleet.Conflict, "cluster %s would have %d servers instead of %d, so nothing was ordered", c.Name, n, total).
		WithHint("another request has added servers. Repeat the command")
}

func (o *Operations) startOrdered(ctx context.Context, actor string, out Ordered) (_ Ordered, err error) {
	if out.Operation, err = o.StartOrders(context.WithoutCancel(ctx), actor, out.Cluster.ID); err != nil {
		return out, fleet.Errorf(fleet.KindOf(err), "the servers are ordered, but their operation has not started: %w", err).
			WithHint("do not order them again: it starts automatically. To list the orders: %s", fleet.Command("server orders", ""))
	}
	return out, nil
}

// CheckMayOrder requires an administrator everywhere, because an order spends the money of an account.
func CheckMayOrder(ctx context.Context) error {
	return rights.Check(ctx, rights.Level{Role: rights.Administrator})
}

// CheckAgreed refuses a monthly sum that is higher than the one that a person has agreed to.
func CheckAgreed(today, agreed fleet.Price) error {
	switch {
	case agreed.Net == "" || agreed.Currency == "":
		return fleet.Errorf(fleet.Refused, "the servers cost %s per month at current prices, but the request confirms no cost", today).
			WithHint("send the quote's monthly cost in the field agreed").WithSuggestedField("agreed")
	case today.Exceeds(agreed):
		return fleet.Errorf(fleet.Refused, "the servers cost %s per month at current prices, but the request confirms %s %s net", today, agreed.Rounded().Net, agreed.Currency).
			WithHint("nothing was ordered. Review the new cost and confirm it")
	}
	return nil
}

// Batch describes like orders.
type Batch struct {
	ClusterID, AccountID, GroupID, Actor string
	Prefix                               string // the servers are named PREFIX-N
	Count                                int
	fleet.OrderSpec

	prices  map[string]fleet.Price // by location; if set, each order's Agreed is the price of its first location
	Roll    fleet.GroupRoll        // its members do not count when servers are spread across locations
	peers   []fleet.Server         // they do count, although they are in no group
	members []fleet.Order          // of its group, for a quote
}

// AddOrders stores and audits the orders of a batch. Their numbers follow the highest that was ever used, and each tries first the
// location in which its group has the fewest servers. Call StartOrders after the edit.
func AddOrders(ctx context.Context, e *store.Edit, b Batch) ([]fleet.Order, error) {
	highest, err := e.HighestNumber(ctx, b.Prefix)
	if err != nil {
		return nil, err
	}
	var group []fleet.Order
	if b.GroupID != "" {
		if group, err = e.Orders(ctx, store.OrderFilter{GroupID: b.GroupID, Open: true}); err != nil {
			return nil, err
		}
	}
	orders, err := b.plan(highest, group)
	if err != nil {
		return nil, err
	}

	for i, order := range orders {
		if orders[i], err = AddOrder(ctx, e, order); err != nil {
			return nil, err
		}
	}
	return orders, nil
}

// AddOrder stores and audits one order.
func AddOrder(ctx context.Context, e *store.Edit, order fleet.Order) (fleet.Order, error) {
	order, err := e.CreateOrder(ctx, order)
	if err != nil {
		return order, err
	}
	text := fmt.Sprintf("ordered %s: %s in %s, for at most %s per month", order.Name, order.Type, strings.Join(order.Locations, " or "), order.Agreed)
	return order, e.Audit(ctx, order.Actor, "order.create", "cluster", order.ClusterID, text)
}

// plan returns the batch's orders, numbered after highest and spread around the servers of group.
func (b Batch) plan(highest int, group []fleet.Order) ([]fleet.Order, error) {
	if len(b.Locations) == 0 {
		return nil, fleet.Errorf(fleet.Invalid, "the servers %s have no location", b.Prefix)
	}
	used := map[string]int{}
	for _, s := range b.peers {
		used[placement.CloudLocation(s.Location)]++
	}
	for _, order := range group {
		stays := order.State != fleet.OrderLeaving && order.State != fleet.OrderDeleting
		if stays && !b.Roll.Includes(order.ID) {
			used[locationOf(order)]++
		}
	}
	for _, order := range group { // a roll refills its members' locations first, because volumes cannot move
		if b.Roll.Includes(order.ID) && used[locationOf(order)] == 0 {
			used[locationOf(order)] = -1
		}
	}

	var orders []fleet.Order
	for i := range b.Count {
		order := fleet.Order{
			ClusterID: b.ClusterID, AccountID: b.AccountID, GroupID: b.GroupID, Actor: b.Actor, OrderSpec: b.OrderSpec,
			State: fleet.OrderWanted, Name: fmt.Sprintf("%s-%d", b.Prefix, highest+i+1),
		}
		if err := fleet.CheckName("server", order.Name); err != nil {
			return nil, err
		}
		order.Locations = slices.SortedStableFunc(slices.Values(b.Locations), func(x, y string) int { return used[x] - used[y] })
		used[order.Locations[0]]++
		order.Agreed = cmp.Or(b.prices[order.Locations[0]], b.Agreed)
		orders = append(orders, order)
	}
	return orders, nil
}

// locationOf returns where an order's server is, or is expected.
func locationOf(order fleet.Order) string {
	if order.Location == "" && len(order.Locations) > 0 {
		return order.Locations[0]
	}
	return order.Location
}

// DescribeOrder converts an order for the API.
func DescribeOrder(order fleet.Order, clusterName string) client.Order {
	out := client.Order{
		ID: order.ID, Name: order.Name, State: string(order.State), Cluster: clusterName, Role: string(order.Role), Type: order.Type,
		Location: locationOf(order), Agreed: client.Price(order.Agreed.Rounded()), ProviderID: order.ProviderID, Server: order.ServerID,
		Problem: order.Problem, Actor: order.Actor, CreatedAt: order.CreatedAt,
		Unfilled: IsUnfilled(order), AwaitsControlPlane: IsSecondControlPlane(order), InPool: order.GroupID != "",
	}
	if order.Problem != "" && !out.Unfilled {
		out.RetryAt = order.RetryAt
	}
	return out
}
