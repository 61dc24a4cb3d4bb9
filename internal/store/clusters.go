package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// clusterSettings lists the columns that are written both when a cluster is created and when it is changed.
// A new setting needs a migration and a line here.
func clusterSettings(c *fleet.Cluster) columns {
	return columns{
		{"name", &c.Name},
		{"endpoint", &c.Endpoint},
		{"talos_version", &c.TalosVersion},
		{"kubernetes_version", &c.KubernetesVersion},
		{"config_id", nullStringAdapter{&c.ConfigID}},
		{"schematic_id", nullStringAdapter{&c.SchematicID}},
		{"vswitch_id", nullStringAdapter{&c.VSwitchID}},
		{"private_network", &c.PrivateNetwork},
		{"private_mtu", &c.PrivateMTU},
		{"load_balancer", &c.LoadBalancer},
		{"cloud_network", &c.CloudNetwork},
		{"cloud", jsonAdapter{&c.Cloud}},
		{"disk_policy", &c.DiskPolicy},
		{"issuer", &c.Issuer},
		{"wanted_talos", &c.WantedTalos},
		{"wanted_kubernetes", &c.WantedKubernetes},
		{"config_form", &c.ConfigForm},
	}
}

func (s *Store) clusterInsertColumns(c *fleet.Cluster) columns {
	return append(clusterSettings(c), columns{
		{"id", &c.ID},
		s.secretColumn("clusters", "secrets", &c.ID, &c.Secrets),
		{"created_at", timeAdapter{&c.CreatedAt}},
		{"bootstrap_server_id", &c.BootstrapServerID},
		{"bootstrapped_at", timeAdapter{&c.BootstrappedAt}},
	}...)
}

func clusterUpdateColumns(c *fleet.Cluster) columns {
	return append(clusterSettings(c), kubernetesUpgradeColumn(c))
}

func (s *Store) clusterColumns(c *fleet.Cluster) columns {
	return append(s.clusterInsertColumns(c), columns{
		kubernetesUpgradeColumn(c),
		{"health", jsonAdapter{&c.Health}},
		{"balancer", jsonAdapter{&c.Balancer}},
		{"balancer_revision", &c.Balancer.Revision},
		s.secretColumn("clusters", "accepts", &c.ID, &c.AcceptedSecrets),
		{"former", &c.FormerCAs},
	}...)
}

// CreateCluster inserts a cluster, filling in ID and CreatedAt if they are empty. A cluster that was bootstrapped elsewhere may
// have its bootstrap fields set. The error is fleet.Conflict if the name is taken, and fleet.NotFound if it refers to a missing
// record.
func (s *Store) CreateCluster(ctx context.Context, c fleet.Cluster) (fleet.Cluster, error) {
	s.fillIDAndTime(&c.ID, &c.CreatedAt)
	err := s.Edit(ctx, "create cluster "+c.Name, nil, func(e *Edit) (err error) {
		c, err = e.CreateCluster(ctx, c)
		return err
	})
	return c, err
}

// CreateCluster is like Store.CreateCluster, within the edit.
func (e *Edit) CreateCluster(ctx context.Context, c fleet.Cluster) (fleet.Cluster, error) {
	e.s.fillIDAndTime(&c.ID, &c.CreatedAt)
	err := e.t.insert(ctx, "clusters", e.s.clusterInsertColumns(&c))
	e.t.markChanged("clusters", c.ID)
	return c, clusterError(err, c)
}

// PatchCluster writes only the fields that differ between old and updated, so that concurrent changes to other fields survive.
func (s *Store) PatchCluster(ctx context.Context, old, updated fleet.Cluster) error {
	return s.Edit(ctx, "change cluster "+old.Name, nil, func(e *Edit) error {
		changed := clusterUpdateColumns(&updated).changedFrom(clusterUpdateColumns(&old))
		if len(changed) == 0 {
			return nil
		}
		updated.ID = old.ID
		return e.execClusterUpdate(ctx, updated, changed)
	})
}

