package reconcile

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// staleReadyWindow is how long Kubernetes may still report a dead node as Ready, and would schedule pods on it.
const staleReadyWindow = time.Minute

// releaseStaleCordons uncordons nodes whose operation ended without doing so, because the Kubernetes API or this program was down.
func (r *Reconciler) releaseStaleCordons(ctx context.Context, c fleet.Cluster, k *kube.Cluster, nodes []kube.Node) error {
	var errs []error
	for _, n := range nodes {
		if n.CordonedByOperation == "" {
			continue
		}
		op, err := r.Store.Operation(ctx, n.CordonedByOperation)
		if err == nil && (!op.State.IsFinal() || n.Ready && r.Now().Sub(op.FinishedAt) < r.Operations.Paced(staleReadyWindow)) {
			continue
		}
		if err == nil || fleet.KindOf(err) == fleet.NotFound {
			if err = k.UncordonFor(ctx, n.Name, n.CordonedByOperation); err == nil {
				err = r.Store.Audit(ctx, "talos-manager", "node.uncordon", "cluster", c.ID, "node "+n.Name+" of "+c.Name+" was uncordoned: operation "+n.CordonedByOperation+" had cordoned it and has ended")
			}
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// releaseStaleExclusions returns nodes to the Services' load balancers after their operation has ended. A cordoned
// node stays out, unless no other target is left.
func (r *Reconciler) releaseStaleExclusions(ctx context.Context, k *kube.Cluster, nodes []kube.Node) error {
	var errs []error
	for _, n := range nodes {
		holder := n.ExcludedByOperation()
		if holder == "" || n.Unschedulable && len(n.OtherTargets(nodes)) > 0 {
			continue
		}
		op, err := r.Store.Operation(ctx, holder)
		if err == nil && op.State.IsFinal() || fleet.KindOf(err) == fleet.NotFound {
			err = k.IncludeFor(ctx, n.Name, holder)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// returnToService removes the out-of-service taint of the nodes that are back, however they were powered on.
func returnToService(ctx context.Context, k *kube.Cluster, nodes []kube.Node) error {
	var errs []error
	for _, n := range nodes {
		if n.IsOutOfService() && n.IsReporting {
			errs = append(errs, k.ClearOutOfService(ctx, n.Name))
		}
	}
	return errors.Join(errs...)
}
