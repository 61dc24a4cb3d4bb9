package manage

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/store"
)

// billInterval is how often a Cloud project is read while the records do not change. That takes at least six calls.
const billInterval = 15 * time.Minute

// RefreshDueBills reads the Cloud projects whose bills are old, or outdated and older than minAge. Replicas share the
// time of the last attempt, so they need no lease.
func (m *Manager) RefreshDueBills(ctx context.Context, minAge time.Duration) error {
	return m.refreshBills(ctx, func(accountID string, r costRecords) bool {
		bill, footprint := r.bills[accountID], r.footprint(accountID)
		interval := billInterval
		if bill.Problem != "" || !maps.Equal(bill.Footprint, footprint) {
			servers := 0
			for _, owned := range footprint {
				servers += owned.Servers
			}
			interval = min(interval, time.Duration(1+servers/100)*minAge) // large projects take more calls
		}
		return fleet.Elapsed(m.Now(), bill.TriedAt) >= interval
	})
}

// RefreshBills reads these Cloud projects now, or all if there are no IDs. Costs reports a project that cannot be read.
func (m *Manager) RefreshBills(ctx context.Context, accountIDs ...string) {
	err := m.refreshBills(rights.Unscoped(ctx), func(accountID string, _ costRecords) bool {
		return len(accountIDs) == 0 || slices.Contains(accountIDs, accountID)
	})
	if err != nil {
		m.Log.Warn("refresh prices", "error", err)
	}
}

func (m *Manager) refreshBills(ctx context.Context, isDue func(accountID string, r costRecords) bool) error {
	records, err := m.loadCostRecords(ctx)
	if err != nil {
		return err
	}
	for _, a := range records.accounts {
		// While a sync fails, more calls would only use up the rate limit.
		if a.Provider != fleet.HetznerCloud || a.Problem != "" || !isDue(a.ID, records) {
			continue
		}
		bill, readErr := m.readBill(ctx, a.ID, records)
		if readErr != nil {
			bill = records.bills[a.ID]
			bill.Problem = readErr.Error()
		}
		bill.AccountID, bill.TriedAt = a.ID, m.Now()
		err = errors.Join(err, m.Store.SaveBill(ctx, bill))
	}
	return err
}

func (m *Manager) readBill(ctx context.Context, accountID string, records costRecords) (fleet.Bill, error) {
	bill := fleet.Bill{ReadAt: m.Now(), Footprint: records.footprint(accountID)}
	p, err := cloudproject.Open(ctx, m.Store, m.Drivers, accountID)
	if err != nil {
		return bill, err
	}
	bill.Prices, bill.Resources, err = p.Billed(ctx, m.Workloads(), records.clusters)
	return bill, err
}

// costRecords holds the records that both bills and costs depend on.
type costRecords struct {
	accounts []fleet.Account
	clusters []fleet.Cluster
	servers  []store.PriceGroup
	bills    map[string]fleet.Bill
}

func (m *Manager) loadCostRecords(ctx context.Context) (r costRecords, err error) {
	if r.accounts, err = m.Store.Accounts(ctx); err != nil {
		return r, err
	}
	if r.clusters, err = m.Store.Clusters(ctx); err != nil {
		return r, err
	}
	if r.servers, err = m.Store.PriceGroups(ctx); err != nil {
		return r, err
	}
	r.bills, err = m.Store.Bills(ctx)
	return r, err
}

func (r costRecords) footprint(accountID string) fleet.Footprint {
	footprint := fleet.Footprint{}
	for _, g := range r.servers {
		if g.AccountID == accountID {
			owned := footprint[g.ClusterID]
			owned.Servers += len(g.IDs)
			footprint[g.ClusterID] = owned
		}
	}
	for _, c := range r.clusters {
		if link := c.Cloud.Balancer; link.AccountID == accountID {
			owned := footprint[c.ID]
			owned.Balancer = cmp.Or(link.ID, c.LoadBalancer)
			footprint[c.ID] = owned
		}
	}
	return footprint
}
