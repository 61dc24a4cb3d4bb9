package store

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func workerGroupChangingColumns(g *fleet.WorkerGroup) columns {
	return columns{
		{"spec", jsonAdapter{&g.GroupSpec}},
		{"progress", jsonAdapter{&g.GroupProgress}},
		{"revision", &g.Revision},
		{"config_id", nullStringAdapter{&g.ConfigID}},
		{"schematic_id", nullStringAdapter{&g.SchematicID}},
		{"labels", jsonAdapter{&g.Labels}},
		{"taints", jsonAdapter{&g.Taints}},
		{"roll", jsonAdapter{&g.Roll}},
	}
}

func workerGroupColumns(g *fleet.WorkerGroup) columns {
	return append(workerGroupChangingColumns(g), columns{
		{"id", &g.ID}, {"cluster_id", &g.ClusterID}, {"account_id", &g.AccountID}, {"name", &g.Name}, {"created_at", timeAdapter{&g.CreatedAt}},
	}...)
}

// WorkerGroups lists the groups of a cluster, or of all clusters for "", by name.
func (s *Store) WorkerGroups(ctx context.Context, clusterID string) ([]fleet.WorkerGroup, error) {
	all, err := selectAll(ctx, s.reader, workerGroupColumns, `worker_groups WHERE $1 IN ('', cluster_id) ORDER BY name, cluster_id`, clusterID)
	return all, s.wrapError("list node pools", err)
}

// WorkerGroup returns the group with this ID.
func (s *Store) WorkerGroup(ctx context.Context, id string) (fleet.WorkerGroup, error) {
	g, err := selectGroup(ctx, s.reader, id)
	return g, s.wrapError("read a node pool", err)
}

func selectGroup(ctx context.Context, q queryer, id string) (fleet.WorkerGroup, error) {
	all, err := selectAll(ctx, q, workerGroupColumns, `worker_groups WHERE id = $1`, id)
	return firstRow(all, err, notFoundError("pool", id))
}

// GroupOf returns the group of a server and its open order. Each is zero if there is none.
func (s *Store) GroupOf(ctx context.Context, v fleet.Server) (g fleet.WorkerGroup, o fleet.Order, err error) {
	if v.Provider != fleet.HetznerCloud || !v.Assignment.Assigned() {
		return g, o, nil
	}
	orders, err := s.Orders(ctx, OrderFilter{AccountID: v.AccountID, ProviderID: v.ProviderID, Open: true})
	if err != nil {
		return g, o, err
	}
	if len(orders) > 0 {
		o = orders[0]
	}
	groups, err := s.WorkerGroups(ctx, v.Assignment.ClusterID)
	for _, candidate := range groups {
		if candidate.ID == o.GroupID || slices.Contains(candidate.Added, v.ID) {
			g = candidate
		}
	}
	return g, o, err
}

// NodeRules returns the rules of a server's cluster, and then that of its node pool, which takes precedence.
func (s *Store) NodeRules(ctx context.Context, v fleet.Server) ([]fleet.Rule, error) {
	rules, err := s.Rules(ctx, v.Assignment.ClusterID)
	if err != nil {
		return nil, err
	}
	pool, err := s.PoolRule(ctx, v)
	return append(rules, pool), err
}

// PoolRule returns the labels and taints of a server's node pool. It runs for every node in every reconciliation, so it
// looks up the order only if a pool has any.
func (s *Store) PoolRule(ctx context.Context, v fleet.Server) (fleet.Rule, error) {
	if v.Provider != fleet.HetznerCloud {
		return fleet.Rule{}, nil
	}
	pools, err := s.WorkerGroups(ctx, v.Assignment.ClusterID)
	if !slices.ContainsFunc(pools, func(g fleet.WorkerGroup) bool { return len(g.Labels)+len(g.Taints) > 0 }) {
		return fleet.Rule{}, err
	}
	g, _, err := s.GroupOf(ctx, v)
	return g.Rule(), err
}

// LockGroupRefs keeps a pool's config and schematic from being deleted. Call it before a pool starts or stops using
// one: that counts as an assignment, because it changes what the users of its cluster can see.
func (e *Edit) LockGroupRefs(ctx context.Context, n fleet.NodeSettings) error {
	e.t.assignmentsChanged = true
	return lockAssignmentRefs(ctx, e.t, fleet.Assignment{ConfigID: n.ConfigID, SchematicID: n.SchematicID})
}

// LockWorkerGroup returns a group, and keeps other transactions from locking it until the commit.
func (e *Edit) LockWorkerGroup(ctx context.Context, id string) (fleet.WorkerGroup, error) {
	if _, err := e.t.ExecContext(ctx, `UPDATE worker_groups SET revision = revision WHERE id = $1`, id); err != nil {
		return fleet.WorkerGroup{}, err
	}
	return selectGroup(ctx, e.t, id)
}

// CreateWorkerGroup inserts a group. The error is ErrStale if its cluster has one of that name.
func (e *Edit) CreateWorkerGroup(ctx context.Context, g fleet.WorkerGroup) error {
	e.s.fillIDAndTime(&g.ID, &g.CreatedAt)
	e.t.markChangedForReaders("worker_groups", g.ID)
	err := e.t.insert(ctx, "worker_groups", workerGroupColumns(&g))
	if fleet.KindOf(wrapNameTaken(err, "group", g.Name)) == fleet.Conflict {
		return ErrStale
	}
	return err
}

// UpdateWorkerGroup writes a group that the edit has locked.
func (e *Edit) UpdateWorkerGroup(ctx context.Context, g fleet.WorkerGroup) error {
	e.t.markChangedForReaders("worker_groups", g.ID)
	_, err := e.t.update(ctx, "worker_groups", g.ID, workerGroupChangingColumns(&g))
	return err
}

// RemoveWorkerGroup deletes a group. Its servers stay, and belong to no group.
func (e *Edit) RemoveWorkerGroup(ctx context.Context, id string) error {
	e.t.markChangedForReaders("worker_groups", id)
	e.t.assignmentsChanged = true // see LockGroupRefs
	if _, err := e.t.ExecContext(ctx, `DELETE FROM worker_groups WHERE id = $1`, id); err != nil {
		return err
	}
	_, err := e.t.ExecContext(ctx, `UPDATE orders SET group_id = '' WHERE group_id = $1`, id)
	return err
}

// SetOrderGroup moves an order into a group, or out of it for "". The error is ErrStale unless the order is in the group from.
func (e *Edit) SetOrderGroup(ctx context.Context, orderID, from, to string) error {
	e.t.markChangedForReaders("orders", orderID)
	n, err := rowsAffected(e.t.ExecContext(ctx, `UPDATE orders SET group_id = $3 WHERE id = $1 AND group_id = $2`, orderID, from, to))
	if err == nil && n == 0 {
		return ErrStale
	}
	return err
}
