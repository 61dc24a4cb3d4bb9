// Package operation is what an operator does to machines: what all operations share, and the list of them. Each is a list of named steps
// in a file of its own, run durably by package workflow; package verb describes it. The files are in rooms below this package, which
// build on it: cluster, install and node. Package rollout runs an operation on node after node; package etcd knows the members of etcd.
//
// It is the only place that touches several systems in one breath. Records alone are package manage's; what happens without being asked,
// package reconcile's.
//
// What it promises: a step looks before it acts, because it will run twice one day; no two control planes of a cluster are taken away at
// once.
package operation

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/imagefactory"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Env is what operations work with.
type Env struct {
	Store   *store.Store
	Drivers interface {
		Driver(ctx context.Context, accountID string) (provider.Driver, error)
	}
	Factory *imagefactory.Client
	// Renderer makes machine configs; the program's one.
	Renderer *patches.Renderer
	Key      ssh.Signer // of the rescue systems we boot
	Dial     func(ctx context.Context, network, addr string) (net.Conn, error)
	SSHPort  int // of rescue systems; 0 is 22
	// PeoplesSSHPort is where people reach that port; 0 is the same.
	PeoplesSSHPort int
	// URL of this program as machines reach it, without a slash at the end; /config is appended.
	URL string
	// Images are plain images to write instead of the factory's, by architecture.
	Images map[fleet.Architecture]string
	// ImageCache hands images to machines; nil: they get them from their source. ViaManager has all use it.
	ImageCache ImageCache
	ViaManager bool
	// Pace divides every wait: 1 against the real world, more against a simulator whose clock runs fast.
	Pace float64
	Log  *slog.Logger
	Now  func() time.Time
}

// Runner starts operations and knows their steps.
type Runner struct {
	Env
	Engine       *workflow.Engine
	Etcd         *etcd.Client
	kubeconfigs  *keep
	talosconfigs *keep // each has a certificate that is made for it
	shut         shut
	added        []Work // of the rooms below this package
}

// New makes the operations; Use must be called with the engine that runs Kinds.
func New(env Env) *Runner {
	if env.Pace <= 0 {
		env.Pace = 1
	}
	if env.Now == nil {
		env.Now = time.Now
	}
	if env.Log == nil {
		env.Log = slog.New(slog.DiscardHandler)
	}
	o := &Runner{Env: env, kubeconfigs: &keep{all: map[string]kept{}}, talosconfigs: &keep{all: map[string]kept{}}}
	o.Etcd = &etcd.Client{Store: env.Store, Node: o.Node, Kubernetes: o.Kubernetes, Now: env.Now}
	if env.Renderer != nil {
		env.Renderer.Observe = o.Observe
	}
	return o
}

// Use sets the engine.
func (o *Runner) Use(engine *workflow.Engine) { o.Engine = engine }

// Paced scales a duration of the real world to the world we work in.
func (o *Runner) Paced(d time.Duration) time.Duration {
	return time.Duration(float64(d) / o.Pace)
}

// Cancel stops an operation. What was done to the machine stays done; the log says how far it came.
func (o *Runner) Cancel(ctx context.Context, actor, id string) error {
	if err := o.Engine.Cancel(ctx, id, actor); err != nil {
		return err
	}
	return o.Audit(ctx, actor, "operation.cancel", "operation", id, "cancelled")
}

// Approve answers the question an operation asks.
func (o *Runner) Approve(ctx context.Context, actor, id, answer string) error {
	if err := o.Engine.Answer(ctx, id, answer, actor); err != nil {
		return err
	}
	return o.Audit(ctx, actor, "operation.approve", "operation", id, "answered: "+answer)
}

// Audit notes who did what; text is for people.
func (o *Runner) Audit(ctx context.Context, actor, verb, subject, id, text string) error {
	return o.Store.Audit(ctx, actor, verb, subject, id, text)
}

// Server reads the server an operation is about, and the driver of its account.
func (o *Runner) Server(ctx context.Context, run *workflow.Run) (fleet.Server, provider.Driver, error) {
	s, err := o.Store.Server(ctx, run.Operation().ServerID)
	if err != nil {
		return s, nil, err
	}
	d, err := o.Drivers.Driver(ctx, s.AccountID)
	return s, d, err
}

// Node opens the Talos API of a configured server. Calls that delete, write or stop something are refused if another machine answers.
func (o *Runner) Node(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (*talos.Node, error) {
	config, err := o.talosconfigs.get(fmt.Sprintf("%x", sha256.Sum256(slices.Concat(cluster.Secrets, cluster.AcceptedSecrets))), o.Now(), func() ([]byte, error) {
		return machineconfig.Talosconfig(cluster, []string{s.Address()})
	})
	if err != nil {
		return nil, err
	}
	node, err := talos.Open(ctx, config, s.Address(), o.Dial)
	if err == nil {
		node.Verify = func(ctx context.Context, is talos.Identity) error { return o.verifyNode(ctx, s, is) }
	}
	return node, err
}

// OrderTime is how long a step may take that orders a restart: nodes that are off are asked first, and providers are slow.
const OrderTime = time.Minute

// OwnNode is node for who has no use for the cluster.
func (o *Runner) OwnNode(ctx context.Context, s fleet.Server) (*talos.Node, error) {
	cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return nil, err
	}
	return o.Node(ctx, &cluster, s)
}

// ImageCache hands images to machines from our own disk.
type ImageCache interface {
	// Prepare begins to fetch an image and returns once its source has said that it has it; sha256 may be "".
	Prepare(ctx context.Context, source, sha256 string) error
	// URL is where machines get it from us.
	URL(source, sha256 string) string
}
