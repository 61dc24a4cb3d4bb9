package cloud

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// LimitsURL is where users see and raise the limits of their Cloud projects.
const LimitsURL = "https://console.hetzner.cloud/limits"

// Purchase describes a Cloud server for the preflight checks, which run before it is bought.
type Purchase struct {
	fleet.OrderSpec
	Name      string
	Cluster   fleet.Cluster // need not be saved
	AccountID string
	Driver    provider.CloudDriver
	Catalog   provider.Catalog
	Pool      fleet.NodeSettings // zero outside a node pool

	// WithControlPlane is set if the same request orders a control plane.
	WithControlPlane bool
	// Records and Servers replace the saved ones unless they are nil. Only a plan of files sets Servers.
	Records *store.Records
	Servers []fleet.Server
}

// WithdrawOrder drops an order if the provider has not been asked for its server. The error is store.ErrStale if it just has.
func WithdrawOrder(ctx context.Context, e *store.Edit, o fleet.Order, now time.Time) error {
	if o.State != fleet.OrderWanted {
		return nil
	}
	o.State, o.ClosedAt = fleet.OrderDropped, now
	return e.UpdateOrder(ctx, fleet.OrderWanted, o)
}
