package manage

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// costCache holds the costs of the whole fleet until a record changes, or the ages in their problems are outdated.
type costCache struct {
	mu          sync.Mutex
	costs       client.Costs
	changeCount uint64
	loadedAt    time.Time
}

// Costs returns the monthly costs within the scope of ctx. It reads only the database. Callers share the result, and
// must not modify it.
func (m *Manager) Costs(ctx context.Context) (client.Costs, error) {
	cache, wanted := &m.costs, m.Store.ChangeCount()
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.changeCount < wanted || fleet.Elapsed(m.Now(), cache.loadedAt) >= time.Minute {
		changeCount := m.Store.ChangeCount()
		costs, err := m.loadCosts(rights.Unscoped(ctx))
		if err != nil {
			return client.Costs{}, err
		}
		cache.costs, cache.changeCount, cache.loadedAt = costs, changeCount, m.Now()
	}

	scope := rights.ScopeOf(ctx)
	if !scope.Limited {
		return cache.costs, nil
	}
	isHidden := func(c client.ClusterCost) bool { return !scope.Contains(c.Cluster.ID) }
	return client.Costs{Clusters: slices.DeleteFunc(slices.Clone(cache.costs.Clusters), isHidden)}, nil
}

// ServerCost returns the monthly cost of a server with its IPv4 address.
func (m *Manager) ServerCost(ctx context.Context, s fleet.Server) (client.CostSum, error) {
	bills, err := m.Store.Bills(rights.Unscoped(ctx))
	group := store.PriceGroup{
		Provider: s.Provider, Product: s.Product, Location: s.Location, MonthlyPrice: s.MonthlyPrice, HasIPv4: s.IPv4 != "",
	}
	counts := priceCounts{}
	for _, line := range serverLines(group, bills[s.AccountID].Prices) {
		counts[line.each]++
	}
	return counts.sum(), err
}

func (m *Manager) loadCosts(ctx context.Context) (client.Costs, error) {
	records, err := m.loadCostRecords(ctx)
	if err != nil {
		return client.Costs{}, err
	}
	orders, err := m.Store.BilledOrders(ctx)
	if err != nil {
		return client.Costs{}, err
	}
	pools, err := m.Store.WorkerGroups(ctx, "")
	if err != nil {
		return client.Costs{}, err
	}
	lost, err := m.lostOrders(ctx)
	if err != nil {
		return client.Costs{}, err
	}

	l := newLedger(records)
	l.addServers(append(orders, lost...), pools)
	for _, a := range records.accounts {
		l.addAccount(a, m.Now())
	}
	return l.costs(), nil
}

// lostOrders stands in for the orders of unassigned servers that have the manager's label but no order, as after a restore.
func (m *Manager) lostOrders(ctx context.Context) (orders []fleet.Order, err error) {
	_, unknown, err := cloudproject.ReadUnknownServers(ctx, m.Store)
	for _, u := range unknown {
		servers, err := m.Store.Servers(ctx, store.ServerFilter{AccountID: u.AccountID, Unassigned: true, WithoutFacts: true})
		if err != nil {
			return nil, err
		}
		for _, s := range servers {
			if slices.Contains(u.Names, s.Name) {
				orders = append(orders, fleet.Order{ServerID: s.ID})
			}
		}
	}
	return orders, err
}

// ledger sorts servers and resources by their owners.
type ledger struct {
	costRecords
	sheets map[string]*costSheet // by owner
	total  *costSheet
}

func newLedger(r costRecords) ledger {
	sheets := map[string]*costSheet{fleet.OwnerNone: newCostSheet(), fleet.OwnerOrphaned: newCostSheet()}
	for _, c := range r.clusters {
		sheets[c.ID] = newCostSheet()
	}
	return ledger{r, sheets, newCostSheet()}
}

// sheet returns the sheet of an owner. What a deleted cluster owned is orphaned.
func (l ledger) sheet(owner string) *costSheet {
	return cmp.Or(l.sheets[owner], l.sheets[fleet.OwnerOrphaned])
}

func (l ledger) addServers(orders []fleet.Order, pools []fleet.WorkerGroup) {
	poolsByID, poolOf := map[string]*fleet.WorkerGroup{}, map[string]*fleet.WorkerGroup{}
	for i := range pools {
		poolsByID[pools[i].ID] = &pools[i]
		for _, id := range pools[i].Added {
			poolOf[id] = &pools[i]
		}
	}
	isOrdered := map[string]bool{}
	for _, o := range orders {
		isOrdered[o.ServerID], poolOf[o.ServerID] = true, cmp.Or(poolsByID[o.GroupID], poolOf[o.ServerID])
		if o.ServerID == "" {
			line := costLine{kind: provider.WholeServer, product: "being created"}
			line.pool = poolNameIn(o.ClusterID, poolsByID[o.GroupID])
			l.sheet(o.ClusterID).counts[line]++
		}
	}

	for _, g := range l.servers {
		lines := serverLines(g, l.bills[g.AccountID].Prices)
		for _, id := range g.IDs {
			sheet := l.sheet(g.ClusterID)
			if g.ClusterID == "" && (g.WasNode || isOrdered[id]) {
				sheet = l.sheet(fleet.OwnerOrphaned)
			}
			for _, line := range lines {
				line.pool = poolNameIn(g.ClusterID, poolOf[id])
				sheet.counts[line]++
			}
			if g.Provider != fleet.HetznerCloud && g.MonthlyPrice == "" {
				sheet.unpriced[lines[0]] = id
			}
		}
	}
}

