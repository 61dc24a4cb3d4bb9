package cloud

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// createOnce is Create for a request with an idempotency key. All callers share the keys, so that a retry is also safe
// with a rotated token.
func (o *Operations) createOnce(ctx context.Context, actor string, n client.NewServers) (Ordered, error) {
	body, err := json.Marshal(n)
	if err != nil {
		return Ordered{}, err
	}
	request := store.OrderRequest{
		ID:       fmt.Sprintf("%x", sha256.Sum256([]byte(n.IdempotencyKey))),
		BodyHash: fmt.Sprintf("%x", sha256.Sum256(body)),
	}

	stored, err := o.Store.OrderRequest(ctx, request.ID)
	if err == nil && stored.ID == "" {
		// If a concurrent request wins, this one may fail in several ways, such as on the name of its new cluster.
		_, storeErr := o.storeOrders(ctx, actor, n, request)
		if stored, err = o.Store.OrderRequest(ctx, request.ID); stored.ID == "" {
			err = cmp.Or(storeErr, err)
		}
	}
	if err != nil {
		return Ordered{}, err
	}
	if stored.BodyHash != request.BodyHash {
		return Ordered{}, fleet.Errorf(fleet.Invalid, "the Idempotency-Key was already used for a different request, so nothing was ordered").
			WithHint("repeat the first request unchanged, or use a new key to order more servers")
	}
	return o.resultOf(ctx, actor, stored)
}

func recordRequest(ctx context.Context, e *store.Edit, request store.OrderRequest, clusterID string, out Ordered) error {
	if request.ID == "" {
		return nil
	}
	request.ClusterID, request.Monthly = clusterID, out.Monthly
	for _, order := range out.Orders {
		request.OrderIDs = append(request.OrderIDs, order.ID)
	}
	return e.CreateOrderRequest(ctx, request)
}

// resultOf returns the current state of a request's orders, and starts their operation if it has none yet.
func (o *Operations) resultOf(ctx context.Context, actor string, request store.OrderRequest) (out Ordered, err error) {
	orders, err := o.Store.Orders(ctx, store.OrderFilter{ClusterID: request.ClusterID})
	if err != nil {
		return out, err
	}
	out.Monthly = request.Monthly
	out.Orders = slices.DeleteFunc(orders, func(order fleet.Order) bool { return !slices.Contains(request.OrderIDs, order.ID) })

	if out.Cluster, err = o.Store.Cluster(ctx, request.ClusterID); err == nil && request.OperationID != "" {
		out.Operation, err = o.Store.Operation(ctx, request.OperationID)
	}
	if fleet.KindOf(err) == fleet.NotFound {
		return out, fleet.Errorf(fleet.Conflict, "the Idempotency-Key was already used, and its cluster or operation no longer exists").
			WithHint("use a new key to order more servers")
	}
	if err != nil || request.OperationID != "" {
		return out, err
	}

	if out, err = o.startOrdered(ctx, actor, out); err != nil {
		return out, err
	}
	return out, o.Store.SetOrderRequestOperation(ctx, request.ID, out.Operation.ID)
}
