package cluster

import (
	"bytes"
	"cmp"
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// EndpointOptions are a cluster's new endpoint, and what may be lost by it.
type EndpointOptions struct {
	Endpoint string `json:"endpoint"` // https://HOST:6443
	// InvalidateTokens lets pods lose their tokens, until they are restarted: before Talos 1.14 a new endpoint means that.
	InvalidateTokens bool `json:"invalidateTokens,omitempty"`
}

// SetEndpoint gives a cluster another address for its Kubernetes API, and tells the nodes that run. No node reboots; the API servers restart.
func (o *Operations) SetEndpoint(ctx context.Context, actor, clusterRef string, options EndpointOptions) (fleet.Operation, error) {
	cluster, options, err := o.readEndpointOrder(ctx, clusterRef, options)
	if err != nil {
		return fleet.Operation{}, err
	}
	if _, err := o.checkSettled(ctx, cluster); err != nil {
		return fleet.Operation{}, err
	}
	op, err := o.Engine.Enqueue(ctx, workflow.New{Kind: verb.Endpoint.Kind, ClusterID: cluster.ID, Actor: actor, Input: options})
	if err != nil {
		return op, err
	}
	return op, o.Audit(ctx, actor, verb.Endpoint.Kind, "cluster", cluster.ID, cluster.Name+": endpoint "+cluster.Endpoint+" -> "+options.Endpoint)
}

func (o *Operations) endpointWork() operation.Definition {
	return operation.Definition{Verb: verb.Endpoint, Steps: operation.FixedSteps(
		workflow.Step{Name: "look at the control planes", Do: o.lookBeforeEndpoint},
		workflow.Step{Name: "write the endpoint down", Do: o.writeEndpoint},
		workflow.Step{Name: "tell the control planes", Do: o.tellControlPlanes},
		workflow.Step{Name: "tell the workers", Do: o.tellWorkers},
		workflow.Step{Name: "wait for the endpoint", Do: o.waitEndpoint},
	)}
}

const (
	issuerKey    = "issuer"
	toldKey      = "told"          // when a control plane was told last
	silentTime   = 2 * time.Minute // that nodes which do not answer are waited for
	endpointLook = 2 * time.Second
	// restartsAfter is how long after a config Talos has begun to restart what it changes.
	restartsAfter = 15 * time.Second
	toldAtOnce    = 32
)

// lookBeforeEndpoint refuses what would stop the change half-way, and finds out who issues the tokens of the cluster's service accounts: that must
// not change with the endpoint.
func (o *Operations) lookBeforeEndpoint(ctx context.Context, run *workflow.Run) error {
	cluster, options, err := o.newEndpoint(ctx, run)
	if err != nil {
		return err
	}
	nodes, err := o.checkSettled(ctx, cluster)
	if err != nil || cluster.BootstrappedAt.IsZero() {
		return err // no pod has a token yet
	}

	why := "none runs"
	for _, n := range nodes {
		switch {
		case n.server.Assignment.Role != fleet.ControlPlane:
		case n.silent != nil:
			why = talos.ErrorText(n.silent)
		default:
			issuer, err := checkIssuer(cluster, n.running, options)
			if err != nil {
				return err
			}
			return run.Set(ctx, issuerKey, issuer)
		}
	}

	return workflow.Wait("a control plane of "+cluster.Name+" to answer ("+why+")", o.Paced(endpointLook)).Within(o.Paced(planeGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeNoControlPlane}).WithHint("one of them has to run (%s). Then: %s", fleet.Command("cluster health", cluster.Name), operation.RetryCommand(run))
}

func (o *Operations) newEndpoint(ctx context.Context, run *workflow.Run) (cluster fleet.Cluster, options EndpointOptions, err error) {
	if err := run.Input(&options); err != nil {
		return cluster, options, err
	}
	cluster, err = o.Store.Cluster(ctx, run.Operation().ClusterID)
	return cluster, options, err
}

// runningConfig reads what a node runs with. One that has another config waiting, or tries one, is left alone: to apply a third
// would lose it.
func (o *Operations) runningConfig(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (running []byte, err error) {
	node, err := o.ConnectWith(ctx, cluster, s)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	err = talos.Look(ctx, func(ctx context.Context) error {
		running, err = settled(ctx, node, s)
		return err
	})
	return running, err
}

func settled(ctx context.Context, node *talos.Node, s fleet.Server) ([]byte, error) {
	running, persistent, err := node.MachineConfigs(ctx)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(running, persistent) {
		return nil, fleet.Errorf(fleet.Refused, "node %s has a machine config that waits for its restart, or tries one", s.Hostname()).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused, Servers: []string{s.Name}}).
			WithHint("a trial ends by itself after a minute. If it does not, reboot the node: %s. Then try again", fleet.Command("server reboot", s.Name))
	}
	return running, nil
}

