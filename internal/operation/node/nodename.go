package node

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// checkName refuses a node whose pods are to move and that has another name in Kubernetes than the records say: a drain would empty a
// node object that is left over, and the real pods would stop unasked. It fails with fleet.Unavailable if Talos does not answer.
func (o *Operations) checkName(ctx context.Context, in operation.Request) error {
	if !o.moves(in) {
		return nil
	}
	node, err := o.ConnectWith(ctx, &in.Cluster, in.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	name := ""
	err = talos.Look(ctx, func(ctx context.Context) (err error) {
		name, err = node.KubernetesName(ctx)
		return err
	})
	if err != nil || name == "" || name == in.Server.Hostname() {
		return err
	}

	return fleet.Errorf(fleet.Refused, "server %s runs as node %s, and the manager knows it as %s: its pods would stop without being moved", in.Server.Name, name, in.Server.Hostname()).
		WithCause(fleet.Cause{Code: fleet.CodePods, Servers: []string{in.Server.Name}}).
		WithHint("move them yourself: %s. Remove the patch that names the node, if there is one, and give it its name back: %s. Then: %s",
			fleet.ExternalCommand("kubectl drain %s --ignore-daemonsets --delete-emptydir-data", name),
			fleet.Command("server apply", in.Server.Name, "--pods=stop"), fleet.ExternalCommand("kubectl delete node %s", name))
}

// checkNameIfUp is checkName that lets a node pass whose Talos does not answer: a dead node can be drained, too. Talos is asked again
// before it is told to stop.
func (o *Operations) checkNameIfUp(ctx context.Context, in operation.Request) error {
	if err := o.checkName(ctx, in); fleet.CauseOf(err).Code == fleet.CodePods {
		return err
	}
	return nil
}

// checkNames is checkNameIfUp for the nodes of a roll-out.
func (o *Operations) checkNames(ctx context.Context, due []rollout.Planned) error {
	refusals := make([]error, len(due))
	operation.ForEachParallel(len(due), func(i int) { refusals[i] = o.checkNameIfUp(ctx, due[i].Order) })
	return cmp.Or(refusals...)
}
