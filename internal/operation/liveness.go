package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// PoolActor is the actor of everything that a node pool does automatically.
const PoolActor = "talos-manager"

// IsDeletedAtProvider reports whether the Cloud API returns 404 for the server. Addresses are reused, so whatever
// responds at its address is then another server.
func (r *Runner) IsDeletedAtProvider(ctx context.Context, s fleet.Server) bool {
	if s.Provider != fleet.HetznerCloud {
		return false
	}
	driver, err := r.Drivers.Driver(ctx, s.AccountID)
	if err != nil {
		return false
	}
	_, err = driver.Server(ctx, s.ProviderID)
	return fleet.KindOf(err) == fleet.NotFound
}