// writeEndpoint changes the record: from here on new nodes get the new endpoint.
func (o *Operations) writeEndpoint(ctx context.Context, run *workflow.Run) error {
	cluster, options, err := o.newEndpoint(ctx, run)
	if err != nil {
		return err
	}
	issuer := cmp.Or(cluster.Issuer, cluster.Endpoint) // control planes that are being installed may have it already
	if machineconfig.IsNewerMinor("v1.14.0", cluster.ConfigFormVersion()) {
		issuer = "" // it is the endpoint, always
	}
	if _, err := run.Get(issuerKey, &issuer); err != nil {
		return err
	}
	if issuer == options.Endpoint {
		issuer = ""
	}
	if cluster.Endpoint == options.Endpoint && cluster.Issuer == issuer {
		return nil
	}
	run.Log(ctx, "endpoint: %s, it was %s", options.Endpoint, cluster.Endpoint)
	moved := cluster
	moved.Endpoint, moved.Issuer = options.Endpoint, issuer
	return o.Store.ChangeCluster(ctx, cluster, moved)
}

// tellControlPlanes goes from one to the next once its API server is back: some seconds after it was told, Talos restarts it, which
// takes half a minute.
func (o *Operations) tellControlPlanes(ctx context.Context, run *workflow.Run) error {
	cluster, _, err := o.newEndpoint(ctx, run)
	if err != nil {
		return err
	}
	planes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return err
	}

	var silent []string
	for _, s := range planes {
		changed, err := o.TellEndpoint(ctx, &cluster, s)
		if fleet.KindOf(err) == fleet.Unavailable {
			silent = append(silent, s.Name)
			continue
		}
		if err != nil {
			return err
		}
		if changed {
			run.Log(ctx, "%s knows it", s.Name)
			if err := run.Set(ctx, toldKey, o.Now()); err != nil {
				return err
			}
		}
		if cluster.BootstrappedAt.IsZero() {
			continue
		}
		if why, err := o.restarting(ctx, run, cluster, s); err != nil {
			return err
		} else if why != "" {
			return workflow.Wait("the API server of "+s.Name+" to be back: "+why, o.Paced(endpointLook)).Within(o.Paced(planeGiveUp)).
				Because(fleet.Cause{Code: fleet.CodeAPIUnreachable, Servers: []string{s.Name}}).
				WithHint("look at the node: %s. Then: %s", fleet.Command("cluster health", cluster.Name), operation.RetryCommand(run))
		}
	}

	return o.leaveSilent(ctx, run, silent)
}

// restarting says why the next control plane is not to be told yet, "" if it may be.
func (o *Operations) restarting(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, s fleet.Server) (string, error) {
	var told time.Time
	if _, err := run.Get(toldKey, &told); err != nil {
		return "", err
	}
	if o.Now().Sub(told) < o.Paced(restartsAfter) {
		return "it is about to restart", nil
	}
	if look := o.InspectNode(ctx, &cluster, s); slices.ContainsFunc(look.Diagnostics, func(words string) bool { return strings.Contains(words, "kube-apiserver") }) {
		return strings.Join(look.Diagnostics, "; "), nil
	}
	if _, err := o.KubernetesVersionAt(ctx, cluster, "https://"+net.JoinHostPort(s.Address(), operation.APIPort)); err != nil {
		return talos.ErrorText(err), nil
	}
	return "", nil
}

