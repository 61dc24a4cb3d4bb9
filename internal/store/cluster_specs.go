package store

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func clusterSpecColumns(s *fleet.ClusterSpec) columns {
	return columns{{"spec", jsonAdapter{s}}, {"cluster_id", &s.ClusterID}, {"account_id", &s.AccountID}}
}

// ClusterSpec returns the spec of a cluster, or the zero value.
func (s *Store) ClusterSpec(ctx context.Context, clusterID string) (fleet.ClusterSpec, error) {
	spec, err := selectClusterSpec(ctx, s.reader, clusterID)
	return spec, s.wrapError("read the spec of a cluster", err)
}

func selectClusterSpec(ctx context.Context, q queryer, clusterID string) (fleet.ClusterSpec, error) {
	found, err := selectAll(ctx, q, clusterSpecColumns, `cluster_specs WHERE cluster_id = $1`, clusterID)
	if len(found) == 0 {
		return fleet.ClusterSpec{}, err
	}
	return found[0], err
}

// ChangeClusterSpec calls change with a cluster's spec, and saves it unless it is still the zero value. It waits for
// other edits that order servers.
func (e *Edit) ChangeClusterSpec(ctx context.Context, clusterID string, change func(*fleet.ClusterSpec)) error {
	if err := e.t.lockCounter(ctx, "orders"); err != nil {
		return err
	}
	spec, err := selectClusterSpec(ctx, e.t, clusterID)
	if err != nil {
		return err
	}
	if change(&spec); spec.ControlPlanes.Count == 0 {
		return nil
	}
	if _, err := e.t.ExecContext(ctx, `DELETE FROM cluster_specs WHERE cluster_id = $1`, clusterID); err != nil {
		return err
	}
	spec.ClusterID = clusterID
	e.t.markChangedForReaders("clusters", clusterID)
	return e.t.insert(ctx, "cluster_specs", clusterSpecColumns(&spec))
}

// CountMembers counts the servers of a cluster and its unfinished orders, of one role or of all for "". No other edit
// orders a server until this one ends.
func (e *Edit) CountMembers(ctx context.Context, clusterID string, role fleet.Role) (int, error) {
	if err := e.t.lockCounter(ctx, "orders"); err != nil {
		return 0, err
	}
	// The orders come first, or one that joins meanwhile would be in neither list.
	orders, err := e.Orders(ctx, OrderFilter{ClusterID: clusterID, Open: true})
	if err != nil {
		return 0, err
	}
	servers, err := queryAll(ctx, e.t, scanText,
		`SELECT id FROM servers WHERE cluster_id = $1 AND missing_at = 0 AND $2 IN ('', role)`, clusterID, string(role))
	n := len(servers)
	for _, o := range orders {
		if o.State.IsUnfinished() && (role == "" || o.Role == role) && !slices.Contains(servers, o.ServerID) {
			n++
		}
	}
	return n, err
}
