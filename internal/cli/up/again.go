package up

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// findDestruction returns the cluster's newest destruction in one of these states, or the zero value.
func (u *upRun) findDestruction(ctx context.Context, states ...string) (op client.Operation, err error) {
	if u.cluster.ID == "" {
		return op, nil
	}
	l, err := u.client.Operations(ctx, client.OperationFilter{Cluster: u.cluster.ID, Kind: verb.DestroyCluster.Kind, States: states, Limit: 1})
	if len(l.Items) > 0 {
		op = l.Items[0]
	}
	return op, err
}

// checkDestroyed reports whether up builds a new cluster from the record of a destroyed one, and says what that means.
func (u *upRun) checkDestroyed(ctx context.Context) (bool, error) {
	op, err := u.findDestruction(ctx, "active", client.Succeeded)
	switch {
	case err != nil || op.ID == "" || op.State == client.Asking:
		return false, err
	case !op.Final():
		return false, fleet.Errorf(fleet.Conflict, "cluster %s is being destroyed (operation %s)", u.cluster.Name, op.ID).
			WithHint("try again when that operation has finished")
	case !u.cluster.BootstrappedAt.IsZero():
		return false, nil
	}
	u.NoteWrapped("Cluster " + u.cluster.Name + " was destroyed. This builds a new, empty cluster with the same secrets and patches, " +
		"so earlier credentials (kubeconfig and talosconfig) still work at its new address.")
	return true, nil
}

// removeDeadContexts frees the name of the destroyed cluster's kubectl context.
func (u *upRun) removeDeadContexts(ctx context.Context) error {
	c, err := u.client.Cluster(ctx, u.cluster.ID) // lists lack the CAs
	if err != nil {
		return err
	}
	return u.removeOwnContexts(c)
}

// finishFailedOrder retries a failed order operation whose servers have all joined since, so that status no longer reports it.
func (u *upRun) finishFailedOrder(ctx context.Context) error {
	last, err := u.client.Operations(ctx, client.OperationFilter{Cluster: u.cluster.ID, Kind: verb.Order.Kind, Limit: 1})
	if err != nil || len(last.Items) == 0 || last.Items[0].State != client.Failed {
		return err
	}
	if w, err := u.findWork(ctx); err != nil || len(w.unfinished()) > 0 { // a retry could buy servers
		return err
	}
	op, err := u.client.RetryOperation(ctx, last.Items[0].ID)
	if clierr.HasKind(err, client.Conflict) || clierr.HasKind(err, client.Forbidden) || clierr.HasKind(err, client.Refused) {
		return nil // the manager catches up by itself
	}
	if err == nil {
		_, err = u.client.WaitOperation(ctx, op.ID, func(client.Event) {})
	}
	return err
}