func (o *Operations) tellWorkers(ctx context.Context, run *workflow.Run) error {
	cluster, _, err := o.newEndpoint(ctx, run)
	if err != nil {
		return err
	}
	workers, err := o.workers(ctx, cluster)
	if err != nil {
		return err
	}

	problems := make([]error, len(workers))
	turns := make(chan struct{}, toldAtOnce)
	var all sync.WaitGroup
	for i, s := range workers {
		all.Go(func() {
			turns <- struct{}{}
			defer func() { <-turns }()
			_, problems[i] = o.TellEndpoint(ctx, &cluster, s)
		})
	}

	all.Wait()
	var silent []string
	for i, err := range problems {
		if fleet.KindOf(err) == fleet.Unavailable {
			silent = append(silent, workers[i].Name)
		} else if err != nil {
			return err
		}
	}
	run.Log(ctx, "%d of %d workers know it", len(workers)-len(silent), len(workers))

	return o.leaveSilent(ctx, run, silent)
}

// leaveSilent waits a while for nodes that do not answer, and goes on without them: one that is dead may be the reason for the
// new endpoint.
func (o *Operations) leaveSilent(ctx context.Context, run *workflow.Run, names []string) error {
	if len(names) == 0 {
		return nil
	}
	slices.SortFunc(names, fleet.CompareNames)
	list := strings.Join(names, ", ")
	if o.Now().Sub(run.StepStarted()) < o.Paced(silentTime) {
		return workflow.Wait("Talos on "+list+" to answer", o.Paced(endpointLook))
	}
	run.Warn(ctx, "%s did not answer and have the old endpoint. When they are back, give the cluster the same endpoint again", list)
	return nil
}

// TellEndpoint gives a node the endpoint of its cluster's record, if it has another one.
func (o *Operations) TellEndpoint(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (changed bool, err error) {
	node, err := o.ConnectWith(ctx, cluster, s)
	if err != nil {
		return false, err
	}
	defer node.Close()
	err = talos.Look(ctx, func(ctx context.Context) error {
		running, err := settled(ctx, node, s)
		if err != nil {
			return err
		}
		config, same, err := machineconfig.WithEndpoint(running, cluster.Endpoint)
		if err != nil || same {
			return err
		}
		changed = true
		return node.ApplyRunning(ctx, config)
	})
	return changed, err
}

// waitEndpoint waits until the Kubernetes API answers at the new address itself. Where that is a private one of a control plane, which this
// program may not reach, the API has to answer at the public address of the same server.
func (o *Operations) waitEndpoint(ctx context.Context, run *workflow.Run) error {
	cluster, _, err := o.newEndpoint(ctx, run)
	if err != nil || cluster.BootstrappedAt.IsZero() {
		return err
	}
	version, err := o.KubernetesVersionAt(ctx, cluster, cluster.Endpoint)
	if err != nil {
		public, failed := o.publicEndpoint(ctx, cluster)
		if failed != nil {
			return failed
		}
		if public != "" {
			version, err = o.KubernetesVersionAt(ctx, cluster, public)
		}
	}
	if err != nil {
		return workflow.Wait("the Kubernetes API to answer at "+cluster.Endpoint, o.Paced(endpointLook)).Within(o.Paced(planeGiveUp)).
			Because(fleet.Cause{Code: fleet.CodeEndpointUnreachable, Address: cluster.Endpoint}).
			WithHint("%v. It must lead to port %s of the control planes. Then: %s; or another one: %s", err, operation.APIPort, operation.RetryCommand(run), fleet.Command("cluster endpoint", cluster.Name, "https://HOST:6443"))
	}
	run.Log(ctx, "Kubernetes %s answers at %s", version, cluster.Endpoint)
	return nil
}

// publicEndpoint is where the Kubernetes API answers that an endpoint leads to which is a private address of a control plane; "" for any other.
func (o *Operations) publicEndpoint(ctx context.Context, cluster fleet.Cluster) (string, error) {
	planes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	for _, s := range planes {
		if ip := s.Assignment.PrivateIP; ip != "" && operation.EndpointPointsTo(cluster.Endpoint, fleet.Server{IPv4: ip}) {
			return "https://" + net.JoinHostPort(s.Address(), operation.APIPort), nil
		}
	}
	return "", err
}
