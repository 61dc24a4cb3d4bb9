package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ControlPlanes lists a cluster's control planes in the given states. The bootstrap server comes first.
func (s *Store) ControlPlanes(ctx context.Context, cluster fleet.Cluster, states ...fleet.State) ([]fleet.Server, error) {
	all, err := s.Servers(ctx, ServerFilter{ClusterID: cluster.ID, Role: fleet.ControlPlane, States: states, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	var out []fleet.Server
	for _, plane := range all {
		if plane.ID == cluster.BootstrapServerID {
			out = append([]fleet.Server{plane}, out...)
		} else {
			out = append(out, plane)
		}
	}
	return out, nil
}
