package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Cloud controllers ignore a cordon, so a node that goes down would get requests until health checks notice. A label
// takes it out of the Services' load balancers first. The uncordon removes that label, or else package reconcile.

// targetChangeDelay is the time for a controller to update its load balancers, and for a new target to pass Hetzner's
// health check, which runs every 15 seconds. Kubernetes reports neither.
const targetChangeDelay = 30 * time.Second

// trafficState is the progress of taking a node out of the load balancers.
type trafficState struct {
	Others     []string  `json:"others,omitempty"` // the other targets at SeenAt
	SeenAt     time.Time `json:"seenAt,omitzero"`
	ExcludedAt time.Time `json:"excludedAt,omitzero"`
	WasLast    bool      `json:"wasLast,omitempty"`
}

// divertTraffic takes the node out of the Services' load balancers, and pauses until that has taken effect.
func (o *Operations) divertTraffic(ctx context.Context, run *workflow.Run, k *kube.Cluster, node string) error {
	traffic, err := k.BalancedTraffic(ctx)
	if err != nil || traffic.Services == 0 {
		return err
	}
	nodes, err := k.Nodes(ctx)
	n := lists.KeyBy(nodes, func(n kube.Node) string { return n.Name })[node]
	if err != nil || !n.Ready || !n.CanBeExcluded() {
		return err
	}
	state, err := downtimeKey.Get(run)
	if err != nil {
		return err
	}

	others, progress := n.OtherTargets(nodes), &state.Traffic
	known := slices.DeleteFunc(slices.Clone(others), func(name string) bool { return !slices.Contains(progress.Others, name) })
	isSettled := func(since time.Time) bool { return o.Now().Sub(since) >= o.Paced(targetChangeDelay) }
	// Another node may have joined or returned a moment ago, as in a rollout.
	waitForOthers := o.Wait("the other load balancer targets to pass their health checks", drainPollInterval)
	waitForRemoval := o.Wait("load balancers to stop sending requests to node "+node, drainPollInterval)

	switch {
	case !traffic.CanMove(node, others):
		if !progress.WasLast {
			run.Log(ctx, "node %s is the last target of a Service's load balancer, and stays in it", node)
		}
		*progress = trafficState{WasLast: true}
		// Two operations may each have counted on the other's node.
		return errors.Join(k.IncludeFor(ctx, node, run.ID()), downtimeKey.Set(ctx, run, state))
	case n.ExcludedByOperation() == run.ID() && !progress.ExcludedAt.IsZero():
		if isSettled(progress.ExcludedAt) {
			return nil
		}
		return waitForRemoval
	case !traffic.CanMove(node, known):
		*progress = trafficState{Others: others, SeenAt: o.Now()}
		return cmp.Or[error](downtimeKey.Set(ctx, run, state), waitForOthers)
	case !isSettled(progress.SeenAt):
		return waitForOthers
	}

	if err := k.ExcludeFor(ctx, node, run.ID()); err != nil {
		return err
	}
	run.Log(ctx, "node %s is now excluded from the Services' load balancers", node)
	progress.ExcludedAt = o.Now()
	return cmp.Or[error](downtimeKey.Set(ctx, run, state), waitForRemoval)
}

// divertTrafficWithoutDrain only logs a failure, because such an operation must work while Kubernetes is down.
func (o *Operations) divertTrafficWithoutDrain(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if needsDrain(req) || req.Server.State != fleet.Ready || req.Cluster.BootstrappedAt.IsZero() {
		return nil
	}
	err := operation.QueryKubernetes(ctx, o.Runner, req.Cluster.ID, func(queryCtx context.Context, k *kube.Cluster) error {
		if traffic, err := k.BalancedTraffic(queryCtx); err != nil || traffic.Services == 0 {
			return err
		}
		return o.Prober.Write(ctx, func(ctx context.Context) error {
			return o.divertTraffic(ctx, run, k, req.Server.Hostname())
		})
	})
	if _, isPause := errors.AsType[*workflow.Pause](err); err == nil || isPause {
		return err
	}
	run.Log(ctx, "cannot check the Services' load balancers: %s", talos.ErrorText(err))
	return ctx.Err()
}

// restoreTraffic returns a node to the load balancers, unless it is cordoned.
func (o *Operations) restoreTraffic(ctx context.Context, run *workflow.Run) {
	if state, err := downtimeKey.Get(run); err != nil || state.Traffic.SeenAt.IsZero() {
		return
	}
	err := operation.QueryKubernetes(ctx, o.Runner, run.Operation().ClusterID, func(queryCtx context.Context, k *kube.Cluster) error {
		nodes, err := k.Nodes(queryCtx)
		for _, n := range nodes {
			if n.ExcludedByOperation() == run.ID() && !n.Unschedulable {
				return o.Prober.Write(ctx, func(ctx context.Context) error { return k.IncludeFor(ctx, n.Name, run.ID()) })
			}
		}
		return err
	})
	if err != nil {
		run.Log(ctx, "the node returns to the load balancers once Kubernetes is reachable: %s", talos.ErrorText(err))
	}
}
