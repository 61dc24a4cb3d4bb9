package manage

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Budget is an account's use of the rate limit for one group of provider endpoints.
type Budget struct {
	provider.CallGroup
	Used       int
	RefilledAt time.Time // when all calls are available again; zero if none is used
}

// Remaining returns the number of calls that can be made now.
func (b Budget) Remaining() int { return max(0, b.Limit.Calls-b.Used) }

// Budgets returns an account's use of its provider's rate limits, or nil if the provider has none. It does not contact the provider.
func (m *Manager) Budgets(ctx context.Context, accountID string) ([]Budget, error) {
	driver, err := m.Drivers.Driver(ctx, accountID)
	if err != nil {
		return nil, err
	}
	metered, ok := driver.(provider.CallGroupLister)
	if !ok {
		return nil, nil
	}
	var all []Budget
	for _, g := range metered.CallGroups() {
		state, err := m.Store.Budget(ctx, accountID, g.Group)
		if err != nil {
			return nil, err
		}
		b := Budget{CallGroup: g}
		b.Used, b.RefilledAt = state.Used(g.Limit.Calls, g.Limit.Window, g.Limit.Refill, m.Now())
		all = append(all, b)
	}
	return all, nil
}
