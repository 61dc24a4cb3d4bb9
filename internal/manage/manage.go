package manage

import (
	"context"
	"log/slog"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/remote/chart"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Manager validates, writes and audits changes to records.
type Manager struct {
	*patches.Layers // also provides Store
	Hooks
	Drivers Drivers
	Factory *imagefactory.Client
	Charts  *chart.Client
	Log     *slog.Logger
	Now     func() time.Time
	// Images holds the configured disk images that replace the image factory's, by architecture.
	Images map[fleet.Architecture]string
	// ScratchDir is the folder in which uploads are unpacked. If empty, it is the system's folder for temporary files.
	ScratchDir string
	// QuickSecrets generates cluster secrets in a millisecond. It is only for demos and tests.
	QuickSecrets bool

	factoryFailure    failureCache
	certificateLimits certificateLimits
	costs             costCache
}

// Drivers creates provider drivers for accounts.
type Drivers interface {
	// Driver returns the driver of a stored account, with its shared budget.
	Driver(ctx context.Context, accountID string) (provider.Driver, error)
	// New returns a driver for credentials that are not stored yet.
	New(a fleet.Account) (provider.Driver, error)
}
