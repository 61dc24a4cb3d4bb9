package cluster

import (
	"context"
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// ForeseeEndpoint says what SetEndpoint would do now. It has a question only if nodes run.
func (o *Operations) ForeseeEndpoint(ctx context.Context, clusterRef string, options EndpointOptions) (operation.DryRunResult, error) {
	cluster, options, err := o.readEndpointOrder(ctx, clusterRef, options)
	if err != nil {
		return operation.DryRunResult{}, err
	}
	f := operation.DryRunResult{Verb: verb.Endpoint, Name: cluster.Name}
	f.Question, f.Problem = o.askEndpoint(ctx, cluster, options)
	return f, ctx.Err()
}

func (o *Operations) readEndpointOrder(ctx context.Context, clusterRef string, options EndpointOptions) (fleet.Cluster, EndpointOptions, error) {
	cluster, err := o.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return cluster, options, err
	}
	options.Endpoint = strings.TrimSuffix(strings.TrimSpace(options.Endpoint), "/")
	return cluster, options, fleet.CheckEndpoint(cluster.Name, options.Endpoint)
}

func (o *Operations) askEndpoint(ctx context.Context, cluster fleet.Cluster, options EndpointOptions) (q fleet.Question, err error) {
	nodes, err := o.checkSettled(ctx, cluster)
	if err != nil {
		return q, err
	}
	if len(nodes) == 0 {
		return fleet.Question{Title: fmt.Sprintf("No node of %s runs: only its record changes.", cluster.Name)}, nil
	}

	var planes, silent []string
	losesTokens := false
	for _, n := range nodes {
		if n.silent != nil {
			silent = append(silent, n.server.Name)
			continue
		}
		if n.server.Assignment.Role != fleet.ControlPlane || cluster.BootstrappedAt.IsZero() {
			continue
		}
		issuer, err := checkIssuer(cluster, n.running, options)
		if err != nil {
			return q, err
		}
		_, same, err := machineconfig.WithEndpoint(n.running, options.Endpoint)
		if err != nil {
			return q, err
		}
		if !same {
			planes, losesTokens = append(planes, n.server.Name), losesTokens || issuer == ""
		}
	}

	q = fleet.Question{Title: fmt.Sprintf("Change the endpoint of %s from %s to %s?", cluster.Name, cluster.Endpoint, options.Endpoint), Answers: []string{cluster.Name}}
	q.Text = q.Title + " No node reboots."
	if len(planes) > 0 {
		q.Text += fmt.Sprintf(" The API servers restart one after the other: %s.", fleet.JoinTruncated(planes, 5))
	}
	if losesTokens {
		q.Text += " Pods cannot use the Kubernetes API until you restart them."
	}
	if len(silent) > 0 {
		q.Text += fmt.Sprintf(" These do not answer, and keep the endpoint that they have: %s.", fleet.JoinTruncated(silent, 5))
	}
	return q, nil
}

// nodeConfig is the machine config that a node runs, or why it does not say.
type nodeConfig struct {
	server  fleet.Server
	running []byte
	silent  error
}

// checkSettled reads what all nodes of a cluster run. It refuses if one has a config staged or on trial. Nodes that do not answer are no reason:
// a dead one may be why the endpoint changes.
func (o *Operations) checkSettled(ctx context.Context, cluster fleet.Cluster) ([]nodeConfig, error) {
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, States: fleet.NodeStates, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	nodes := make([]nodeConfig, len(servers))
	operation.ForEachParallel(len(servers), func(i int) {
		running, err := o.runningConfig(ctx, &cluster, servers[i])
		nodes[i] = nodeConfig{servers[i], running, err}
	})
	for _, n := range nodes {
		if n.silent != nil && fleet.KindOf(n.silent) != fleet.Unavailable {
			return nil, n.silent
		}
	}
	return nodes, nil
}

// checkIssuer returns the issuer of tokens in the config of a control plane. If that is the endpoint itself, it returns "", and refuses unless
// pods may lose their tokens.
func checkIssuer(cluster fleet.Cluster, running []byte, options EndpointOptions) (string, error) {
	issuer, err := machineconfig.ServiceAccountIssuer(running)
	if err != nil || issuer != "" || options.InvalidateTokens {
		return issuer, err
	}
	return "", fleet.Errorf(fleet.Refused, "cluster %s: its control planes issue tokens for pods in the name of the endpoint. With another endpoint, pods cannot use Kubernetes until they restart", cluster.Name).
		WithCause(fleet.Cause{Code: fleet.CodeTokens}).
		WithHint("to accept that: %s, then restart all pods. Or keep the endpoint, and let its name or address lead to the new place",
			fleet.Command("cluster endpoint", cluster.Name, options.Endpoint, "--invalidate-tokens"))
}
