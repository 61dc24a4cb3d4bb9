// Package core builds and connects the components that change records and servers. It is the only place that does:
// serve, the demo and the test labs all call New, so tests run the wiring that ships. Package app adds the listeners.
package core

import (
	"context"
	"fmt"

	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/riverdriver/riversqlite"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/addons"
	"github.com/talos-manager/talos-manager/internal/operation/adopt"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/controlplanes"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
	"github.com/talos-manager/talos-manager/internal/operation/gitops"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/node"
	"github.com/talos-manager/talos-manager/internal/operation/nodepool"
	"github.com/talos-manager/talos-manager/internal/operation/reconcile"
	"github.com/talos-manager/talos-manager/internal/operation/recovery"
	"github.com/talos-manager/talos-manager/internal/operation/teardown"
	"github.com/talos-manager/talos-manager/internal/remote/notify"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Options are the settings of a Core, and its connections to the outside.
type Options struct {
	Env          operation.Env // New sets its Drivers and Renderer
	Drivers      manage.Drivers
	Sender       *notify.Sender
	Engine       workflow.Options
	ScratchDir   string // see manage.Manager
	QuickSecrets bool   // see manage.Manager
}

// Core is a manager without listeners.
type Core struct {
	Manager    *manage.Manager
	Operations *operation.Runner // starts, retries and cancels operations of any kind
	InstallOps *install.Operations
	ClusterOps *cluster.Operations
	Firewalls  *firewalls.Operations
	Cloud      *cloud.Operations
	Pools      *nodepool.Pools
	Orphans    *cloudproject.Orphans
	Files      *gitops.Files
	Adopter    *adopt.Adopter
	Reconciler *reconcile.Reconciler
	Engine     *workflow.Engine
}

// New builds the components without starting them.
func New(o Options) (*Core, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	o.Env.Drivers = o.Drivers
	o.Env.Renderer = patches.NewRenderer(o.Env.Store, o.Env.Factory, patches.DefaultCacheBytes)
	o.Env.Layers = patches.New(o.Env.Renderer)
	r := operation.New(o.Env)

	c := &Core{Operations: r, Firewalls: firewalls.New(r)}
	c.Manager = &manage.Manager{
		Layers: r.Layers, Drivers: o.Drivers, Factory: r.Factory, Images: r.Images, Charts: r.Charts,
		Log: r.Log, Now: r.Now, ScratchDir: o.ScratchDir, QuickSecrets: o.QuickSecrets,
	}
	teardown.Register(r, c.Firewalls, node.New(r, c.Firewalls))
	c.ClusterOps = cluster.New(r, c.Firewalls)
	c.InstallOps = install.New(r, c.ClusterOps, c.Firewalls)
	c.Cloud = cloud.New(r, c.Manager, c.ClusterOps, c.InstallOps)
	c.Pools = nodepool.New(r, c.Manager, c.Cloud)
	c.Files = gitops.New(c.Manager, c.Pools, c.Cloud, controlplanes.New(r, c.Cloud, c.ClusterOps))
	c.Orphans = &cloudproject.Orphans{Store: r.Store, Drivers: o.Drivers, Clusters: c.Manager, Log: r.Log, Now: r.Now}
	c.Adopter = adopt.New(r, c.Manager)
	recovery.Register(r, recovery.Parts{
		Clusters: c.ClusterOps, Orders: c.Cloud, Pools: c.Pools, Assignments: c.Manager, Adopter: c.Adopter, Orphans: c.Orphans,
	})
	c.Reconciler = &reconcile.Reconciler{
		Store: r.Store, Drivers: o.Drivers, Operations: r, Cloud: c.Cloud, Pools: c.Pools, Firewalls: c.Firewalls,
		Log: r.Log, Now: r.Now,
		Send: func(ctx context.Context, n fleet.Notifier, begun, resolved []fleet.Notice) error {
			return o.Sender.Send(ctx, n, notify.Message{Begun: begun, Resolved: resolved})
		},
	}
	c.Manager.Hooks = hooks{r, addons.New(r, c.Manager), c.Reconciler, o.Sender}
	return c, c.SetEngine(r.Kinds(), o.Engine)
}

// check finds a missing dependency at startup, and not when a rare path first uses it.
func (o Options) check() error {
	for name, missing := range map[string]bool{
		"Drivers":        o.Drivers == nil,
		"Sender":         o.Sender == nil,
		"Env.Store":      o.Env.Store == nil,
		"Env.Factory":    o.Env.Factory == nil,
		"Env.Charts":     o.Env.Charts == nil,
		"Env.Key":        o.Env.Key == nil,
		"Env.ImageCache": o.Env.ImageCache == nil,
		"Env.Installers": o.Env.Installers == nil,
	} {
		if missing {
			return fmt.Errorf("core.Options.%s is not set", name)
		}
	}
	return nil
}

// SetEngine gives c a new workflow engine, without starting it.
func (c *Core) SetEngine(kinds []workflow.Kind, o workflow.Options) (err error) {
	r := c.Operations
	o.Log, o.StepScale = r.Log, r.Prober.Scale()
	o.OnAsk = func(op fleet.Operation) {
		if verb.AwaitsApproval(op) {
			r.NotifySoon()
		}
	}
	if db := r.Store.SQLite(); db != nil {
		o.SingleReplica = true
		c.Engine, err = workflow.NewEngine(riversqlite.New(db), r.Store, kinds, o)
	} else {
		o.PollOnly = r.Store.BehindPooler()
		c.Engine, err = workflow.NewEngine(riverpgxv5.New(r.Store.Postgres()), r.Store, kinds, o)
	}
	if err == nil {
		r.SetEngine(c.Engine)
	}
	return err
}
