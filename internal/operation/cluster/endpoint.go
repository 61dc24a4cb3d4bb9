package cluster

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type EndpointOptions struct {
	Endpoint string `json:"endpoint"` // https://HOST:6443
	// InvalidateTokens accepts that pods' tokens are invalid until the pods restart. Before Talos 1.14 a new endpoint has that effect.
	InvalidateTokens bool `json:"invalidateTokens,omitempty"`
}

// SetEndpoint starts an operation that changes the address of a cluster's Kubernetes API and updates the running nodes. No node
// reboots, but the API servers restart.
func (o *Operations) SetEndpoint(ctx context.Context, actor, clusterRef string, options EndpointOptions) (fleet.Operation, error) {
	cluster, options, err := o.loadEndpointRequest(ctx, clusterRef, options)
	if err != nil {
		return fleet.Operation{}, err
	}
	if _, err := o.fetchSettledConfigs(ctx, cluster); err != nil {
		return fleet.Operation{}, err
	}
	op, err := o.Enqueue(ctx, workflow.Request{Kind: verb.Endpoint.Kind, ClusterID: cluster.ID, Actor: actor, Input: options})
	if err != nil {
		return op, err
	}
	return op, o.AuditRequested(ctx, op, cluster.Name+": endpoint "+cluster.Endpoint+" -> "+options.Endpoint)
}

func (o *Operations) endpointDefinition() operation.Definition {
	return operation.Definition{Verb: verb.Endpoint, Steps: operation.FixedSteps(
		workflow.Step{Name: operation.CheckEndpointStep, Do: o.checkEndpointChange},
		workflow.Step{Name: "write the endpoint down", Do: o.saveEndpoint},
		workflow.Step{Name: "tell the control planes", Do: o.setEndpointOnControlPlanes},
		workflow.Step{Name: "tell the workers", Do: o.setEndpointOnWorkers},
		workflow.Step{Name: "wait for the endpoint", Do: o.waitForEndpoint},
	)}
}

const (
	unreachableNodeTimeout = 2 * time.Minute
	endpointPollInterval   = 2 * time.Second
)

const (
	issuerKey     workflow.Key[string]    = "issuer"
	lastUpdateKey workflow.Key[time.Time] = "told" // when the last control plane was updated
)

// checkEndpointChange refuses anything that would stop the change halfway. It also records the issuer of the cluster's service
// account tokens, which must not change with the endpoint.
func (o *Operations) checkEndpointChange(ctx context.Context, run *workflow.Run) error {
	cluster, options, err := o.loadEndpointInput(ctx, run)
	if err != nil {
		return err
	}
	nodes, err := o.fetchSettledConfigs(ctx, cluster)
	if err != nil || cluster.BootstrappedAt.IsZero() {
		return err // no pod has a token yet
	}

	why := "none is running"
	for _, n := range nodes {
		switch {
		case n.server.Assignment.Role != fleet.ControlPlane:
		case n.err != nil:
			why = talos.ErrorText(n.err)
		default:
			issuer, err := checkIssuer(cluster, n.running, options)
			if err != nil {
				return err
			}
			return issuerKey.Set(ctx, run, issuer)
		}
	}

	return o.WaitAtMost("a control plane of "+cluster.Name+" to respond ("+why+")", endpointPollInterval, controlPlaneTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane}).WithHint("at least one must be running (%s). Then: %s", fleet.Command("cluster health", cluster.Name), operation.RetryCommand(run))
}

func (o *Operations) loadEndpointInput(ctx context.Context, run *workflow.Run) (cluster fleet.Cluster, options EndpointOptions, err error) {
	if err := run.Input(&options); err != nil {
		return cluster, options, err
	}
	cluster, err = o.Store.Cluster(ctx, run.Operation().ClusterID)
	return cluster, options, err
}

// fetchSettledConfig returns the node's running config. It refuses a node with a staged or trial config, which applying a third
// one would lose.
func (o *Operations) fetchSettledConfig(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (running []byte, err error) {
	err = o.WithClusterNode(ctx, cluster, s, func(ctx context.Context, node *talos.Node) error {
		running, err = readSettledConfig(ctx, node, s)
		return err
	})
	return running, err
}

func readSettledConfig(ctx context.Context, node *talos.Node, s fleet.Server) ([]byte, error) {
	running, persistent, err := node.MachineConfigs(ctx)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(running, persistent) {
		return nil, fleet.Errorf(fleet.Refused, "node %s has a machine config that is staged or in try mode", s.Hostname()).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused, Servers: []string{s.Name}}).
			WithHint("try mode ends after a minute. If the error persists, reboot the node: %s. Then try again", fleet.Command("server reboot", s.Ref()))
	}
	return running, nil
}

