package hcloud

import "github.com/talos-manager/talos-manager/internal/provider"

var _ provider.CostEstimator = (*Driver)(nil)

// RescueCosts implements provider.Costly. How often an action is looked at depends on how long it takes.
func (d *Driver) RescueCosts() []provider.RescueCost {
	return []provider.RescueCost{{Group: budgetGroup, Limit: budgetLimit(), Arm: 7, Restart: 4, Reach: 1, Scarce: true}}
}
