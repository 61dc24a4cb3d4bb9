package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
)

// DryRunEndpoint reports what SetEndpoint would do now. The result has a question only if nodes are running.
func (o *Operations) DryRunEndpoint(ctx context.Context, clusterRef string, options EndpointOptions) (operation.DryRunResult, error) {
	cluster, options, err := o.loadEndpointRequest(ctx, clusterRef, options)
	if err != nil {
		return operation.DryRunResult{}, err
	}
	result := operation.DryRunResult{Verb: verb.Endpoint, Name: cluster.Name}
	result.Question, result.Problem = o.endpointQuestion(ctx, cluster, options)
	return result, ctx.Err()
}

// CheckEndpointCanMove refuses what would stop the change to a load balancer that has no address yet.
func (o *Operations) CheckEndpointCanMove(ctx context.Context, cluster fleet.Cluster, invalidateTokens bool) error {
	nodes, err := o.fetchSettledConfigs(ctx, cluster)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(nodes, func(n nodeConfig) bool { return n.err == nil && n.server.Assignment.Role == fleet.ControlPlane })
	if i < 0 || cluster.BootstrappedAt.IsZero() {
		return fleet.Errorf(fleet.Refused, "cluster %s has no running control plane", cluster.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane}).WithHint("try again when one responds")
	}
	_, err = checkIssuer(cluster, nodes[i].running, EndpointOptions{InvalidateTokens: invalidateTokens})
	return err
}

func (o *Operations) loadEndpointRequest(ctx context.Context, clusterRef string, options EndpointOptions) (fleet.Cluster, EndpointOptions, error) {
	cluster, err := o.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return cluster, options, err
	}
	options.Endpoint = strings.TrimSuffix(strings.TrimSpace(options.Endpoint), "/")
	if err := fleet.CheckEndpoint(cluster.Name, options.Endpoint); err != nil {
		return cluster, options, err
	}
	return cluster, options, o.firewalls.CheckAllowsEndpoint(ctx, cluster, options.Endpoint)
}

func (o *Operations) endpointQuestion(ctx context.Context, cluster fleet.Cluster, options EndpointOptions) (q fleet.Question, err error) {
	nodes, err := o.fetchSettledConfigs(ctx, cluster)
	if err != nil {
		return q, err
	}
	if len(nodes) == 0 {
		return fleet.Question{Title: fmt.Sprintf("%s has no running nodes: only its record changes.", cluster.Name)}, nil
	}

	var planes, unreachable []string
	losesTokens := false
	for _, n := range nodes {
		if n.err != nil {
			unreachable = append(unreachable, n.server.Name)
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
		q.Text += fmt.Sprintf(" The API servers restart one at a time: %s.", fleet.JoinTruncated(planes, 5))
	}
	if losesTokens {
		q.Text += " Pods cannot use the Kubernetes API until you restart them."
	}
	if len(unreachable) > 0 {
		q.Text += fmt.Sprintf(" Unreachable nodes keep their current endpoint: %s.", fleet.JoinTruncated(unreachable, 5))
	}
	return q, nil
}

// nodeConfig is a node's running machine config, or the error from reading it.
type nodeConfig struct {
	server  fleet.Server
	running []byte
	err     error
}

// fetchSettledConfigs reads the running configs of all nodes of a cluster. It fails if one has a config staged or on trial.
// Unreachable nodes are tolerated, because a dead one may be the reason for the new endpoint.
func (o *Operations) fetchSettledConfigs(ctx context.Context, cluster fleet.Cluster) ([]nodeConfig, error) {
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, States: fleet.NodeStates, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	nodes := make([]nodeConfig, len(servers))
	operation.ForEachParallel(len(servers), func(i int) {
		running, err := o.fetchSettledConfig(ctx, &cluster, servers[i])
		nodes[i] = nodeConfig{servers[i], running, err}
	})
	for _, n := range nodes {
		if n.err != nil && fleet.KindOf(n.err) != fleet.Unavailable {
			return nil, n.err
		}
	}
	return nodes, nil
}

// checkIssuer returns the token issuer in a control plane's config. If the issuer is the endpoint itself, it returns "", and an
// error unless InvalidateTokens is set.
func checkIssuer(cluster fleet.Cluster, running []byte, options EndpointOptions) (string, error) {
	issuer, err := machineconfig.ServiceAccountIssuer(running)
	if err != nil || issuer != "" || options.InvalidateTokens {
		return issuer, err
	}
	return "", fleet.Errorf(fleet.Refused, "cluster %s uses its endpoint as the service account token issuer. If it changes, pods cannot use the Kubernetes API until they restart", cluster.Name).
		WithCause(fleet.Cause{Code: fleet.CodeTokens}).
		WithHint("to accept that: %s, then restart all pods. Or keep the endpoint, and point its DNS name or address to the new server",
			fleet.Command("cluster endpoint", cluster.Name, cmp.Or(options.Endpoint, "--create-load-balancer"), "--invalidate-tokens"))
}