// saveEndpoint updates the cluster's record. New nodes get the new endpoint from then on.
func (o *Operations) saveEndpoint(ctx context.Context, run *workflow.Run) error {
	cluster, options, err := o.loadEndpointInput(ctx, run)
	if err != nil {
		return err
	}
	issuer, err := issuerKey.GetOr(run, cluster.NextIssuer()) // control planes being installed may already have it
	if err != nil {
		return err
	}
	if issuer == options.Endpoint || issuer == fleet.PendingEndpoint {
		issuer = ""
	}
	if cluster.Endpoint == options.Endpoint && cluster.Issuer == issuer {
		return nil
	}
	run.Log(ctx, "endpoint: %s (was %s)", options.Endpoint, cluster.Endpoint)
	updated := cluster
	updated.Endpoint, updated.Issuer = options.Endpoint, issuer
	return o.Store.PatchCluster(ctx, cluster, updated)
}

// setEndpointOnControlPlanes updates one control plane at a time and waits for its API server. Talos restarts the API server
// some seconds after the update, which takes half a minute.
func (o *Operations) setEndpointOnControlPlanes(ctx context.Context, run *workflow.Run) error {
	cluster, _, err := o.loadEndpointInput(ctx, run)
	if err != nil {
		return err
	}
	planes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return err
	}

	var unreachable []string
	for _, s := range planes {
		changed, err := o.ApplyEndpoint(ctx, &cluster, s)
		if fleet.KindOf(err) == fleet.Unavailable {
			unreachable = append(unreachable, s.Name)
			continue
		}
		if err != nil {
			return err
		}
		if changed {
			run.Log(ctx, "%s has the new endpoint", s.Name)
			if err := lastUpdateKey.Set(ctx, run, o.Now()); err != nil {
				return err
			}
		}
		if cluster.BootstrappedAt.IsZero() {
			continue
		}
		if why, err := o.apiServerPendingReason(ctx, run, cluster, s); err != nil {
			return err
		} else if why != "" {
			return o.WaitAtMost("the API server of "+s.Name+" to come back: "+why, endpointPollInterval, controlPlaneTimeout).
				WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable, Servers: []string{s.Name}}).
				WithHint("check the node: %s. Then: %s", fleet.Command("cluster health", cluster.Name), operation.RetryCommand(run))
		}
	}

	return o.waitThenSkipUnreachable(ctx, run, unreachable)
}

// apiServerPendingReason explains why the control plane's API server does not count as restarted yet, or returns "".
func (o *Operations) apiServerPendingReason(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, s fleet.Server) (string, error) {
	updatedAt, err := lastUpdateKey.Get(run)
	if err != nil {
		return "", err
	}
	if o.Now().Sub(updatedAt) < o.Paced(operation.ServiceRestartDelay) {
		return "it is about to restart", nil
	}
	if report := o.InspectNode(ctx, &cluster, s); slices.ContainsFunc(report.Diagnostics, func(text string) bool { return strings.Contains(text, "kube-apiserver") }) {
		return strings.Join(report.Diagnostics, "; "), nil
	}
	if _, err := o.KubernetesVersionAt(ctx, cluster, "https://"+net.JoinHostPort(s.Address(), operation.APIPort)); err != nil {
		return talos.ErrorText(err), nil
	}
	return "", nil
}

func (o *Operations) setEndpointOnWorkers(ctx context.Context, run *workflow.Run) error {
	cluster, _, err := o.loadEndpointInput(ctx, run)
	if err != nil {
		return err
	}
	workers, err := o.listWorkers(ctx, cluster)
	if err != nil {
		return err
	}

	problems := make([]error, len(workers))
	operation.ForEachParallel(len(workers), func(i int) { _, problems[i] = o.ApplyEndpoint(ctx, &cluster, workers[i]) })

	var unreachable []string
	for i, err := range problems {
		if fleet.KindOf(err) == fleet.Unavailable {
			unreachable = append(unreachable, workers[i].Name)
		} else if err != nil {
			return err
		}
	}
	if err := o.waitThenSkipUnreachable(ctx, run, unreachable); err != nil {
		return err
	}
	run.Log(ctx, "%d of %d workers have the new endpoint", len(workers)-len(unreachable), len(workers))
	return nil
}

