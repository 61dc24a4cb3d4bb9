package store

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// NodeGroup is a number of servers of one cluster that have the same role and condition.
type NodeGroup struct {
	Count int
	// Sample represents them all. It has only the fields that conditions are derived from. Its StateSince is the latest of a
	// group that is Ready, and otherwise the earliest.
	Sample fleet.Server
}

func nodeGroupColumns(g *NodeGroup) columns {
	v := &g.Sample
	return columns{
		{"COUNT(*)", &g.Count},
		{"cluster_id", &v.Assignment.ClusterID},
		{"role", &v.Assignment.Role},
		{"state", &v.State},
		{"MIN(id)", &v.ID},
		{"MIN(CASE WHEN hostname = '' THEN name ELSE hostname END)", &v.Name},
		{"MIN(missing_at)", timeAdapter{&v.MissingAt}},
		{"MIN(" + stateReasonSQL + ")", &v.StateReason},
		{"CASE WHEN state = 'ready' THEN MAX(" + stateSinceSQL + ") ELSE MIN(" + stateSinceSQL + ") END", timeAdapter{&v.StateSince}},
	}
}

const (
	nodeGroupKeysSQL = `cluster_id, role, state, missing_at <> 0, ` + stateReasonSQL + ` <> ''`
	// hasOwnConditionSQL matches servers whose condition an operation or an open fault may affect.
	hasOwnConditionSQL = `id IN (SELECT server_id FROM operations WHERE (state <> 'succeeded' OR kind = 'server.rescue')
		UNION ALL SELECT server_id FROM troubles WHERE until = 0)`
)

// NodeGroups summarizes the servers of all clusters, so that the size of the result does not depend on the number of healthy
// nodes. A server is a group of its own if an operation or an open fault may affect its condition, or if its cluster has at most
// smallCluster servers.
func (s *Store) NodeGroups(ctx context.Context, smallCluster int) ([]NodeGroup, error) {
	all, err := selectAll(ctx, s.reader, nodeGroupColumns, `servers WHERE cluster_id IS NOT NULL
		GROUP BY `+nodeGroupKeysSQL+`, CASE WHEN
			cluster_id IN (SELECT cluster_id FROM servers WHERE cluster_id IS NOT NULL GROUP BY cluster_id HAVING COUNT(*) <= $1)
			OR `+hasOwnConditionSQL+`
		THEN id ELSE '' END`, smallCluster)
	return all, s.wrapError("count the nodes of clusters", err)
}

// clusterNodeGroupColumns adds the columns that only ClusterNodeGroups groups by.
func clusterNodeGroupColumns(g *NodeGroup) columns {
	v := &g.Sample
	return append(nodeGroupColumns(g), columns{
		{"location", &v.Location},
		{"vswitch_id", nullStringAdapter{&v.VSwitchID}},
		{"talos_version", &v.TalosVersion},
		{"kubernetes_version", &v.KubernetesVersion},
		{"draft", &v.Assignment.Draft},
	}...)
}

// ClusterNodeGroups is like NodeGroups for one cluster, in more detail. The servers of a group also share their location, vSwitch,
// versions and draft flag, and every unhealthy server is a group of its own.
func (s *Store) ClusterNodeGroups(ctx context.Context, clusterID string, smallCluster int) ([]NodeGroup, error) {
	all, err := selectAll(ctx, s.reader, clusterNodeGroupColumns, `servers WHERE cluster_id = $1
		GROUP BY location, `+nodeGroupKeysSQL+`, vswitch_id, talos_version, kubernetes_version, draft, CASE WHEN
			(SELECT COUNT(*) FROM servers WHERE cluster_id = $1) <= $2 OR state = 'unhealthy' OR `+hasOwnConditionSQL+`
		THEN id ELSE '' END`, clusterID, smallCluster)
	return all, s.wrapError("count the nodes of cluster "+clusterID, err)
}

// NodesByLocation counts the nodes of a cluster for each role and location, workers first. Each Sample has only these two fields.
func (s *Store) NodesByLocation(ctx context.Context, clusterID string) ([]NodeGroup, error) {
	all, err := queryAll(ctx, s.reader, func(r row) (g NodeGroup, err error) {
		return g, r.Scan(&g.Sample.Assignment.Role, &g.Sample.Location, &g.Count)
	}, `SELECT role, location, COUNT(*) FROM servers WHERE cluster_id = $1 AND NOT draft AND `+isNodeSQL+` GROUP BY role, location`, clusterID)
	slices.SortFunc(all, func(a, b NodeGroup) int {
		return cmp.Or(cmp.Compare(b.Sample.Assignment.Role, a.Sample.Assignment.Role), cmp.Compare(a.Sample.Location, b.Sample.Location))
	})
	return all, s.wrapError("count the nodes of cluster "+clusterID, err)
}
