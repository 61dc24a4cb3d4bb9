package node

import (
	"context"
	"fmt"
	"net"
	"net/url"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A cluster's endpoint may be the address of one control plane. When that control plane leaves permanently, the endpoint moves
// to another one. Otherwise kubectl and nodes installed later would reach nothing.

// recordEndpoint saves the cluster's endpoint if it points to the leaving server, whose record may no longer show that later.
func (state *replaceState) recordEndpoint(req operation.Request) {
	if operation.HasVote(req) && operation.EndpointPointsTo(req.Cluster.Endpoint, req.Server) {
		state.OldEndpoint, state.EndpointIsPrivate = req.Cluster.Endpoint, hostOf(req.Cluster.Endpoint) == req.Server.Assignment.PrivateIP
	}
}

// endpointMoveText describes, with a leading space, how the endpoint moves when the server leaves. It returns "" if the endpoint
// does not point to the server.
func endpointMoveText(req operation.Request) string {
	if !operation.HasVote(req) || !operation.EndpointPointsTo(req.Cluster.Endpoint, req.Server) {
		return ""
	}
	return fmt.Sprintf(" The endpoint %s is an address of %s: it moves to another control plane, and existing kubeconfigs must be updated.", req.Cluster.Endpoint, req.Server.Name)
}

func (o *Operations) moveEndpointStep() workflow.Step {
	return workflow.Step{Name: "move the endpoint", Do: o.moveEndpoint}
}

func (o *Operations) saveOldEndpoint(ctx context.Context, run *workflow.Run) error {
	state, err := replaceStateKey.Get(run)
	if err != nil || state.OldEndpoint != "" {
		return err
	}
	req, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	state.recordEndpoint(req)
	return replaceStateKey.Set(ctx, run, state)
}

// moveEndpoint moves the endpoint to another control plane if it points to the old server.
func (o *Operations) moveEndpoint(ctx context.Context, run *workflow.Run) error {
	cluster, err := o.Store.Cluster(ctx, run.Operation().ClusterID)
	if err != nil {
		return err
	}
	state, s, err := o.loadSuccessor(ctx, run)
	if err != nil || state.OldEndpoint == "" {
		return err
	}
	if changed, err := o.hasEndpointChanged(ctx, run, cluster); changed || err != nil {
		return err
	}

	if state.NewEndpoint == "" {
		to, err := o.chooseEndpointServer(ctx, run, cluster, s)
		if err != nil {
			return err
		}
		state.NewEndpoint = retargetEndpoint(state.OldEndpoint, to, state.EndpointIsPrivate)
		if err := replaceStateKey.Set(ctx, run, state); err != nil {
			return err
		}
	}
	op, err := operation.EnsureChild(ctx, o.Runner, run, workflow.Request{Kind: verb.Endpoint.Kind, Key: "endpoint", ClusterID: cluster.ID, Input: map[string]string{"endpoint": state.NewEndpoint}}, cluster.Name)
	if err != nil || op.State == fleet.Succeeded {
		return err
	}
	return o.Wait("the nodes to get the new endpoint "+state.NewEndpoint, operation.WakeFallbackInterval)
}

// hasEndpointChanged reports whether this operation or a person has changed the cluster's endpoint since the operation began.
func (o *Operations) hasEndpointChanged(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) (bool, error) {
	all, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: cluster.ID, Kind: verb.Endpoint.Kind, Limit: 1})
	return len(all) > 0 && all[0].State == fleet.Succeeded && all[0].CreatedAt.After(run.Operation().CreatedAt), err
}

// chooseEndpointServer picks the endpoint's new target: the new server if it is already a node, otherwise a control plane whose
// API answers. The records alone may still show a lost one as healthy.
func (o *Operations) chooseEndpointServer(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, successor fleet.Server) (fleet.Server, error) {
	if successor.IsNode() {
		return successor, nil
	}
	controlPlanes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return successor, err
	}
	for _, p := range controlPlanes {
		if p.ID == run.Operation().ServerID {
			continue
		}
		if _, err := o.KubernetesVersionAt(ctx, cluster, "https://"+net.JoinHostPort(p.Address(), operation.APIPort)); err == nil {
			return p, nil
		}
	}
	return successor, o.WaitAtMost("another control plane of "+cluster.Name+" with a reachable Kubernetes API: the endpoint is an address of the old server",
		operation.ChildPollInterval, blockedTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane}).
		WithHint("choose another endpoint: %s. Then: %s", fleet.Command("cluster endpoint", cluster.Name, "https://HOST:6443"), operation.RetryCommand(run))
}

func hostOf(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// retargetEndpoint returns the endpoint with the address of to. It uses the private address if private is set and there is one.
func retargetEndpoint(endpoint string, to fleet.Server, private bool) string {
	host, port := to.Address(), operation.APIPort
	if private && to.Assignment.PrivateIP != "" {
		host = to.Assignment.PrivateIP
	}
	if u, err := url.Parse(endpoint); err == nil && u.Port() != "" {
		port = u.Port()
	}
	return "https://" + net.JoinHostPort(host, port)
}
