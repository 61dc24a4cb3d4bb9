package manage

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/store"
)

// pricePart is the field of a server's price in files.
const pricePart = "monthlyPrice"

// SetServerPrice sets the monthly price of a server whose provider has none in its API. "" and "unknown" clear it.
func (m *Manager) SetServerPrice(ctx context.Context, actor, ref, text string) (fleet.Server, error) {
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return s, err
	}
	price, err := parseServerPrice(s, text)
	if err != nil || price == s.MonthlyPrice {
		return s, err
	}
	s.MonthlyPrice = price
	return s, m.Store.Edit(ctx, "set the price of server "+s.Name, nil, func(e *store.Edit) error {
		return writeServerPrice(ctx, e, actor, s)
	})
}

func parseServerPrice(s fleet.Server, text string) (string, error) {
	if s.Provider == fleet.HetznerCloud && text != "" {
		return "", fleet.Errorf(fleet.Invalid, "server %s is a Cloud server, so its price comes from Hetzner", s.Name).
			WithHint("enter prices only for dedicated and manually added servers")
	}
	return fleet.NormalizePrice(text)
}

func writeServerPrice(ctx context.Context, e *store.Edit, actor string, s fleet.Server) error {
	if err := e.SetServerPrice(ctx, s.ID, s.MonthlyPrice); err != nil {
		return err
	}
	text := "set the monthly price of " + s.Name + " to " + cmp.Or(s.MonthlyPrice, "unknown")
	return e.Audit(ctx, actor, "server.price", "server", s.ID, text)
}

// stageDocumentPrice stages the price in a server's document. A price that no file ever had stays.
func (a *applier) stageDocumentPrice(s fleet.Server, doc fleetfile.Server) error {
	price, err := parseServerPrice(s, doc.MonthlyPrice)
	switch {
	case err != nil:
		return atField(pricePart, err)
	case doc.MonthlyPrice != "":
		a.claimPart(s.ID, pricePart, false)
	case s.MonthlyPrice == "" || a.keepsPart(s.ID, doc.Name, pricePart):
		return nil
	}
	a.stagePrice(s.ID, price)
	return nil
}

func (a *applier) stagePrice(serverID, price string) {
	s := a.after.servers[serverID]
	if s.MonthlyPrice == price {
		return
	}
	s.MonthlyPrice = price
	a.after.servers[s.ID] = s
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return writeServerPrice(ctx, e, a.actor, s) })
}
