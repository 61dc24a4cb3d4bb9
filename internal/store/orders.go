package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func orderChangingColumns(o *fleet.Order) columns {
	return columns{
		{"spec", jsonAdapter{&o.OrderSpec}},
		{"state", &o.State},
		{"name", &o.Name},
		{"provider_id", &o.ProviderID},
		{"server_id", &o.ServerID},
		{"progress", jsonAdapter{&o.OrderProgress}},
	}
}

func orderColumns(o *fleet.Order) columns {
	return append(orderChangingColumns(o), columns{
		{"id", &o.ID},
		{"cluster_id", &o.ClusterID},
		{"account_id", &o.AccountID},
		{"actor", &o.Actor},
		{"created_at", timeAdapter{&o.CreatedAt}},
		{"group_id", &o.GroupID}, // only SetOrderGroup changes it
	}...)
}

// OrderFilter selects orders. An empty field selects all.
type OrderFilter struct {
	ID, ClusterID, AccountID, GroupID, ProviderID string
	Open                                          bool
}

// Orders lists orders, oldest first.
func (s *Store) Orders(ctx context.Context, f OrderFilter) ([]fleet.Order, error) {
	all, err := selectOrders(ctx, s.reader, f)
	return all, s.wrapError("list orders", err)
}

// Orders is like Store.Orders, within the edit.
func (e *Edit) Orders(ctx context.Context, f OrderFilter) ([]fleet.Order, error) {
	return selectOrders(ctx, e.t, f)
}

func selectOrders(ctx context.Context, q queryer, f OrderFilter) ([]fleet.Order, error) {
	var args params
	where := `TRUE`
	for _, c := range [][2]string{{"id", f.ID}, {"cluster_id", f.ClusterID}, {"account_id", f.AccountID}, {"group_id", f.GroupID}, {"provider_id", f.ProviderID}} {
		if c[1] != "" {
			where += ` AND ` + c[0] + ` = ` + args.addValue(c[1])
		}
	}
	if f.Open {
		where += ` AND state NOT IN ('gone', 'dropped')`
	}
	return selectAll(ctx, q, orderColumns, `orders WHERE `+where+` ORDER BY created_at, id`, args...)
}

// CreateOrder inserts an order, filling in ID and CreatedAt. The error is fleet.Conflict if an open order has its name.
func (e *Edit) CreateOrder(ctx context.Context, o fleet.Order) (fleet.Order, error) {
	if o.State == fleet.OrderWanted {
		if err := checkNotBeingDestroyed(ctx, e.t, o.ClusterID); err != nil {
			return o, err
		}
	}
	e.s.fillIDAndTime(&o.ID, &o.CreatedAt)
	e.t.markChangedForReaders("orders", o.ID)
	err := wrapNameTaken(e.t.insert(ctx, "orders", orderColumns(&o)), "server", o.Name)
	return o, err
}

// UpdateOrder writes an order that is still in the state from. Otherwise the error is ErrStale.
func (s *Store) UpdateOrder(ctx context.Context, from fleet.OrderState, o fleet.Order) error {
	return s.Edit(ctx, "write the order of "+o.Name, nil, func(e *Edit) error { return e.UpdateOrder(ctx, from, o) })
}

// UpdateOrder is like Store.UpdateOrder, within the edit.
func (e *Edit) UpdateOrder(ctx context.Context, from fleet.OrderState, o fleet.Order) error {
	statement, args := orderChangingColumns(&o).updateWhere("orders", `id = $? AND state = $?`, o.ID, from)
	n, err := rowsAffected(e.t.ExecContext(ctx, statement, args...))
	if err == nil && n == 0 {
		return ErrStale
	}
	e.t.markChangedForReaders("orders", o.ID)
	return wrapNameTaken(err, "server", o.Name)
}

// ManagerID returns the ID with which this manager labels the servers that it creates. It is part of the database, so all replicas
// and a restored backup have the same.
func (s *Store) ManagerID(ctx context.Context) (string, error) {
	return s.EnsureSetting(ctx, "manager.id", fleet.NewID())
}
