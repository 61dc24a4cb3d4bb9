package node

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A Kubernetes upgrade writes its target into the cluster's record once. From then on the record decides: a person may abandon
// the upgrade or request another one while it runs or before it is retried.

// loadKubernetesUpgrade returns the request and the versions of a running upgrade. It fails if the cluster's target has changed since.
func (o *Operations) loadKubernetesUpgrade(ctx context.Context, run *workflow.Run) (req operation.Request, u kubernetesUpgrade, err error) {
	if req, err = o.RequestOf(ctx, run); err != nil {
		return req, u, err
	}
	u, known, err := kubernetesKey.Lookup(run)
	if err != nil {
		return req, u, err
	}
	if !known {
		return req, u, fleet.Errorf(fleet.Refused, "the target version is not recorded").WithHint("%s", operation.RetryCommand(run))
	}
	return req, u, checkIsKubernetesTarget(req.Cluster, u.To)
}

// checkKubernetesStillWanted refuses to retry a Kubernetes upgrade that was abandoned after it stopped.
func (o *Operations) checkKubernetesStillWanted(ctx context.Context, op fleet.Operation) error {
	u, found, err := kubernetesKey.Read(ctx, o.Store, op.ID)
	if err != nil || !found {
		return err
	}
	c, err := o.Store.Cluster(ctx, op.ClusterID)
	if err != nil {
		return err
	}
	return checkIsKubernetesTarget(c, u.To)
}

// checkHopStillWanted is like checkKubernetesStillWanted for the minor at which a cluster upgrade stopped.
func (o *Operations) checkHopStillWanted(ctx context.Context, op fleet.Operation) error {
	hops, err := o.Store.Operations(ctx, store.OperationFilter{ParentID: op.ID, Kind: verb.Kubernetes.Kind, Limit: 1})
	if err != nil || len(hops) == 0 {
		return err
	}
	return o.checkKubernetesStillWanted(ctx, hops[0])
}

// checkIsKubernetesTarget refuses a version that is not the cluster's target. The kubelets may still finish the recorded version while a
// later one is wanted.
func checkIsKubernetesTarget(c fleet.Cluster, version string) error {
	next := c.NextKubernetes()
	finishing := c.KubernetesVersion == version && c.KubernetesUpgrade.Version == "" && fleet.IsOlder(version, next)
	if next == version || finishing {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "Kubernetes %s is no longer the target version: %s should run %s", version, c.Name, next).
		WithHint("to roll that out to all nodes: %s", fleet.Command(verb.Kubernetes.Command(), c.Name, "--kubernetes-version="+next))
}