// UpdateCluster writes the settings of a cluster, but not its secrets or the state of its bootstrap.
func (e *Edit) UpdateCluster(ctx context.Context, c fleet.Cluster) error {
	return e.execClusterUpdate(ctx, c, clusterUpdateColumns(&c))
}

func (e *Edit) execClusterUpdate(ctx context.Context, c fleet.Cluster, cols columns) error {
	n, err := e.t.update(ctx, "clusters", c.ID, cols)
	e.t.markChanged("clusters", c.ID)
	return clusterError(requireRow(n, err, "cluster", c.ID), c)
}

func clusterError(err error, c fleet.Cluster) error {
	if isForeignKeyViolation(err) {
		return fleet.Errorf(fleet.NotFound, "cluster %s: no such config (%q), schematic (%q) or vSwitch (%q)", c.Name, c.ConfigID, c.SchematicID, c.VSwitchID)
	}
	return wrapNameTaken(err, "cluster", c.Name)
}

// Cluster returns the cluster with this ID or name.
func (s *Store) Cluster(ctx context.Context, ref string) (fleet.Cluster, error) {
	return getByRef(ctx, s, "cluster", ref, s.clusterColumns, `clusters WHERE id = $1 OR name = $1`)
}

// Clusters lists all clusters, sorted by name.
func (s *Store) Clusters(ctx context.Context) ([]fleet.Cluster, error) {
	all, err := selectAll(ctx, s.reader, s.clusterColumns, `clusters ORDER BY `+s.sortKeySQL("name"))
	return all, s.wrapError("list clusters", err)
}

// RemoveCluster deletes a cluster with its secrets and rules; nothing happens to machines. The error is fleet.Conflict while it
// has servers or an active operation.
func (s *Store) RemoveCluster(ctx context.Context, id string) error {
	return s.Edit(ctx, "remove cluster "+id, nil, func(e *Edit) error { return e.RemoveCluster(ctx, id) })
}

// RemoveCluster is like Store.RemoveCluster, within the edit.
func (e *Edit) RemoveCluster(ctx context.Context, id string) error {
	return e.removeCluster(ctx, id, "")
}

// RemoveDestroyedCluster is RemoveCluster for the operation that has destroyed the cluster. That operation has listed the
// servers that stay, so their orders do not prevent the removal.
func (e *Edit) RemoveDestroyedCluster(ctx context.Context, id, operationID string) error {
	return e.removeCluster(ctx, id, operationID)
}

func (e *Edit) removeCluster(ctx context.Context, id, destroyedBy string) error {
	name := displayName(ctx, e.t, "clusters", id)
	names, err := queryAll(ctx, e.t, scanText, `SELECT name FROM servers WHERE cluster_id = $1 ORDER BY `+e.s.sortKeySQL("name"), id)
	if err != nil {
		return err
	}
	if len(names) > 0 {
		return fleet.Errorf(fleet.Conflict, "cluster %s still has servers: %s", name, joinFewNames(names)).WithHint("detach them first")
	}
	busy, err := queryAll(ctx, e.t, scanText, `
			SELECT kind || ' (' || id || ')' FROM operations
			WHERE cluster_id = $1 AND id <> $2 AND state NOT IN ('succeeded', 'failed', 'cancelled')`, id, destroyedBy)
	if err != nil {
		return err
	}
	if len(busy) > 0 {
		return fleet.Errorf(fleet.Conflict, "cluster %s is busy with %s", name, joinFewNames(busy)).WithHint("wait for it, or cancel it")
	}
	if destroyedBy == "" {
		if err := e.checkNoOpenOrders(ctx, "cluster", id); err != nil {
			return err
		}
	}
	if _, err := e.t.storeRuleNames(ctx); err != nil {
		return err
	}
	if _, err := e.t.ExecContext(ctx, `DELETE FROM rules WHERE cluster_id = $1`, id); err != nil {
		return err
	}
	for owner, scope := range map[string]fleet.Scope{id: fleet.ScopeCluster, fleet.RoleOwnerID(id, fleet.ControlPlane): fleet.ScopeRole, fleet.RoleOwnerID(id, fleet.Worker): fleet.ScopeRole} {
		if err := removeLayer(ctx, e.t, scope, owner); err != nil {
			return err
		}
	}
	e.t.watch(ctx, "clusters", id)
	n, err := rowsAffected(e.t.ExecContext(ctx, `DELETE FROM clusters WHERE id = $1`, id))
	if isForeignKeyViolation(err) {
		return fleet.Errorf(fleet.Conflict, "a server or rule was just added to cluster %s", name).WithHint("try again")
	}
	e.t.markChanged("clusters", id)
	return requireRow(n, err, "cluster", id)
}

