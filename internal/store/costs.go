package store

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func billColumns(b *fleet.Bill) columns {
	return columns{
		{"account_id", &b.AccountID},
		{"prices", jsonAdapter{&b.Prices}},
		{"resources", jsonAdapter{&b.Resources}},
		{"footprint", jsonAdapter{&b.Footprint}},
		{"read_at", timeAdapter{&b.ReadAt}},
		{"tried_at", timeAdapter{&b.TriedAt}},
		{"problem", &b.Problem},
	}
}

// Bills returns the bills of Cloud projects by account ID. A limited scope sees none.
func (s *Store) Bills(ctx context.Context) (map[string]fleet.Bill, error) {
	all, err := selectAll(ctx, s.reader, billColumns, `bills`)
	bills := map[string]fleet.Bill{}
	for _, b := range all {
		bills[b.AccountID] = b
	}
	return bills, s.wrapError("read the cached prices", err)
}

// SaveBill replaces the bill of an account.
func (s *Store) SaveBill(ctx context.Context, b fleet.Bill) error {
	return s.write(ctx, "cache the prices of account "+b.AccountID, func(t *tx) error {
		t.markChangedForReaders("bills", b.AccountID)
		return t.upsert(ctx, "bills", "account_id", nil, billColumns(&b))
	})
}

// PriceGroup is a set of servers that have the same account, cluster and price.
type PriceGroup struct {
	AccountID, ClusterID            string
	Provider                        fleet.Provider
	Product, Location, MonthlyPrice string
	HasIPv4, WasNode                bool
	IDs                             []string
}

// PriceGroups groups the servers that are not missing. It reads only the index servers_prices.
func (s *Store) PriceGroups(ctx context.Context) ([]PriceGroup, error) {
	const keys = `product, account_id, cluster_id, provider, location, monthly_price, (ipv4 <> ''), (ran_as <> '')`
	all, err := queryAll(ctx, s.reader, func(r row) (g PriceGroup, err error) {
		var ids string
		err = r.Scan(&g.Product, &g.AccountID, nullStringAdapter{&g.ClusterID}, &g.Provider, &g.Location,
			&g.MonthlyPrice, &g.HasIPv4, &g.WasNode, &ids)
		g.IDs = strings.Fields(ids)
		return g, err
	}, `SELECT `+keys+`, STRING_AGG(id, ' ') FROM servers WHERE missing_at = 0 GROUP BY `+keys)
	return all, s.wrapError("group servers by price", err)
}

// BilledOrders lists the orders whose server may exist. They have only ClusterID, GroupID and ServerID.
func (s *Store) BilledOrders(ctx context.Context) ([]fleet.Order, error) {
	all, err := selectAll(ctx, s.reader, func(o *fleet.Order) columns {
		return columns{{"cluster_id", &o.ClusterID}, {"group_id", &o.GroupID}, {"server_id", &o.ServerID}}
	}, `orders WHERE state NOT IN ('wanted', 'gone', 'dropped')`)
	return all, s.wrapError("list orders", err)
}

// SetServerPrice stores a result of fleet.NormalizePrice.
func (e *Edit) SetServerPrice(ctx context.Context, id, price string) error {
	n, err := e.t.update(ctx, "servers", id, columns{{"monthly_price", price}})
	e.t.markChanged("servers", id)
	return requireRow(n, err, "server", id)
}
