package store

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// NodeGroup is a number of servers of one cluster that have the same role, condition, location, vSwitch and versions.
type NodeGroup struct {
	Count int
	// Sample represents them all. It has only those fields, an ID and a name. Its StateSince is the latest of a group that is
	// Ready, and otherwise the earliest.
	Sample fleet.Server
}

// exceptionalIDsSQL selects the servers whose condition may depend on more than their state and assignment: on a reason, an
// operation or an open fault. The first WHERE clause must stay equal to that of the index servers_exceptional.
const exceptionalIDsSQL = `SELECT id FROM servers WHERE state = 'unhealthy' OR state_why <> '' OR missing_at <> 0
	UNION ALL SELECT server_id FROM operations WHERE (state <> 'succeeded' OR kind = 'server.rescue')
	UNION ALL SELECT server_id FROM troubles WHERE until = 0`

// NodeGroups summarizes the servers of a cluster, or of all clusters if clusterID is "". The size of the result does not depend on
// the number of healthy nodes. A server is a group of its own if it is exceptional, or if its cluster has at most smallCluster servers.
func (s *Store) NodeGroups(ctx context.Context, clusterID string, smallCluster int) ([]NodeGroup, error) {
	const (
		keys = `cluster_id, role, state, location, vswitch_id, talos_version, kubernetes_version, draft`
		name = `CASE WHEN hostname = '' THEN name ELSE hostname END`
	)
	match, args := ` <> ''`, []any{smallCluster}
	if clusterID != "" {
		match, args = ` = $2`, append(args, clusterID)
	}
	ungrouped := `(` + exceptionalIDsSQL + ` UNION ALL SELECT id FROM servers WHERE cluster_id IN (
		SELECT cluster_id FROM servers WHERE cluster_id` + match + ` GROUP BY cluster_id HAVING COUNT(*) <= $1))`

	// The groups come from the index servers_groups alone. COALESCE makes SQLite find the other servers by ID, not by cluster.
	all, err := queryAll(ctx, s.reader, scanNodeGroup, `
		SELECT `+keys+`, COUNT(*), MIN(id), MIN(`+name+`), 0, '',
			CASE WHEN state = 'ready' THEN MAX(`+stateSinceSQL+`) ELSE MIN(`+stateSinceSQL+`) END
		FROM servers WHERE cluster_id`+match+` AND id NOT IN `+ungrouped+` GROUP BY `+keys+`
		UNION ALL
		SELECT `+keys+`, 1, id, `+name+`, missing_at, `+stateReasonSQL+`, `+stateSinceSQL+`
		FROM servers WHERE COALESCE(cluster_id, '')`+match+` AND id IN `+ungrouped, args...)
	return all, s.wrapError("count the nodes of clusters", err)
}

func scanNodeGroup(r row) (g NodeGroup, err error) {
	v := &g.Sample
	err = r.Scan(&v.Assignment.ClusterID, &v.Assignment.Role, &v.State, &v.Location, nullStringAdapter{&v.VSwitchID}, &v.TalosVersion,
		&v.KubernetesVersion, &v.Assignment.Draft, &g.Count, &v.ID, &v.Name, timeAdapter{&v.MissingAt}, &v.StateReason, timeAdapter{&v.StateSince})
	return g, err
}

// NodesByLocation counts the nodes of a cluster for each role and location, workers first. Each Sample has only these two fields.
func (s *Store) NodesByLocation(ctx context.Context, clusterID string) ([]NodeGroup, error) {
	all, err := queryAll(ctx, s.reader, func(r row) (g NodeGroup, err error) {
		err = r.Scan(&g.Sample.Assignment.Role, &g.Sample.Location, &g.Count)
		return g, err
	}, `SELECT role, location, COUNT(*) FROM servers WHERE cluster_id = $1 AND NOT draft AND `+isNodeSQL+` GROUP BY role, location`, clusterID)
	slices.SortFunc(all, func(a, b NodeGroup) int {
		return cmp.Or(cmp.Compare(b.Sample.Assignment.Role, a.Sample.Assignment.Role), cmp.Compare(a.Sample.Location, b.Sample.Location))
	})
	return all, s.wrapError("count the nodes of cluster "+clusterID, err)
}

// AssignmentGroup is a number of servers that have the same cluster, role and config.
type AssignmentGroup struct {
	ClusterID string
	Role      fleet.Role
	ConfigID  string // "" if they use their cluster's
	Count     int
}

// AssignmentGroups counts the assigned servers that match the filter, ignoring its limit and offset.
func (s *Store) AssignmentGroups(ctx context.Context, o ServerFilter) ([]AssignmentGroup, error) {
	f := o.filter()
	f.and("cluster_id IS NOT NULL")
	all, err := queryAll(ctx, s.reader, func(r row) (g AssignmentGroup, err error) {
		err = r.Scan(&g.ClusterID, &g.Role, nullStringAdapter{&g.ConfigID}, &g.Count)
		return g, err
	}, `SELECT cluster_id, role, config_id, COUNT(*) FROM servers`+f.where()+` GROUP BY cluster_id, role, config_id`, f.args...)
	return all, s.wrapError("count the assigned servers", err)
}
