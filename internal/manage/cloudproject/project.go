// Package cloudproject compares a Hetzner Cloud project with the manager's records: which servers, networks, load
// balancers and volumes belong to which cluster, and which are orphaned. It deletes no server.
package cloudproject

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Project compares the servers of a Cloud account with the manager's orders.
type Project struct {
	Account fleet.Account
	Driver  provider.ResourceDriver
	Manager string // the value of provider.ManagerLabel

	store *store.Store
}

// DriverSource returns the driver of an account.
type DriverSource interface {
	Driver(ctx context.Context, accountID string) (provider.Driver, error)
}

// PowerOf asks a server's provider. A Cloud server that is deleted is off.
func PowerOf(ctx context.Context, drivers DriverSource, s fleet.Server) (fleet.Power, error) {
	driver, err := drivers.Driver(ctx, s.AccountID)
	if err != nil {
		return fleet.PowerUnknown, err
	}
	power, err := driver.Power(ctx, s.ProviderID)
	if s.Provider == fleet.HetznerCloud && fleet.KindOf(err) == fleet.NotFound {
		return fleet.PowerOff, nil
	}
	return power, err
}

// Open returns the project of a Cloud account. It does not ask the provider.
func Open(ctx context.Context, s *store.Store, drivers DriverSource, accountRef string) (*Project, error) {
	ctx = rights.Unscoped(ctx)
	a, err := s.Account(ctx, accountRef)
	if err != nil {
		return nil, err
	}
	driver, err := drivers.Driver(ctx, a.ID)
	if err != nil {
		return nil, err
	}
	return New(ctx, s, a, driver)
}

// New is like Open for an account that need not be stored.
func New(ctx context.Context, s *store.Store, a fleet.Account, driver provider.Driver) (*Project, error) {
	cloud, ok := driver.(provider.ResourceDriver)
	if !ok {
		return nil, fleet.Errorf(fleet.Invalid, "account %s is not a Cloud project", a.Name).WithHint("the manager creates and deletes only Cloud servers")
	}
	manager, err := s.ManagerID(ctx)
	return &Project{Account: a, Driver: cloud, Manager: manager, store: s}, err
}

// Matches reports whether s is the very server that an order has created. Nothing else may be deleted.
func (p *Project) Matches(o fleet.Order, s provider.Server) bool {
	return o.AccountID == p.Account.ID && o.ProviderID == s.ProviderID && s.Order == o.ID && s.Manager == p.Manager &&
		!s.CreatedAt.IsZero() && s.CreatedAt.Equal(o.ServerCreatedAt)
}

// CheckAllKnown returns nil if groups may order servers in the project. It asks the provider, and returns a fleet.Refused error
// if a server has the manager's label and no order: the records may be older than the project, and the server one of a group.
func (p *Project) CheckAllKnown(ctx context.Context, now time.Time) error {
	c, err := p.compare(ctx, now)
	if err != nil || len(c.unknown) == 0 {
		return err
	}
	return fleet.Errorf(fleet.Refused, "account %s has servers that this manager created but has no record of: %s", p.Account.Name, fleet.JoinTruncated(namesOfListed(c.unknown), 5)).
		WithHint("adopt or delete them: %s", fleet.Command("account leftovers", p.Account.Name))
}

// Reconcile notes the unknown servers, closes the orders whose server is gone, and deletes empty placement groups. It changes
// nothing without a complete list of servers.
func (p *Project) Reconcile(ctx context.Context, now time.Time) error {
	c, err := p.compare(ctx, now)
	if err != nil {
		return err
	}
	for _, o := range c.unlisted {
		_, err := p.Driver.Server(ctx, o.ProviderID) // a list lags, and lacks a server whose labels were replaced
		if fleet.KindOf(err) == fleet.NotFound {
			err = p.closeVanished(ctx, o, now)
		}
		if err != nil {
			return err
		}
	}
	return p.DeleteEmptySpreadGroups(ctx)
}

// closeVanished closes the order of a server that somebody else has deleted. A node keeps its record, until it is destroyed.
func (p *Project) closeVanished(ctx context.Context, o fleet.Order, now time.Time) error {
	err := CloseOrder(ctx, p.store, "talos-manager", o.ID, now, o.Name+" no longer exists at Hetzner: its order is closed")
	if err != nil || o.State != fleet.OrderJoined { // in other states an operation may need the record
		return err
	}
	return p.store.Edit(ctx, "remove server "+o.Name, nil, func(e *store.Edit) error {
		_, err := e.ForgetDeletedServer(ctx, o.ServerID)
		return err
	})
}

// DeleteEmptySpreadGroups deletes the manager's empty placement groups, unless a server is being created that may need one.
func (p *Project) DeleteEmptySpreadGroups(ctx context.Context) error {
	orders, err := p.store.Orders(ctx, store.OrderFilter{AccountID: p.Account.ID})
	if err != nil || len(orders) == 0 || slices.ContainsFunc(orders, func(o fleet.Order) bool { return o.State.IsOpen() && o.ProviderID == "" }) {
		return err
	}
	return p.Driver.DeleteEmptySpreadGroups(ctx, p.Manager)
}