// waitThenSkipUnreachable waits a while for unreachable nodes and then continues without them. A dead node may be the reason for
// the new endpoint.
func (o *Operations) waitThenSkipUnreachable(ctx context.Context, run *workflow.Run, names []string) error {
	if len(names) == 0 {
		return nil
	}
	slices.SortFunc(names, fleet.CompareNames)
	list := strings.Join(names, ", ")
	if o.Now().Sub(run.StepStarted()) < o.PacedTimeout(unreachableNodeTimeout) {
		return o.Wait("Talos on "+list+" to respond", endpointPollInterval)
	}
	run.Warn(ctx, "unreachable and still using the old endpoint: %s. When they are back, set the same endpoint again", list)
	run.SetOutcome("Endpoint changed, some nodes skipped")
	return nil
}

// ApplyEndpoint sets the cluster's recorded endpoint in the node's config, unless the node already has it.
func (o *Operations) ApplyEndpoint(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (changed bool, err error) {
	return o.editConfig(ctx, cluster, s, func(running []byte) ([]byte, bool, error) {
		return machineconfig.WithEndpoint(running, cluster.Endpoint)
	})
}

// editConfig applies an edit to the node's config without a reboot, unless it stays the same. Only the apply gets
// the timeout of a write, so that an unreachable node costs little time.
func (o *Operations) editConfig(
	ctx context.Context, cluster *fleet.Cluster, s fleet.Server, edit func([]byte) (config []byte, same bool, err error),
) (changed bool, err error) {
	node, err := o.ConnectWith(ctx, cluster, s)
	if err != nil {
		return false, err
	}
	defer node.Close()
	var running []byte
	err = o.Prober.Query(ctx, func(ctx context.Context) (err error) {
		running, err = readSettledConfig(ctx, node, s)
		return err
	})
	if err != nil {
		return false, err
	}

	config, same, err := edit(running)
	if err != nil || same {
		return false, err
	}
	return true, o.Prober.Write(ctx, func(ctx context.Context) error { return node.ApplyWithoutReboot(ctx, config) })
}

// waitForEndpoint waits until the Kubernetes API answers at the new endpoint itself. If that is a control plane's private
// address, which we may not reach, an answer at the same server's public address is enough.
func (o *Operations) waitForEndpoint(ctx context.Context, run *workflow.Run) error {
	cluster, _, err := o.loadEndpointInput(ctx, run)
	if err != nil || cluster.BootstrappedAt.IsZero() {
		return err
	}
	version, err := o.KubernetesVersionAt(ctx, cluster, cluster.Endpoint)
	if err != nil {
		public, lookupErr := o.publicEndpoint(ctx, cluster)
		if lookupErr != nil {
			return lookupErr
		}
		if public != "" {
			version, err = o.KubernetesVersionAt(ctx, cluster, public)
		}
	}
	if err != nil {
		return o.WaitAtMost("the Kubernetes API to respond at "+cluster.Endpoint, endpointPollInterval, controlPlaneTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeEndpointUnreachable, Address: cluster.Endpoint}).
			WithHint("%v. It must forward to port %s on the control planes. Then: %s. Or set another endpoint: %s", err, operation.APIPort, operation.RetryCommand(run), fleet.Command("cluster endpoint", cluster.Name, "https://HOST:6443"))
	}
	run.Log(ctx, "Kubernetes %s responds at %s", version, cluster.Endpoint)
	return nil
}

// publicEndpoint returns the public API URL of the control plane whose private address is the cluster's endpoint, or "" if there is none.
func (o *Operations) publicEndpoint(ctx context.Context, cluster fleet.Cluster) (string, error) {
	planes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	for _, s := range planes {
		if ip := s.Assignment.PrivateIP; ip != "" && operation.EndpointPointsTo(cluster.Endpoint, fleet.Server{IPv4: ip}) {
			return "https://" + net.JoinHostPort(s.Address(), operation.APIPort), nil
		}
	}
	return "", err
}
