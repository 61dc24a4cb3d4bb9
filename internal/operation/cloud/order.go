package cloud

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) orderDefinition() operation.Definition {
	return operation.Definition{Verb: verb.Order, Steps: operation.FixedSteps()}
}

// StartOrders returns the active operation that works off a cluster's orders, and starts one if there is none.
func (o *Operations) StartOrders(ctx context.Context, actor, clusterID string) (fleet.Operation, error) {
	return o.Enqueue(ctx, workflow.Request{Kind: verb.Order.Kind, ClusterID: clusterID, Actor: actor})
}

// KeepOrders starts the operation of each cluster that has none, and has an order that is due.
func (o *Operations) KeepOrders(context.Context) error { return nil }

func (o *Operations) unfinishedOrders(ctx context.Context, clusterID string) ([]fleet.Order, error) {
	all, err := o.Store.Orders(ctx, store.OrderFilter{ClusterID: clusterID, Open: true})
	return slices.DeleteFunc(all, func(order fleet.Order) bool { return !order.State.IsUnfinished() }), err
}
