// Package manage is what an operator does to records: accounts, servers and their assignments, clusters, schematics, rules. Everything is
// checked before it is written, and noted in the audit log. What machine configs are made of is package patches's, which also tries what
// a change of these records would do to them. It touches no machine; of the outside world it asks only what a check needs: whether
// credentials work, whether a name was taken over.
package manage

import (
	"context"
	"log/slog"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/imagefactory"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/provider"
)

// Manager changes records.
type Manager struct {
	*patches.Layers // with the store
	Drivers         Drivers
	Factory         *imagefactory.Client
	Log             *slog.Logger
	Now             func() time.Time
	// Images are the disk images that the settings name instead of the factory's, by architecture.
	Images map[fleet.Architecture]string
	// Sync lists a new account at once, so that its servers are there when its owner looks; nil: the next sync does.
	Sync func(ctx context.Context, accountID string) error
	// Assigned looks at a server that was just assigned: it may run as a node of its cluster already; nil: somebody finds out later.
	Assigned func(ctx context.Context, s fleet.Server) fleet.Server
	// TryNotifier sends a test message.
	TryNotifier func(ctx context.Context, n fleet.Notifier) error
	// ChangeSealKey seals all secrets with another key.
	ChangeSealKey func(ctx context.Context) (SealKey, error)
	// QuickSecrets: clusters are nobody's, in demos and tests, and their secrets are made in a millisecond.
	QuickSecrets bool

	offers offers
}

// Drivers gives the driver of an account.
type Drivers interface {
	// Driver of a stored account, with its shared budget.
	Driver(ctx context.Context, accountID string) (provider.Driver, error)
	// New makes a driver for credentials that are not stored yet.
	New(a fleet.Account) (provider.Driver, error)
}
