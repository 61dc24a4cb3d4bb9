// Package manage implements user changes to records: accounts, servers and their assignments, clusters, schematics, extensions and rules.
// Every change is validated before it is written, and recorded in the audit log. Package patches owns the inputs of machine
// configs and checks how a change to these records affects them.
//
// This package never touches a machine. It calls external services only for validation, such as whether credentials work or a
// provider accepted a name.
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

// Manager validates, writes and audits changes to records.
type Manager struct {
	*patches.Layers // also provides Store
	Drivers         Drivers
	Factory         *imagefactory.Client
	Log             *slog.Logger
	Now             func() time.Time
	// Images holds the configured disk images that replace the image factory's, by architecture.
	Images map[fleet.Architecture]string
	// ScratchDir is the folder in which uploads are unpacked. If empty, it is the system's folder for temporary files.
	ScratchDir string
	// SyncAccount lists the servers of a new account immediately. If nil, they appear after the next periodic sync.
	SyncAccount func(ctx context.Context, accountID string) error
	// OnAssigned inspects a newly assigned server, which may already run as a node of its cluster. If nil, that is detected later.
	OnAssigned func(ctx context.Context, s fleet.Server) fleet.Server
	// RunsConfiguredTalos probes whether a server runs as a node of any cluster. If nil, none does.
	RunsConfiguredTalos func(ctx context.Context, s fleet.Server) bool
	SendTestMessage     func(ctx context.Context, n fleet.Notifier) error
	// BindRights gives rights to their group in a cluster's Kubernetes.
	BindRights func(ctx context.Context, clusterID string, r fleet.KubernetesRights) error
	// WithApproval is operation.Runner.WithApproval. If nil, a change that needs a second person's yes is refused.
	WithApproval func(ctx context.Context, actor, clusterID, action, what, loss string, do func(context.Context) error) error
	// PrepareRoles binds the groups of roles in a new cluster. If nil, the next periodic check does.
	PrepareRoles func(ctx context.Context, c fleet.Cluster)
	// LocalVolumes returns the volumes of pods that lie on the disks of a cluster's nodes, by node. If nil, there are none.
	LocalVolumes func(ctx context.Context, clusterID string) (map[string][]string, error)
	// KeepGroup starts the work that a changed group of workers needs. If nil, the next periodic check does.
	KeepGroup func(ctx context.Context, groupID string) error
	// ChangeSealKey re-encrypts all secrets with a new key.
	ChangeSealKey func(ctx context.Context) (SealKey, error)
	// QuickSecrets generates cluster secrets in a millisecond. It is only for demos and tests.
	QuickSecrets bool

	factoryFailure    failureCache
	certificateLimits certificateLimits
}

// Drivers creates provider drivers for accounts.
type Drivers interface {
	// Driver returns the driver of a stored account, with its shared budget.
	Driver(ctx context.Context, accountID string) (provider.Driver, error)
	// New returns a driver for credentials that are not stored yet.
	New(a fleet.Account) (provider.Driver, error)
}
