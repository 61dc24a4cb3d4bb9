package health

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

// surplusFaults warns of the extra control plane that a stopped change of type leaves behind. It is billed, and etcd
// tolerates no more failures than without it.
func surplusFaults(ctx context.Context, s *store.Store, c fleet.Cluster) ([]fleet.Fault, error) {
	spec, err := s.ClusterSpec(ctx, c.ID)
	if err != nil || !spec.Exists() {
		return nil, err
	}
	wanted := spec.ControlPlanes
	planes, err := s.ControlPlanes(ctx, c, fleet.NodeStates...)
	if err != nil || len(planes) != wanted.Count+1 {
		return nil, err
	}
	last, err := s.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: verb.ControlPlanes.Kind, Limit: 1})
	if err != nil || len(last) == 0 || last[0].State != fleet.Failed && last[0].State != fleet.Cancelled {
		return nil, err
	}
	return []fleet.Fault{{
		Check:  fleet.FaultSpec,
		Reason: fmt.Sprintf("a stopped change has left %d control planes instead of %d", len(planes), wanted.Count),
		Hint:   fleet.Advicef("finish it: %s", clusterspec.Command(c.Name, "--type", wanted.Type)),
	}}, nil
}