// ClaimBootstrap records which server bootstraps a cluster's etcd; only the first claim wins. It returns the winner, and
// serverID may bootstrap only if it is the winner.
func (s *Store) ClaimBootstrap(ctx context.Context, clusterID, serverID string) (chosen string, err error) {
	return s.ReassignBootstrap(ctx, clusterID, "", serverID)
}

// ReassignBootstrap replaces a lost bootstrap server of a cluster whose etcd was never seen to start. Only a user's answer may
// name a lost server. It returns the bootstrap server that is recorded afterwards.
func (s *Store) ReassignBootstrap(ctx context.Context, clusterID, lostID, serverID string) (chosen string, err error) {
	err = s.write(ctx, "choose a server to bootstrap cluster "+clusterID, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `
			UPDATE clusters SET bootstrap_server_id = $3 WHERE id = $1 AND bootstrap_server_id = $2 AND bootstrapped_at = 0`, clusterID, lostID, serverID))
		if err != nil {
			return err
		}
		if n > 0 {
			t.markChanged("clusters", clusterID)
		}
		chosen, err = bootstrapServerID(ctx, t, clusterID)
		return err
	})
	return chosen, err
}

func bootstrapServerID(ctx context.Context, t *tx, clusterID string) (string, error) {
	all, err := queryAll(ctx, t, scanText, `SELECT bootstrap_server_id FROM clusters WHERE id = $1`, clusterID)
	return firstRow(all, err, notFoundError("cluster", clusterID))
}

// MarkBootstrapped records that the bootstrap succeeded. Later calls keep the first time.
func (s *Store) MarkBootstrapped(ctx context.Context, clusterID string, at time.Time) error {
	return s.write(ctx, "record the bootstrap of cluster "+clusterID, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `
			UPDATE clusters SET bootstrapped_at = CASE WHEN bootstrapped_at = 0 THEN $2 ELSE bootstrapped_at END WHERE id = $1`,
			clusterID, toMicros(at)))
		t.markChanged("clusters", clusterID)
		return requireRow(n, err, "cluster", clusterID)
	})
}

func (s *Store) SetClusterHealth(ctx context.Context, clusterID string, h fleet.ClusterHealth) error {
	return s.write(ctx, "record the health of cluster "+clusterID, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE clusters SET health = $2 WHERE id = $1`, clusterID, mustJSON(h)))
		t.markChangedForReaders("clusters", clusterID)
		return requireRow(n, err, "cluster", clusterID)
	})
}

// SetBalancerStatus stores the status of a cluster's load balancer and raises its revision. The error is fleet.Conflict if it
// has changed since it was read.
func (s *Store) SetBalancerStatus(ctx context.Context, clusterID string, status *fleet.BalancerStatus) error {
	err := s.write(ctx, "record the load balancer of cluster "+clusterID, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE clusters SET balancer = $2, balancer_revision = balancer_revision + 1
			WHERE id = $1 AND balancer_revision = $3`, clusterID, mustJSON(status), status.Revision))
		if err == nil && n == 0 {
			return fleet.Errorf(fleet.Conflict, "the load balancer of cluster %s is being updated concurrently", clusterID)
		}
		t.markChangedForReaders("clusters", clusterID)
		return err
	})
	if err == nil {
		status.Revision++
	}
	return err
}
