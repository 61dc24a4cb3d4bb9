package node

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
)

// checkNodeName refuses to drain a node whose Kubernetes name differs from the records. The drain would empty a stale node
// object, and the real pods would stop without eviction. It returns a fleet.Unavailable error if Talos does not answer.
func (o *Operations) checkNodeName(ctx context.Context, req operation.Request) error {
	if !needsDrain(req) {
		return nil
	}
	node, err := o.ConnectWith(ctx, &req.Cluster, req.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	name := ""
	err = o.Prober.Query(ctx, func(ctx context.Context) (err error) {
		name, err = node.KubernetesNodeName(ctx)
		return err
	})
	if err != nil || name == "" || name == req.Server.Hostname() {
		return err
	}

	return fleet.Errorf(fleet.Refused, "server %s runs as node %s, but the manager knows it as %s: its pods would stop without a drain", req.Server.Name, name, req.Server.Hostname()).
		WithCause(fleet.Cause{Code: fleet.CodePods, Servers: []string{req.Server.Name}}).
		WithHint("if the manager was restored, another server may have this address: run `server sync` first. "+
			"Otherwise, drain it manually: %s. Remove any patch that renames the node, and restore its name: %s. Then: %s",
			fleet.ExternalCommand("kubectl drain %s --ignore-daemonsets --delete-emptydir-data", name),
			fleet.Command("server apply", req.Server.Ref(), "--pods=stop"), fleet.ExternalCommand("kubectl delete node %s", name))
}

// checkNodeNameIfUp is like checkNodeName but passes a node whose Talos does not answer, because a dead node can be drained too.
// The name is checked again before Talos is told to stop.
func (o *Operations) checkNodeNameIfUp(ctx context.Context, req operation.Request) error {
	if err := o.checkNodeName(ctx, req); fleet.CauseOf(err).Code == fleet.CodePods {
		return err
	}
	return nil
}

// checkNodeNames runs checkNodeNameIfUp on the nodes of a roll-out.
func (o *Operations) checkNodeNames(ctx context.Context, due []rollout.PlannedNode) error {
	refusals := make([]error, len(due))
	operation.ForEachParallel(len(due), func(i int) { refusals[i] = o.checkNodeNameIfUp(ctx, due[i].Request) })
	return cmp.Or(refusals...)
}
