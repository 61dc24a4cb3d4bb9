package hcloud

import "github.com/talos-manager/talos-manager/internal/remote/provider"

var _ provider.CostEstimator = (*Driver)(nil)

// RescueCosts implements provider.CostEstimator. The number of polls depends on how long an action takes.
func (d *Driver) RescueCosts() []provider.RescueCost {
	return []provider.RescueCost{{Group: budgetGroup, Limit: budgetLimit(), ArmCalls: 7, RestartCalls: 4, ConnectCalls: 1, Bottleneck: true}}
}
