package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func clusterNodeColumns(v *fleet.Server) columns {
	return columns{
		{"id", &v.ID},
		{"name", &v.Name},
		{"hostname", &v.Assignment.Hostname},
		{"role", &v.Assignment.Role},
		{"draft", &v.Assignment.Draft},
		{"location", &v.Location},
		{"vswitch_id", nullStringAdapter{&v.VSwitchID}},
		{"missing_at", timeAdapter{&v.MissingAt}},
		{"state", &v.State},
		{stateSinceSQL, timeAdapter{&v.StateSince}},
		{stateReasonSQL, &v.StateReason},
		{"talos_version", &v.TalosVersion},
		{"kubernetes_version", &v.KubernetesVersion},
	}
}

// ClusterNodes lists all servers of a cluster, including missing ones, in no particular order. To stay fast with thousands, it
// reads only their names, roles, locations, vSwitches, states and versions.
func (s *Store) ClusterNodes(ctx context.Context, clusterID string) ([]fleet.Server, error) {
	all, err := selectAll(ctx, s.reader, clusterNodeColumns, `servers WHERE cluster_id = $1`, clusterID)
	for i := range all {
		all[i].Assignment.ClusterID = clusterID
	}
	return all, s.wrapError("list the nodes of cluster "+clusterID, err)
}
