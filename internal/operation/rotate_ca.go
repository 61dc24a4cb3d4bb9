package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
)

// caRotationFaults reports a CA rotation that was left unfinished.
func (r *Runner) caRotationFaults(ctx context.Context, cluster fleet.Cluster) ([]fleet.Fault, error) {
	unfinished, _, err := machineconfig.CARotationState(&cluster)
	if err != nil || len(unfinished) == 0 {
		return nil, err
	}
	active, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: cluster.ID, Kind: verb.RotateCA.Kind, Active: true, Limit: 1})
	if err != nil || len(active) > 0 {
		return nil, err
	}
	return []fleet.Fault{{
		Check: fleet.FaultAccess + " authorities", Reason: "its CA rotation is not finished: nodes trust both the old and the new CAs",
		Hint: fleet.Advicef("finish it: %s", FinishRotationCommand(cluster, unfinished)),
	}}, nil
}

// FinishRotationCommand returns the command that completes an interrupted CA rotation.
func FinishRotationCommand(cluster fleet.Cluster, unfinished []fleet.API) fleet.Remedy {
	options := verb.RotateCAOptions{}
	if len(unfinished) == 1 {
		options.API = string(unfinished[0])
	}
	return fleet.Command(verb.RotateCA.Command(), cluster.Name, verb.RotateCA.FormatArgs(options)...)
}
