// Package operation holds what all operations on servers share, and their registry. An operation is a list of named steps in a
// file of its own; package workflow runs it durably and package verb describes it. The operations live in the subpackages
// cloud, cluster, firewalls, install and node. Package rollout runs an operation on one node after another, and package
// etcd inspects and changes etcd's membership. Package probe has the timeouts of calls to nodes.
// Packages adopt, balancer, health and policy use the Runner, but define no operations.
//
// Only operations touch several systems at once. Package manage changes records alone, and package reconcile does the background work.
//
// Every step checks the current state before it acts, because it may run twice. No two control planes of a cluster are taken down at once.
package operation

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/image/installer"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/chart"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Env holds the dependencies of operations.
type Env struct {
	Store   *store.Store
	Drivers interface {
		Driver(ctx context.Context, accountID string) (provider.Driver, error)
		New(fleet.Account) (provider.Driver, error) // for credentials that are not stored
	}
	Factory *imagefactory.Client
	Charts  *chart.Client
	// Renderer makes machine configs. The whole program shares one.
	Renderer *patches.Renderer
	Layers   *patches.Layers // shared with the manager, so that changes are saved one at a time
	Key      ssh.Signer      // SSH key for the rescue systems that we boot
	// Dial opens connections to servers. It is never nil in a Runner: New defaults it to the host's network, and then
	// sets HostNetwork.
	Dial        func(ctx context.Context, network, addr string) (net.Conn, error)
	HostNetwork bool
	SSHPort     int // of rescue systems; 0 means 22
	// UserSSHPort is the port at which users reach SSHPort; 0 means the same.
	UserSSHPort int
	// URL is this program's URL as machines reach it, without a trailing slash; /config is appended.
	URL string
	// Images are plain images to write instead of the factory's, by architecture.
	Images map[fleet.Architecture]string
	// ImageCache serves images to machines. ViaManager makes all installs use it.
	ImageCache ImageCache
	ViaManager bool
	// Installers builds installers with own extensions.
	Installers *installer.Builder
	// Host names the computer that runs this replica.
	Host string
	// NodeTimeout is the setting from which package probe derives the timeouts of calls to nodes; 0 is its default.
	NodeTimeout time.Duration
	// Pace divides every wait, but no timeout of a call. It is 1 in production and higher for a simulator with a fast clock.
	Pace float64
	Log  *slog.Logger
	Now  func() time.Time
}

// Runner starts operations and provides the helpers that their steps share.
type Runner struct {
	Env
	Engine     *workflow.Engine
	Etcd       *etcd.Client
	Prober     *probe.Prober
	Background BackgroundCalls
	// AlertsDue wakes the loop that sends alerts; see NotifySoon.
	AlertsDue chan struct{}

	kubeconfigs  *configCache
	talosconfigs *configCache // cached because each needs a newly issued certificate
	closedPorts  closedPorts

	revisionChecks sync.Map     // the last revisionCheck, by account
	rolesAppliedAt sync.Map     // by cluster
	definitions    []Definition // registered by the subpackages
}

// New returns a Runner. Call SetEngine with the engine that runs Kinds before using it.
func New(env Env) *Runner {
	if env.Pace <= 0 {
		env.Pace = 1
	}
	if env.Dial == nil {
		env.Dial, env.HostNetwork = (&net.Dialer{}).DialContext, true
	}
	if env.Now == nil {
		env.Now = time.Now
	}
	if env.Log == nil {
		env.Log = slog.New(slog.DiscardHandler)
	}
	o := &Runner{Env: env, kubeconfigs: &configCache{entries: map[string]configCacheEntry{}}, talosconfigs: &configCache{entries: map[string]configCacheEntry{}}}
	o.Background.log, o.AlertsDue = env.Log, make(chan struct{}, 1)
	timeouts := probe.NewTimeouts(env.NodeTimeout)
	o.Prober = &probe.Prober{
		Timeouts: timeouts, SSHPort: env.SSHPort,
		Dial:      func(ctx context.Context, network, addr string) (net.Conn, error) { return o.Dial(ctx, network, addr) },
		DialerFor: func(ctx context.Context, s fleet.Server) talos.Dialer { return o.dialerFor(ctx, s, o.Dial) },
	}
	o.Etcd = &etcd.Client{
		Store: env.Store, Connect: o.ConnectWith, Kubernetes: o.Kubernetes, WithApproval: o.WithApproval, Now: env.Now,
		Timeouts: timeouts,
	}
	o.Register(o.requestDefinition())
	if env.Renderer != nil {
		env.Renderer.Observe, env.Renderer.ObserveTimeout = o.Observe, timeouts.Timeout(probe.Series)
	}
	return o
}

// ClientDialer returns the dialer to pass to the Talos and Kubernetes clients. On the host's network it selects their
// default, which honours HTTPS_PROXY.
func (r *Runner) ClientDialer() func(ctx context.Context, network, addr string) (net.Conn, error) {
	if r.HostNetwork {
		return nil
	}
	return r.Dial
}

// NotifySoon brings the next round of alerts forward. It is only a hint: the round finds the same without it.
func (r *Runner) NotifySoon() {
	select {
	case r.AlertsDue <- struct{}{}:
	default:
	}
}

func (r *Runner) SetEngine(engine *workflow.Engine) { r.Engine = engine }

// Cancel stops an operation. Changes to the machine are not undone; the log shows how far it got.
func (r *Runner) Cancel(ctx context.Context, actor, id string) error {
	if err := r.Engine.Cancel(ctx, id, actor); err != nil {
		return err
	}
	return r.Audit(ctx, actor, "operation.cancel", "operation", id, "cancelled")
}

