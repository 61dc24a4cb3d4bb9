package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *api) orderRoutes(h huma.API) {
	addRoute(a, h, "list-server-types", "GET /server-types", "List Cloud server types with current prices", a.listServerTypes)
	addRoute(a, h, "quote-servers", "POST /orders/quote", "Quote the Cloud servers and monthly cost of a request", a.quoteServers)
	addRoute(a, h, "create-servers", "POST /orders", "Order Cloud servers at the quoted cost and install them as nodes", a.createServers, statusAccepted)
	addRoute(a, h, "list-orders", "GET /orders", "List open Cloud server orders, oldest first", a.listOrders)
	addRoute(a, h, "drop-order", "POST /orders/{ref}/drop", "Cancel an order; a server that it created is not deleted", a.dropOrder)
}

type newServersRequest struct{ Body client.NewServers }

func (a *api) listServerTypes(ctx context.Context, in *struct {
	Account string `query:"account" doc:"name or id of a Cloud project; default: the only one"`
},
) (*body[client.Catalog], error) {
	return respond(a.Cloud.Catalog(ctx, in.Account))
}

func (a *api) quoteServers(ctx context.Context, in *newServersRequest) (*body[client.Quote], error) {
	return respond(a.Cloud.Quote(ctx, in.Body))
}

type createServersRequest struct {
	IdempotencyKey string `header:"Idempotency-Key" maxLength:"255" doc:"a unique value, like a UUID; repeating the request with it returns the same orders"`
	Body           client.NewServers
}

func (a *api) createServers(ctx context.Context, in *createServersRequest) (*body[client.PlacedOrders], error) {
	in.Body.IdempotencyKey = in.IdempotencyKey
	ordered, err := a.Cloud.Create(ctx, access.Actor(ctx), in.Body)
	op, err := a.operationResponse(ctx, ordered.Operation, err)
	if err != nil {
		return nil, err
	}
	orders := toList(ordered.Orders, func(o fleet.Order) client.Order { return cloud.DescribeOrder(o, ordered.Cluster.Name) })
	return respond(client.PlacedOrders{Orders: orders.Items, Monthly: client.Price(ordered.Monthly), Operation: op.Body}, nil)
}

func (a *api) listOrders(ctx context.Context, in *struct {
	Cluster string `query:"cluster" doc:"name or id"`
},
) (*body[client.List[client.Order]], error) {
	filter := store.OrderFilter{Open: true}
	if in.Cluster != "" {
		c, err := a.store.Cluster(ctx, in.Cluster)
		if err != nil {
			return nil, err
		}
		filter.ClusterID = c.ID
	}
	all, err := a.store.Orders(ctx, filter)
	if err != nil {
		return nil, err
	}
	n, err := a.loadNames(ctx)
	return respond(toList(all, func(o fleet.Order) client.Order { return cloud.DescribeOrder(o, n[o.ClusterID]) }), err)
}

func (a *api) dropOrder(ctx context.Context, in *ByRef) (*body[client.Order], error) {
	order, err := a.Cloud.DropOrder(ctx, access.Actor(ctx), in.Ref)
	if err != nil {
		return nil, err
	}
	n, err := a.loadNames(ctx)
	return respond(cloud.DescribeOrder(order, n[order.ClusterID]), err)
}