// poolNameIn returns the name of a server's pool, or "" if it has none or has left the pool's cluster.
func poolNameIn(clusterID string, pool *fleet.WorkerGroup) string {
	if pool == nil || pool.ClusterID != clusterID {
		return ""
	}
	return pool.Name
}

// serverLines returns what one server of a group is billed for. An entered price includes the address.
func serverLines(g store.PriceGroup, prices fleet.PriceList) []costLine {
	server := costLine{kind: provider.WholeServer, product: g.Product}
	if g.Provider != fleet.HetznerCloud {
		server.each.Net, server.each.Currency, _ = strings.Cut(g.MonthlyPrice, " ")
		return []costLine{server}
	}
	server.each = prices.Servers[g.Product][g.Location]
	if !g.HasIPv4 {
		return []costLine{server}
	}
	return []costLine{server, {kind: provider.PrimaryIP, each: prices.IPv4[g.Location]}}
}

// addAccount adds the resources of an account, and notes the state of its data on each sheet that depends on it.
func (l ledger) addAccount(a fleet.Account, now time.Time) {
	bill, footprint := l.bills[a.ID], l.footprint(a.ID)
	owners := slices.Collect(maps.Keys(footprint))
	for _, r := range bill.Resources {
		l.sheet(r.Owner).counts[costLine{kind: provider.ResourceKind(r.Kind), product: r.Type, each: r.Each}] += r.Count
		owners = append(owners, r.Owner)
	}

	// Users of a cluster see only the accounts of its servers. They never see the cause, which may name other servers.
	for _, c := range l.clusters {
		name := "a Cloud project"
		if footprint[c.ID].Servers > 0 {
			name = "account " + a.Name
		}
		if slices.Contains(owners, c.ID) {
			l.sheet(c.ID).noteAccount(name, bill.ReadAt, billProblem(a, bill, footprint[c.ID] != bill.Footprint[c.ID], now))
		}
	}
	problem := billProblem(a, bill, !maps.Equal(bill.Footprint, footprint), now)
	if cause := cmp.Or(a.Problem, bill.Problem); cause != "" {
		problem += ": " + cause
	}
	for _, sheet := range []*costSheet{l.total, l.sheet(fleet.OwnerNone), l.sheet(fleet.OwnerOrphaned)} {
		sheet.noteAccount("account "+a.Name, bill.ReadAt, problem)
	}
}

// billProblem returns why an account's costs may be wrong, as a phrase that follows its name, or "".
func billProblem(a fleet.Account, bill fleet.Bill, hasChanged bool, now time.Time) string {
	readAt := bill.ReadAt
	if a.Provider != fleet.HetznerCloud {
		readAt = a.SyncedAt
	}
	age := " (no data yet)"
	if !readAt.IsZero() {
		age = " (its data is " + fleet.FormatDuration(max(now.Sub(readAt), time.Second)) + " old)"
	}
	isOutdated := hasChanged || fleet.Elapsed(now, readAt) > 2*billInterval
	switch {
	case a.Problem != "" || bill.Problem != "":
		return "cannot be read" + age
	case a.Provider == fleet.HetznerCloud && isOutdated:
		return "is waiting for a refresh of its prices, load balancers and volumes" + age
	}
	return ""
}

func (l ledger) costs() client.Costs {
	costs := client.Costs{
		Clusters:   []client.ClusterCost{},
		Unassigned: new(l.sheet(fleet.OwnerNone).cost()), Orphaned: new(l.sheet(fleet.OwnerOrphaned).cost()),
	}
	for _, c := range l.clusters {
		sheet, ref := l.sheet(c.ID), client.Ref{ID: c.ID, Name: c.Name}
		costs.Clusters = append(costs.Clusters, client.ClusterCost{Cluster: ref, Cost: sheet.cost(), Pools: sheet.pools()})
	}
	for _, sheet := range l.sheets {
		for line, count := range sheet.counts {
			l.total.counts[costLine{each: line.each}] += count
		}
	}
	costs.Fleet = new(l.total.cost())
	costs.Fleet.Items = nil
	return costs
}
