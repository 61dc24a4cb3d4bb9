package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// OrderRequest is the result of a request that came with an idempotency key.
type OrderRequest struct {
	ID          string // a hash of the key
	BodyHash    string
	ClusterID   string
	OrderIDs    []string
	Monthly     fleet.Price
	OperationID string // "" until the operation has started
}

func orderRequestColumns(r *OrderRequest) columns {
	return columns{
		{"id", &r.ID},
		{"body_hash", &r.BodyHash},
		{"cluster_id", &r.ClusterID},
		{"order_ids", jsonAdapter{&r.OrderIDs}},
		{"monthly", jsonAdapter{&r.Monthly}},
		{"operation_id", &r.OperationID},
	}
}

// OrderRequest returns the request with this ID, or the zero value.
func (s *Store) OrderRequest(ctx context.Context, id string) (OrderRequest, error) {
	all, err := selectAll(ctx, s.reader, orderRequestColumns, `order_requests WHERE id = $1`, id)
	if err != nil || len(all) == 0 {
		return OrderRequest{}, s.wrapError("look up an idempotency key", err)
	}
	return all[0], nil
}

// CreateOrderRequest inserts a request. It fails if another transaction has stored the same ID.
func (e *Edit) CreateOrderRequest(ctx context.Context, r OrderRequest) error {
	return wrapNameTaken(e.t.insert(ctx, "order_requests", orderRequestColumns(&r)), "order request", r.ID)
}

// SetOrderRequestOperation records the operation that fills a request's orders.
func (s *Store) SetOrderRequestOperation(ctx context.Context, id, operationID string) error {
	return s.write(ctx, "record the operation of an order request", func(t *tx) error {
		_, err := t.ExecContext(ctx, `UPDATE order_requests SET operation_id = $2 WHERE id = $1`, id, operationID)
		return err
	})
}