// Approve answers the question an operation asks.
func (r *Runner) Approve(ctx context.Context, actor, id, answer string) error {
	if err := r.CheckMayContinue(ctx, id); err != nil {
		return err
	}
	op, err := r.Store.Operation(ctx, id)
	if err != nil {
		return err
	}
	if answer, err = r.resolveAnswer(ctx, id, answer); err != nil {
		return err
	}
	if verb.AwaitsApproval(op) {
		return r.approveAsSecondPerson(ctx, actor, op, answer)
	}
	if err := r.Engine.Answer(ctx, id, answer, actor); err != nil {
		return err
	}
	return r.Audit(ctx, actor, "operation.approve", "operation", id, "answered: "+answer)
}

// Audit records who did what. text is shown to people.
func (r *Runner) Audit(ctx context.Context, actor, verb, subject, id, text string) error {
	return r.Store.Audit(ctx, actor, verb, subject, id, text)
}

// ServerAndDriver loads the operation's server and the driver of its account.
func (r *Runner) ServerAndDriver(ctx context.Context, run *workflow.Run) (fleet.Server, provider.Driver, error) {
	s, err := r.Store.Server(ctx, run.Operation().ServerID)
	if err != nil {
		return s, nil, err
	}
	d, err := r.Drivers.Driver(ctx, s.AccountID)
	return s, d, err
}

// ConnectWith opens a server's Talos API with the cluster's certificates. Calls that delete, write or stop something are refused
// if another machine answers.
func (r *Runner) ConnectWith(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (*talos.Node, error) {
	config, err := r.talosconfigs.get(fmt.Sprintf("%x", sha256.Sum256(slices.Concat(cluster.Secrets, cluster.AcceptedSecrets))), r.Now(), func() ([]byte, error) {
		return machineconfig.Talosconfig(cluster, []string{s.Address()})
	})
	if err != nil {
		return nil, err
	}
	node, err := talos.Open(ctx, config, s.Address(), r.dialerFor(ctx, s, r.ClientDialer()))
	if err == nil {
		node.Verify = func(ctx context.Context, identity talos.Identity) error { return r.verifyNode(ctx, s, identity) }
	}
	return node, err
}

// RestartStepTimeout limits a step that requests a restart. Such a step first queries nodes that may be off, and providers are slow.
const RestartStepTimeout = time.Minute

// Connect is like ConnectWith, using the cluster that the server is assigned to.
func (r *Runner) Connect(ctx context.Context, s fleet.Server) (*talos.Node, error) {
	cluster, err := r.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return nil, err
	}
	return r.ConnectWith(ctx, &cluster, s)
}

// NodeFunc makes calls to the Talos API of a node.
type NodeFunc func(context.Context, *talos.Node) error

// WithNode connects to a server as Connect does, calls do within probe.Query, and closes the connection. do only reads.
func (r *Runner) WithNode(ctx context.Context, s fleet.Server, do NodeFunc) error {
	cluster, err := r.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	return r.WithClusterNode(ctx, &cluster, s, do)
}

// WithClusterNode is like WithNode, using the certificates of the given cluster.
func (r *Runner) WithClusterNode(ctx context.Context, cluster *fleet.Cluster, s fleet.Server, do NodeFunc) error {
	node, err := r.ConnectWith(ctx, cluster, s)
	if err != nil {
		return err
	}
	defer node.Close()
	return r.Prober.Query(ctx, func(ctx context.Context) error { return do(ctx, node) })
}

// ChangeNode is like WithClusterNode for calls that change the node, which get probe.Write.
func (r *Runner) ChangeNode(ctx context.Context, cluster *fleet.Cluster, s fleet.Server, do NodeFunc) error {
	node, err := r.ConnectWith(ctx, cluster, s)
	if err != nil {
		return err
	}
	defer node.Close()
	return r.Prober.Write(ctx, func(ctx context.Context) error { return do(ctx, node) })
}

// WithMaintenanceNode is like WithNode for a server in maintenance mode whose certificate has the given fingerprint.
func (r *Runner) WithMaintenanceNode(ctx context.Context, s fleet.Server, fingerprint string, do NodeFunc) error {
	node, err := talos.OpenMaintenance(ctx, s.Address(), fingerprint, r.ClientDialer())
	if err != nil {
		return err
	}
	defer node.Close()
	return r.Prober.Query(ctx, func(ctx context.Context) error { return do(ctx, node) })
}

// ImageCache serves images to machines from the manager's disk.
type ImageCache interface {
	// Prepare starts to fetch an image and returns once the source has confirmed that it exists. sha256 may be "".
	Prepare(ctx context.Context, source, sha256 string) error
	// URL returns where machines download the image from the manager.
	URL(source, sha256 string) string
}

// CloudDriver returns the driver of a Cloud project.
func (r *Runner) CloudDriver(ctx context.Context, accountID string) (provider.CloudDriver, error) {
	d, err := r.Drivers.Driver(ctx, accountID)
	if err != nil {
		return nil, err
	}
	driver, ok := d.(provider.CloudDriver)
	if !ok {
		return nil, fleet.Errorf(fleet.Invalid, "the provider of account %s cannot create servers", accountID)
	}
	return driver, nil
}

// NetworkDriver returns the driver of a Cloud account.
func (r *Runner) NetworkDriver(ctx context.Context, accountID string) (provider.NetworkDriver, error) {
	driver, err := r.Drivers.Driver(ctx, accountID)
	if err != nil {
		return nil, err
	}
	return provider.AsNetworkDriver(driver)
}
