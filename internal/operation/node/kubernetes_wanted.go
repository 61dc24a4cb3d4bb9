package node

import (
	"context"
	"encoding/json"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// An upgrade of Kubernetes writes its target into the record of the cluster once. From then on the record decides: a person may give the upgrade up,
// or order another one, while it runs or before it is retried.

// wantedUpgrade reads the order and the versions of a running upgrade. It refuses if the cluster is to run another version by now.
func (o *Operations) wantedUpgrade(ctx context.Context, run *workflow.Run) (in operation.Request, u kubernetesUpgrade, err error) {
	if in, err = o.RequestOf(ctx, run); err != nil {
		return in, u, err
	}
	known, err := run.Get(kubernetesKey, &u)
	if err != nil {
		return in, u, err
	}
	if !known {
		return in, u, fleet.Errorf(fleet.Refused, "it is not written down to which version").WithHint("%s", operation.RetryCommand(run))
	}
	return in, u, checkTarget(in.Cluster, u.To)
}

// checkStillWanted refuses to retry an upgrade of Kubernetes that was given up since it stopped.
func (o *Operations) checkStillWanted(ctx context.Context, op fleet.Operation) error {
	data, err := o.Store.OperationValue(ctx, op.ID, kubernetesKey)
	if err != nil || len(data) == 0 {
		return err
	}
	var u kubernetesUpgrade
	if err := json.Unmarshal(data, &u); err != nil {
		return err
	}
	c, err := o.Store.Cluster(ctx, op.ClusterID)
	if err != nil {
		return err
	}
	return checkTarget(c, u.To)
}

// checkLegStillWanted is checkStillWanted for the minor at which an upgrade of a cluster has stopped.
func (o *Operations) checkLegStillWanted(ctx context.Context, op fleet.Operation) error {
	legs, err := o.Store.Operations(ctx, store.OperationFilter{ParentID: op.ID, Kind: verb.Kubernetes.Kind, Limit: 1})
	if err != nil || len(legs) == 0 {
		return err
	}
	return o.checkStillWanted(ctx, legs[0])
}

// checkTarget refuses a version that a cluster is not to run. The kubelets may finish with the recorded one while a later one is wanted.
func checkTarget(c fleet.Cluster, version string) error {
	next := c.NextKubernetes()
	finishing := c.KubernetesVersion == version && c.KubernetesUpgrade.Version == "" && machineconfig.IsOlder(version, next)
	if next == version || finishing {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "Kubernetes %s is not wanted any more: %s is to run %s", version, c.Name, next).
		WithHint("to have all nodes run that: %s", fleet.Command(verb.Kubernetes.Command(), c.Name, "--to="+next))
}
