package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func resourceOrderColumns(o *fleet.ResourceOrder) columns {
	return columns{
		{"cluster_id", &o.ClusterID},
		{"kind", &o.Kind},
		{"account_id", &o.AccountID},
		{"name", &o.Name},
		{"location", &o.Location},
		{"zone", &o.Zone},
		{"agreed", jsonAdapter{&o.Agreed}},
		{"sent_at", timeAdapter{&o.SentAt}},
		{"provider_id", &o.ProviderID},
	}
}

// ResourceOrders lists a cluster's resource orders. The network comes first, because the load balancer joins it.
func (s *Store) ResourceOrders(ctx context.Context, clusterID string) ([]fleet.ResourceOrder, error) {
	all, err := selectAll(ctx, s.reader, resourceOrderColumns,
		`resource_orders WHERE cluster_id = $1 ORDER BY kind DESC`, clusterID)
	return all, s.wrapError("list resource orders", err)
}

// SaveResourceOrder replaces the cluster's order of the same kind.
func (e *Edit) SaveResourceOrder(ctx context.Context, o fleet.ResourceOrder) error {
	if err := e.RemoveResourceOrder(ctx, o); err != nil {
		return err
	}
	return e.t.insert(ctx, "resource_orders", resourceOrderColumns(&o))
}

// RemoveResourceOrder deletes the cluster's order of the same kind, if there is one.
func (e *Edit) RemoveResourceOrder(ctx context.Context, o fleet.ResourceOrder) error {
	_, err := e.t.ExecContext(ctx, `DELETE FROM resource_orders WHERE cluster_id = $1 AND kind = $2`, o.ClusterID, o.Kind)
	return err
}

// ChangeCluster locks a cluster's record, and writes the settings that change leaves in it.
func (e *Edit) ChangeCluster(ctx context.Context, id string, change func(*fleet.Cluster)) error {
	if _, err := e.t.ExecContext(ctx, `UPDATE clusters SET endpoint = endpoint WHERE id = $1`, id); err != nil {
		return err
	}
	found, err := selectAll(ctx, e.t, e.s.clusterColumns, `clusters WHERE id = $1`, id)
	if err := requireRow(int64(len(found)), err, "cluster", id); err != nil {
		return err
	}
	change(&found[0])
	return e.UpdateCluster(ctx, found[0])
}
