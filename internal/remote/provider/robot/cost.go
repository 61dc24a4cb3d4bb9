package robot

import (
	"net/http"

	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

var _ provider.CostEstimator = (*Driver)(nil)

// RescueCosts implements provider.CostEstimator. Installs are limited by the 50 resets an hour.
func (d *Driver) RescueCosts() []provider.RescueCost {
	cost := func(method, path string) provider.RescueCost {
		group, limit := rateLimitFor(method, path)
		return provider.RescueCost{Group: group, Limit: limit}
	}
	reset := cost(http.MethodPost, "/reset/1")
	reset.RestartCalls, reset.Bottleneck = 1, true
	resetOptions := cost(http.MethodGet, "/reset/1")
	resetOptions.RestartCalls = 2
	boot := cost(http.MethodGet, "/boot/1/rescue")
	boot.ArmCalls, boot.ConnectCalls = 2, 1
	key := cost(http.MethodGet, "/key")
	key.ArmCalls = 1
	return []provider.RescueCost{reset, resetOptions, boot, key}
}
