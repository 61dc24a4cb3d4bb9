// Package nodepool validates, plans and reconciles node pools of Cloud workers. Stored and released names say "group".
//
// A change takes two stages. Plan validates it, and says what it orders, costs and deletes. Once the user has confirmed
// that, only the wanted state is saved. Then each check of the pool observes its members, and decide turns these facts
// into at most one action: order, retire, discard or repair a member. Package cloud buys the servers, and the operation
// server.destroy deletes them.
//
// A pool never has control planes, and deletes no server that a confirmed plan or auto-repair has not named.
package nodepool

import (
	"context"
	"log/slog"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// maxAttempts limits how often a change is planned again because its pool changed meanwhile.
const maxAttempts = 4

// Pools changes and reconciles the node pools of all clusters.
type Pools struct {
	Store   *store.Store
	Drivers manage.Drivers
	Layers  *patches.Layers
	Prober  *probe.Prober
	Log     *slog.Logger
	Now     func() time.Time
	Pace    float64
	operation.Pacer

	Assignments Assignments
	Orders      Orders
	Nodes       Nodes
	Operations  operation.Starter
	Revisions   operation.StaleGuard
	Workloads   cloudproject.Workloads

	Inspect   func(ctx context.Context, clusterID string) (health.ClusterReport, error)
	Power     func(context.Context, fleet.Server) (fleet.Power, error)
	RunsTalos func(context.Context, fleet.Server) fleet.ProbeResult
	Resume    func(ctx context.Context, operationID string) error // where it stopped, without another approval

	startedAt time.Time
}

// Assignments checks and saves the configs and schematics of members; see manage.Manager.
type Assignments interface {
	CheckBuildable(ctx context.Context, subject, schematicID, version string, arch fleet.Architecture) error
	CheckNotInstalling(ctx context.Context, s fleet.Server) error
	CheckAssignmentBuildable(ctx context.Context, ref string, change client.AssignmentChange) error
	WriteAssignment(ctx context.Context, e *store.Edit, actor string, s fleet.Server, to fleet.Assignment) (fleet.Server, error)
	RecordImageDrift(ctx context.Context, f store.ServerFilter)
}

// Orders buys servers; see cloud.Operations.
type Orders interface {
	CheckPurchase(ctx context.Context, p cloud.Purchase) error
	StartOrders(ctx context.Context, actor, clusterID string) (fleet.Operation, error)
}

// Nodes observes and resets members; see operation.Runner.
type Nodes interface {
	InspectNode(ctx context.Context, c *fleet.Cluster, s fleet.Server) operation.NodeReport
	NotReadyReason(ctx context.Context, s fleet.Server) (string, error)
	IsDeletedAtProvider(ctx context.Context, s fleet.Server) bool
	ResetServer(ctx context.Context, s fleet.Server, driver provider.Driver, kind provider.Reset) error
	Kubernetes(ctx context.Context, clusterID string) (*kube.Cluster, error)
}

// New registers auto-repair with the runner.
func New(r *operation.Runner, m *manage.Manager, orders Orders) *Pools {
	ps := &Pools{
		Store: r.Store, Drivers: r.Drivers, Layers: r.Layers, Prober: r.Prober, Log: r.Log, Now: r.Now, Pace: r.Pace,
		Pacer: r, Assignments: m, Orders: orders, Nodes: r, Operations: r, Revisions: r,
		Workloads: operation.Workloads{Runner: r}, startedAt: r.Now(),
		Inspect:   func(ctx context.Context, id string) (health.ClusterReport, error) { return health.Inspect(ctx, r, id) },
		Power:     func(ctx context.Context, s fleet.Server) (fleet.Power, error) { return operation.PowerOf(ctx, r, s) },
		RunsTalos: func(ctx context.Context, s fleet.Server) fleet.ProbeResult { return m.RunsConfiguredTalos(ctx, s) },
		Resume:    func(ctx context.Context, id string) error { return r.Engine.RetryFrom(ctx, id, poolActor, "", nil) },
	}
	r.Register(ps.replaceWorkerDefinition())
	return ps
}
