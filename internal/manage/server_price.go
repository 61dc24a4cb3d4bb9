package manage

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// SetServerPrice sets the monthly price of a server whose provider has none in its API. "" and "unknown" clear it.
func (m *Manager) SetServerPrice(ctx context.Context, actor, ref, text string) (fleet.Server, error) {
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return s, err
	}
	price, err := ParseServerPrice(s, text)
	if err != nil || price == s.MonthlyPrice {
		return s, err
	}
	s.MonthlyPrice = price
	return s, m.Store.Edit(ctx, "set the price of server "+s.Name, nil, func(e *store.Edit) error {
		return WriteServerPrice(ctx, e, actor, s)
	})
}

func ParseServerPrice(s fleet.Server, text string) (string, error) {
	if s.Provider == fleet.HetznerCloud && text != "" {
		return "", fleet.Errorf(fleet.Invalid, "server %s is a Cloud server, so its price comes from Hetzner", s.Name).
			WithHint("enter prices only for dedicated and manually added servers")
	}
	return fleet.NormalizePrice(text)
}

func WriteServerPrice(ctx context.Context, e *store.Edit, actor string, s fleet.Server) error {
	if err := e.SetServerPrice(ctx, s.ID, s.MonthlyPrice); err != nil {
		return err
	}
	text := "set the monthly price of " + s.Name + " to " + cmp.Or(s.MonthlyPrice, "unknown")
	return e.Audit(ctx, actor, "server.price", "server", s.ID, text)
}