// CloseOrder records that the provider has no server with the order's ID. It leaves a closed order unchanged.
func CloseOrder(ctx context.Context, s *store.Store, actor, orderID string, now time.Time, event string) error {
	return s.Edit(ctx, "close order "+orderID, nil, func(e *store.Edit) error {
		found, err := e.Orders(ctx, store.OrderFilter{ID: orderID, Open: true})
		if err != nil || len(found) == 0 {
			return err
		}
		o := found[0]
		o.State, o.ClosedAt = fleet.OrderGone, now
		if err := e.UpdateOrder(ctx, found[0].State, o); err != nil {
			return err
		}
		if o.ClusterID == "" {
			return e.Audit(ctx, actor, "server.gone", "account", o.AccountID, event)
		}
		return e.Audit(ctx, actor, "server.gone", "cluster", o.ClusterID, event)
	})
}

// comparison sorts the servers with the manager's label by their orders.
type comparison struct {
	unknown  []provider.Server
	ordered  []orderedServer
	unlisted []fleet.Order // open, with a server that the list lacks
}

type orderedServer struct {
	provider.Server
	order fleet.Order
}

// compare lists the servers with the manager's label, and notes the unknown ones.
func (p *Project) compare(ctx context.Context, now time.Time) (c comparison, err error) {
	ctx = rights.Unscoped(ctx)
	listed, err := p.Driver.ServersLabeled(ctx, provider.ManagerLabel, p.Manager)
	if err != nil {
		return c, err
	}
	// An order is stored before its server exists. Read after the list, the orders therefore cover all its servers.
	orders, err := p.store.Orders(ctx, store.OrderFilter{AccountID: p.Account.ID, Open: true})
	if err != nil {
		return c, err
	}

	for _, s := range listed {
		i := slices.IndexFunc(orders, func(o fleet.Order) bool { return p.Matches(o, s) || o.ID == s.Order && o.ProviderID == "" })
		if i >= 0 {
			c.ordered = append(c.ordered, orderedServer{s, orders[i]})
			orders = slices.Delete(orders, i, i+1)
			continue
		}
		switch _, err := p.Driver.Server(ctx, s.ProviderID); { // it may just have been deleted
		case err == nil:
			c.unknown = append(c.unknown, s)
		case fleet.KindOf(err) != fleet.NotFound:
			return c, err
		}
	}
	c.unlisted = slices.DeleteFunc(orders, func(o fleet.Order) bool { return o.ProviderID == "" })
	return c, p.noteUnknown(ctx, namesOfListed(c.unknown), now)
}

func namesOfListed(all []provider.Server) (names []string) {
	for _, s := range all {
		names = append(names, s.Name)
	}
	return names
}

// unknownServersSetting holds a condition.UnknownServers for each account that has some.
const unknownServersSetting = "orders.unknown-servers"

func ReadUnknownServers(ctx context.Context, s *store.Store) (text string, all []condition.UnknownServers, err error) {
	if text, err = s.Setting(ctx, unknownServersSetting); err != nil || text == "" {
		return "", nil, err
	}
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		return "", nil, fmt.Errorf("read setting %s: %w", unknownServersSetting, err)
	}
	return text, all, nil
}

func (p *Project) noteUnknown(ctx context.Context, names []string, now time.Time) error {
	for {
		old, all, err := ReadUnknownServers(ctx, p.store)
		if err != nil {
			return err
		}
		note := condition.UnknownServers{AccountID: p.Account.ID, Since: now}
		if i := slices.IndexFunc(all, func(u condition.UnknownServers) bool { return u.AccountID == p.Account.ID }); i >= 0 {
			note = all[i]
			all = slices.Delete(all, i, i+1)
		}
		if slices.Equal(note.Names, names) {
			return nil
		}
		if note.Names = names; len(names) > 0 {
			all = append(all, note)
		}

		text, err := json.Marshal(all)
		if err != nil {
			return err
		}
		if written, err := p.store.CompareAndSwapSetting(ctx, unknownServersSetting, old, string(text)); written || err != nil {
			return err
		}
	}
}

// LoadUnknownServers returns what the last comparisons found in the accounts that the caller sees.
func LoadUnknownServers(ctx context.Context, s *store.Store) (visible []condition.UnknownServers, err error) {
	_, all, err := ReadUnknownServers(ctx, s)
	for _, u := range all {
		a, err := s.Account(ctx, u.AccountID)
		if fleet.KindOf(err) == fleet.NotFound {
			continue
		}
		if err != nil {
			return nil, err
		}
		u.Account = a.Name
		visible = append(visible, u)
	}
	return visible, err
}

// OrderOfServer returns the newest order that names a server, or the zero value.
func OrderOfServer(ctx context.Context, st *store.Store, s fleet.Server) (fleet.Order, error) {
	if s.Provider != fleet.HetznerCloud {
		return fleet.Order{}, nil
	}
	all, err := st.Orders(rights.Unscoped(ctx), store.OrderFilter{AccountID: s.AccountID, ProviderID: s.ProviderID}) // it may have changed its cluster
	if err != nil || len(all) == 0 {
		return fleet.Order{}, err
	}
	return all[len(all)-1], nil
}
