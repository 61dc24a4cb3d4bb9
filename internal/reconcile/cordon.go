package reconcile

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
)

// believed is for how long Kubernetes may believe that a node is there which has gone: it would get pods.
const believed = time.Minute

// uncordon lets nodes take pods again whose operation has ended without doing so: the Kubernetes API was silent then, or this program
// died for longer.
func (r *Reconciler) uncordon(ctx context.Context, c fleet.Cluster, k *kube.Cluster, nodes []kube.Node) error {
	var problems []error
	for _, n := range nodes {
		if n.HeldBy == "" {
			continue
		}
		op, err := r.Store.Operation(ctx, n.HeldBy)
		if err == nil && (!op.State.IsFinal() || n.Ready && r.Now().Sub(op.FinishedAt) < r.Operations.Paced(believed)) {
			continue
		}
		if err == nil || fleet.KindOf(err) == fleet.NotFound {
			if err = k.UncordonFor(ctx, n.Name, n.HeldBy); err == nil {
				err = r.Store.Audit(ctx, "talos-manager", "node.uncordon", "cluster", c.ID, "node "+n.Name+" of "+c.Name+" takes pods again: operation "+n.HeldBy+" had cordoned it, and is over")
			}
		}
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}
