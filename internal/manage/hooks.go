package manage

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
)

// Hooks is what a Manager needs from the packages that import it. core.New provides it.
type Hooks interface {
	// SyncAccount lists the servers of an account immediately.
	SyncAccount(ctx context.Context, accountID string) error
	// ProbeNewlyAssigned finds out whether a server already runs as a node of its cluster, and returns its new record.
	ProbeNewlyAssigned(ctx context.Context, s fleet.Server) fleet.Server
	// RunsConfiguredTalos probes whether a server runs as a node of any cluster.
	RunsConfiguredTalos(ctx context.Context, s fleet.Server) fleet.ProbeResult
	SendTestMessage(ctx context.Context, n fleet.Notifier) error
	// BindRights grants permissions to their group in a cluster's Kubernetes.
	BindRights(ctx context.Context, clusterID string, r fleet.KubernetesRights) error
	// PrepareRoles binds the groups of the manager's roles in a new cluster.
	PrepareRoles(ctx context.Context, c fleet.Cluster)
	// WithApproval calls do unless the change lacks an approval; see operation.Runner.WithApproval.
	WithApproval(ctx context.Context, actor, clusterID, action, what, loss string, do func(context.Context) error) error
	// Workloads reads what runs in clusters.
	Workloads() cloudproject.Workloads
	// PreviewAddon renders an add-on, and returns the objects and notes of its plan. It changes nothing.
	PreviewAddon(ctx context.Context, c fleet.Cluster, a fleet.Addon, archive []byte) (client.AddonPlan, error)
	// StartAddons applies a cluster's saved add-on changes. The operation is zero if nothing can be applied now.
	StartAddons(ctx context.Context, actor, clusterID string) (fleet.Operation, error)
	// AddonProblems returns why the workloads of a cluster's add-ons are not ready, by add-on.
	AddonProblems(ctx context.Context, c fleet.Cluster) (map[string][]string, error)
}
