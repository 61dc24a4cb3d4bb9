package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// halfExchanged says whether a cluster was left between two authorities.
func (o *Runner) halfExchanged(ctx context.Context, cluster fleet.Cluster) ([]fleet.Fault, error) {
	half, _, err := machineconfig.CARotationState(&cluster)
	if err != nil || len(half) == 0 {
		return nil, err
	}
	active, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: cluster.ID, Kind: verb.RotateCA.Kind, Active: true, Limit: 1})
	if err != nil || len(active) > 0 {
		return nil, err
	}
	return []fleet.Fault{{
		Check: fleet.FaultAccess + " authorities", Reason: "its certificate authorities are half exchanged: nodes believe the old and the new ones",
		Hint: fleet.Advicef("finish it: %s", FinishExchange(cluster, half)),
	}}, nil
}

// FinishExchange ends an exchange of authorities that was stopped half-way.
func FinishExchange(cluster fleet.Cluster, half []fleet.API) fleet.Remedy {
	options := verb.RotateCAOptions{}
	if len(half) == 1 {
		options.API = string(half[0])
	}
	return fleet.Command(verb.RotateCA.Command(), cluster.Name, verb.RotateCA.Flags(options)...)
}
