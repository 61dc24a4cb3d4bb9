package cloudproject

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Orphans finds and adopts what is billed and belongs to no cluster.
type Orphans struct {
	Store    *store.Store
	Drivers  DriverSource
	Clusters Clusters
	Log      *slog.Logger
	Now      func() time.Time
}

// Clusters finds out what is in use; see manage.Hooks.
type Clusters interface {
	SyncAccount(ctx context.Context, accountID string) error
	RunsConfiguredTalos(ctx context.Context, s fleet.Server) fleet.ProbeResult
	Workloads() Workloads
	WithApproval(ctx context.Context, actor, clusterID, action, what, loss string, do func(context.Context) error) error
}

// List lists the orphaned resources of Hetzner accounts. Unless f names an account, one that cannot be read
// is reported in Problems.
func (m *Orphans) List(ctx context.Context, f client.LeftoverFilter) (client.Leftovers, error) {
	out := client.Leftovers{Items: []client.Leftover{}}
	accounts, err := m.Store.Accounts(ctx)
	accounts = slices.DeleteFunc(accounts, func(a fleet.Account) bool { return a.Provider == fleet.Manual })
	if f.Account != "" {
		accounts = make([]fleet.Account, 1)
		accounts[0], err = m.Store.Account(ctx, f.Account)
	}
	if err != nil {
		return out, err
	}

	for _, a := range accounts {
		items, err := m.leftoversOf(ctx, a, &out.Unreachable)
		if err == nil {
			err = m.markRunningNodes(ctx, a, items)
		}
		if err != nil && f.Account != "" {
			return out, err
		}
		if err != nil {
			out.Problems = append(out.Problems, "account "+a.Name+": "+err.Error())
		}
		out.Items = append(out.Items, items...)
	}

	sums := map[string]fleet.Price{}
	for i, item := range out.Items {
		if price := (fleet.Price{Net: item.Net, Gross: item.Gross, Currency: item.Currency}); price.Net != "" {
			sums[price.Currency] = sums[price.Currency].Add(price)
			out.Items[i].Net, out.Items[i].Gross = price.Rounded().Net, price.Rounded().Gross
		}
	}
	for _, currency := range slices.Sorted(maps.Keys(sums)) {
		out.Sums = append(out.Sums, sums[currency].String())
	}
	return out, nil
}

// leftoversOf adds the clusters that did not answer to unreachable.
func (m *Orphans) leftoversOf(ctx context.Context, a fleet.Account, unreachable *[]string) (items []client.Leftover, err error) {
	if a.Provider == fleet.HetznerRobot {
		return m.formerDedicatedNodes(ctx, a)
	}
	p, err := Open(ctx, m.Store, m.Drivers, a.ID)
	if err != nil {
		return nil, err
	}
	c, err := p.compare(ctx, m.Now())
	if err != nil {
		return nil, err
	}
	inUse, err := m.loadUse(ctx, a.ID)
	if err != nil {
		return nil, err
	}
	catalog, err := p.Driver.Catalog(ctx)
	if err != nil {
		return nil, err
	}
	resources, silent, err := p.orphanedResources(ctx, m.Clusters.Workloads())
	if err != nil {
		return nil, err
	}
	*unreachable = append(*unreachable, silent...)
	former, err := p.formerNodes(ctx, catalog, c)
	if err != nil {
		return nil, err
	}

	for _, s := range c.unknown {
		items = append(items, serverLeftover(a, s, fleet.Order{}, priceOfServer(catalog, s)))
	}
	for _, s := range c.ordered {
		if !inUse(s.order, s.ProviderID) {
			items = append(items, serverLeftover(a, s.Server, s.order, priceOfServer(catalog, s.Server)))
		}
	}
	for _, r := range former {
		items = append(items, resourceLeftover(a, r))
	}
	return append(items, resources...), nil
}

