package node

import (
	"context"
	"fmt"
	"net"
	"net/url"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The endpoint of a cluster may be an address of one control plane. When that goes for good, the endpoint moves to another one: else kubectl, and
// nodes that are installed later, find nobody there.

// noteEndpoint remembers the endpoint of the cluster if it is an address of the server that goes: later its record may not tell any more.
func (next *succession) noteEndpoint(in operation.Request) {
	if operation.HasVote(in) && operation.EndpointPointsTo(in.Cluster.Endpoint, in.Server) {
		next.Endpoint, next.Private = in.Cluster.Endpoint, hostOf(in.Cluster.Endpoint) == in.Server.Assignment.PrivateIP
	}
}

// endpointMoves says what becomes of the endpoint when a server goes, with a space before it; "" if it is no address of that.
func endpointMoves(in operation.Request) string {
	if !operation.HasVote(in) || !operation.EndpointPointsTo(in.Cluster.Endpoint, in.Server) {
		return ""
	}
	return fmt.Sprintf(" The endpoint %s is an address of %s: the cluster gets the one of another control plane, and kubeconfigs that people have need it, too.", in.Cluster.Endpoint, in.Server.Name)
}

// movingEndpoint is the step by which it moves.
func (o *Operations) movingEndpoint() workflow.Step {
	return workflow.Step{Name: "move the endpoint", Do: o.moveEndpoint}
}

func (o *Operations) rememberEndpoint(ctx context.Context, run *workflow.Run) error {
	var next succession
	if _, err := run.Get(successionKey, &next); err != nil || next.Endpoint != "" {
		return err
	}
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	next.noteEndpoint(in)
	return run.Set(ctx, successionKey, next)
}

// moveEndpoint leads the Kubernetes API to another control plane if its endpoint is an address of the old server.
func (o *Operations) moveEndpoint(ctx context.Context, run *workflow.Run) error {
	cluster, err := o.Store.Cluster(ctx, run.Operation().ClusterID)
	if err != nil {
		return err
	}
	next, s, err := o.newServer(ctx, run)
	if err != nil || next.Endpoint == "" {
		return err
	}
	if changed, err := o.endpointChanged(ctx, run, cluster); changed || err != nil {
		return err
	}

	if next.To == "" {
		to, err := o.otherPlane(ctx, run, cluster, s)
		if err != nil {
			return err
		}
		next.To = endpointAt(next.Endpoint, to, next.Private)
		if err := run.Set(ctx, successionKey, next); err != nil {
			return err
		}
	}
	op, err := o.part(ctx, run, workflow.New{Kind: verb.Endpoint.Kind, Key: "endpoint", ClusterID: cluster.ID, Input: map[string]string{"endpoint": next.To}}, cluster.Name)
	if err != nil || op.State == fleet.Succeeded {
		return err
	}
	return workflow.Wait("the nodes to know the new endpoint "+next.To, o.Paced(operation.WakeFallbackInterval))
}

// endpointChanged says whether the cluster has got another endpoint since this operation began, by it or by a person.
func (o *Operations) endpointChanged(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) (bool, error) {
	all, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: cluster.ID, Kind: verb.Endpoint.Kind, Limit: 1})
	return len(all) > 0 && all[0].State == fleet.Succeeded && all[0].CreatedAt.After(run.Operation().CreatedAt), err
}

// otherPlane is who the endpoint leads to next: the new server if it is a node already, else one whose API answers. What the records say of the
// others may be older than their loss.
func (o *Operations) otherPlane(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, next fleet.Server) (fleet.Server, error) {
	if next.IsNode() {
		return next, nil
	}
	planes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return next, err
	}
	for _, p := range planes {
		if p.ID == run.Operation().ServerID {
			continue
		}
		if _, err := o.KubernetesVersionAt(ctx, cluster, "https://"+net.JoinHostPort(p.Address(), operation.APIPort)); err == nil {
			return p, nil
		}
	}
	return next, workflow.Wait("another control plane of "+cluster.Name+" whose Kubernetes API answers: the endpoint is an address of the old server", o.Paced(operation.ChildPollInterval)).
		Within(o.Paced(patience)).Because(fleet.Cause{Code: fleet.CodeNoControlPlane}).
		WithHint("choose another endpoint: %s. Then: %s", fleet.Command("cluster endpoint", cluster.Name, "https://HOST:6443"), operation.RetryCommand(run))
}

func hostOf(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// endpointAt is an endpoint at another server instead, at its private address if it has one and that is wanted.
func endpointAt(endpoint string, to fleet.Server, private bool) string {
	host, port := to.Address(), operation.APIPort
	if private && to.Assignment.PrivateIP != "" {
		host = to.Assignment.PrivateIP
	}
	if u, err := url.Parse(endpoint); err == nil && u.Port() != "" {
		port = u.Port()
	}
	return "https://" + net.JoinHostPort(host, port)
}
