package records

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// OrderOf returns the open order of a server. It is zero unless the manager has created the server.
func (s *Site) OrderOf(ctx context.Context, v fleet.Server) (fleet.Order, error) {
	if v.Provider != fleet.HetznerCloud {
		return fleet.Order{}, nil
	}
	all, err := s.Store.Orders(ctx, store.OrderFilter{AccountID: v.AccountID, ProviderID: v.ProviderID, Open: true})
	if len(all) == 0 {
		return fleet.Order{}, err
	}
	return all[0], err
}

// DescribeBilling says what a kept server goes on costing.
func (s *Site) DescribeBilling(ctx context.Context, v fleet.Server) string {
	if cost, err := s.Manager.ServerCost(ctx, v); err == nil && len(cost.Amounts) > 0 {
		return "It still costs " + cost.String() + " per month."
	}
	return "It is billed until it is deleted or cancelled at its provider."
}