// loadUse returns a function that reports whether an order's server belongs to a cluster, or is on its way into one.
func (m *Orphans) loadUse(ctx context.Context, accountID string) (func(o fleet.Order, providerID string) bool, error) {
	servers, err := m.Store.Servers(ctx, store.ServerFilter{AccountID: accountID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	active, err := m.Store.Operations(ctx, store.OperationFilter{Active: true})
	return func(o fleet.Order, providerID string) bool {
		isNew := o.ProviderID == "" || o.State == fleet.OrderCreated
		return slices.ContainsFunc(servers, func(s fleet.Server) bool { return s.ProviderID == providerID && s.Assignment.Assigned() }) ||
			isNew && slices.ContainsFunc(active, func(op fleet.Operation) bool { return op.ClusterID == o.ClusterID && op.ServerID == "" })
	}, err
}

func priceOfServer(catalog provider.Catalog, s provider.Server) fleet.Price {
	for _, t := range catalog.Types {
		for _, offer := range t.Offers {
			if t.Name == s.Product && offer.Location == s.Location {
				return offer.Monthly
			}
		}
	}
	return fleet.Price{}
}

// serverLeftover describes a server. o is zero if it has no order.
func serverLeftover(a fleet.Account, s provider.Server, o fleet.Order, price fleet.Price) client.Leftover {
	l := client.Leftover{
		Account: client.Ref{ID: a.ID, Name: a.Name}, Kind: client.IdleServer, ID: s.ProviderID, Name: s.Name, Detail: s.Product, Location: s.Location,
		Net: price.Net, Gross: price.Gross, Currency: price.Currency,
	}
	l.Next = fmt.Sprintf("install it in a cluster, or delete it: %s", fleet.Command("account leftovers", a.Name, "--delete", s.Name))
	if o.ID == "" {
		l.Kind = client.UnknownServer
		l.Next = fmt.Sprintf("it may be a running node. Adopt it: %s. Or use orphan delete", fleet.Command("account leftovers", a.Name, "--take-over", s.Name))
	}
	return l
}

func resourceLeftover(a fleet.Account, r provider.Resource) client.Leftover {
	l := client.Leftover{
		Account: client.Ref{ID: a.ID, Name: a.Name}, Kind: string(r.Kind), ID: r.ID, Name: r.Name, Detail: r.Detail, Location: r.Location,
		Net: r.Monthly.Net, Gross: r.Monthly.Gross, Currency: r.Monthly.Currency,
		Next: fmt.Sprintf("%sif unused: hcloud %s delete %s", unusedNote(r), r.Kind, r.ID),
	}
	switch r.Kind {
	case provider.Snapshot:
		l.Next = "if unused: hcloud image delete " + r.ID
	case provider.WholeServer:
		l.Next = "it was a node, and the manager did not create it; " + l.Next
	}
	return l
}

func unusedNote(r provider.Resource) string {
	if r.Kind != provider.Volume {
		return ""
	}
	return "no running cluster of this manager claims it, but a backup or another cluster may; "
}

// Adopt gives a server with the manager's label an order and a record, so that it can be destroyed like others. id is
// the provider's. A server that has both is returned unchanged.
func (m *Orphans) Adopt(ctx context.Context, actor, accountRef, id string, yes client.LeftoverConsent) (fleet.Server, error) {
	p, err := Open(ctx, m.Store, m.Drivers, accountRef)
	if err != nil {
		return fleet.Server{}, err
	}
	listed, err := p.Driver.Server(ctx, id)
	switch {
	case err != nil:
		return fleet.Server{}, err
	case listed.Manager != p.Manager || listed.Order == "":
		return fleet.Server{}, fleet.Errorf(fleet.Refused, "server %s lacks this manager's labels: the manager adopts and deletes only servers that it created", listed.Name).
			WithHint("if an earlier manager created it for a cluster: %s. Otherwise delete it at https://console.hetzner.cloud",
				fleet.Command("cluster take-ownership", fleet.NamePlaceholder))
	case yes.Name != listed.Name:
		return fleet.Server{}, fleet.Errorf(fleet.Invalid, "server %s of account %s is named %s, not %q: nothing was changed", id, p.Account.Name, listed.Name, yes.Name).
			WithHint("confirm with the name from the list of orphaned resources")
	}

	s, err := m.recordOfListed(ctx, p.Account, listed)
	if err != nil {
		return s, err
	}
	if err := m.ensureOrder(ctx, actor, p, listed, s); err != nil {
		return s, err
	}
	if _, err := p.compare(ctx, m.Now()); err != nil { // it ends the alert
		m.Log.Warn("compare servers and orders", "account", p.Account.Name, "error", err)
	}
	return s, nil
}

// Reclaim is like Adopt, for a server that is destroyed next. It refuses one that belongs to a cluster, whose
// destruction has its own question.
func (m *Orphans) Reclaim(ctx context.Context, actor, accountRef, id string, yes client.LeftoverConsent) (fleet.Server, error) {
	s, err := m.Adopt(ctx, actor, accountRef, id, yes)
	if err != nil || !s.Assignment.Assigned() {
		return s, err
	}
	return s, fleet.Errorf(fleet.Refused, "server %s was adopted, but not deleted: it belongs to a cluster", s.Name).WithHint("destroy it as a node, which drains it first")
}

// recordOfListed returns the record of a server, and syncs its account if there is none yet.
func (m *Orphans) recordOfListed(ctx context.Context, a fleet.Account, listed provider.Server) (fleet.Server, error) {
	for synced := false; ; synced = true {
		all, err := m.Store.Servers(ctx, store.ServerFilter{AccountID: a.ID, IncludeMissing: true, WithoutFacts: true})
		if err != nil {
			return fleet.Server{}, err
		}
		if i := slices.IndexFunc(all, func(s fleet.Server) bool { return s.ProviderID == listed.ProviderID }); i >= 0 {
			return all[i], nil
		}
		if synced {
			return fleet.Server{}, fleet.Errorf(fleet.Unavailable, "account %s does not list server %s yet", a.Name, listed.Name).WithHint("try again in a minute")
		}
		if err := m.Clusters.SyncAccount(ctx, a.ID); err != nil {
			return fleet.Server{}, err
		}
	}
}

// ensureOrder writes the order that the server's label names.
func (m *Orphans) ensureOrder(ctx context.Context, actor string, p *Project, listed provider.Server, s fleet.Server) error {
	active, err := m.Store.Operations(ctx, store.OperationFilter{Active: true})
	if err != nil {
		return err
	}
	catalog, err := p.Driver.Catalog(ctx)
	if err != nil {
		return err
	}
	group, _, err := m.Store.GroupOf(ctx, s)
	if err != nil {
		return err
	}
	order := p.orderOf(actor, catalog, listed, s)

	return m.Store.Edit(ctx, "adopt server "+s.Name, nil, func(e *store.Edit) error {
		open, err := e.Orders(ctx, store.OrderFilter{ID: order.ID, Open: true})
		if err != nil {
			return err
		}
		var old fleet.Order
		if len(open) > 0 {
			old = open[0]
		}
		// An operation that runs was confirmed for a server that it would not delete, or is still creating this one.
		busy := slices.IndexFunc(active, func(op fleet.Operation) bool {
			return op.ServerID == s.ID || old.ID != "" && op.ServerID == "" && op.ClusterID == old.ClusterID
		})
		switch {
		case p.Matches(old, listed):
			return nil
		case old.ProviderID != "" && old.ProviderID != listed.ProviderID:
			return fleet.Errorf(fleet.Refused, "server %s has the labels of server %s: they were copied", s.Name, old.Name).
				WithHint("remove its labels %s and %s at https://console.hetzner.cloud", provider.OrderLabel, provider.ManagerLabel)
		case busy >= 0:
			return fleet.Errorf(fleet.Conflict, "server %s is busy with %s (operation %s)", s.Name, active[busy].Kind, active[busy].ID).WithHint("wait for it to finish")
		}
		if order.GroupID, err = keepMembership(ctx, e, group.ID, order); err != nil {
			return err
		}
		if err := e.ReplaceOrder(ctx, order); err != nil {
			return err
		}
		return e.Audit(ctx, actor, "server.take-over", "server", s.ID, "adopted "+s.Name+", which this manager created")
	})
}

// orderOf returns the order that an existing server would have had.
func (p *Project) orderOf(actor string, catalog provider.Catalog, listed provider.Server, s fleet.Server) fleet.Order {
	return fleet.Order{
		ID: listed.Order, ClusterID: s.Assignment.ClusterID, AccountID: p.Account.ID, Actor: actor,
		Name: listed.Name, ProviderID: listed.ProviderID, ServerID: s.ID,
		State: fleet.OrderJoined, // in an earlier state it would be installed
		OrderSpec: fleet.OrderSpec{
			Role: s.Assignment.Role, Type: listed.Product, Locations: []string{listed.Location}, Agreed: priceOfServer(catalog, listed),
		},
		OrderProgress: fleet.OrderProgress{Location: listed.Location, ServerCreatedAt: listed.CreatedAt},
	}
}

// keepMembership returns the group of a server that is taken over: its current group, else its previous order's.
// The server stops being an added member, because plans promise never to delete added members.
func keepMembership(ctx context.Context, e *store.Edit, groupID string, o fleet.Order) (string, error) {
	if groupID == "" {
		closed, err := e.Orders(ctx, store.OrderFilter{ID: o.ID, ProviderID: o.ProviderID})
		if len(closed) == 0 {
			return "", err
		}
		return closed[0].GroupID, nil
	}
	g, err := e.LockWorkerGroup(ctx, groupID)
	if err != nil {
		return "", err
	}
	if g.IsRemoving(o.ServerID) {
		return "", fleet.Errorf(fleet.Conflict, "server %s is leaving node pool %s, and is not marked for deletion", o.Name, g.Name).WithHint("wait until it has left")
	}
	g.Revision++
	g.Added = slices.DeleteFunc(g.Added, func(id string) bool { return id == o.ServerID })
	return g.ID, e.UpdateWorkerGroup(ctx, g)
}
