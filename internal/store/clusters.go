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
		{"config_id", optional{&c.ConfigID}},
		{"schematic_id", optional{&c.SchematicID}},
		{"vswitch_id", optional{&c.VSwitchID}},
		{"private_network", &c.PrivateNetwork},
		{"private_mtu", &c.PrivateMTU},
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
		{"created_at", moment{&c.CreatedAt}},
		{"bootstrap_server_id", &c.BootstrapServerID},
		{"bootstrapped_at", moment{&c.BootstrappedAt}},
	}...)
}

func clusterUpdateColumns(c *fleet.Cluster) columns {
	return append(clusterSettings(c), aheadColumn(c))
}

func (s *Store) clusterColumns(c *fleet.Cluster) columns {
	return append(s.clusterInsertColumns(c), columns{
		aheadColumn(c),
		{"health", document{&c.Health}},
		s.secretColumn("clusters", "accepts", &c.ID, &c.AcceptedSecrets),
		{"former", &c.FormerCAs},
	}...)
}

// CreateCluster writes a new cluster; it fills in ID and CreatedAt where they are empty. A cluster that was
// bootstrapped elsewhere may say so. fleet.Conflict when the name is taken, fleet.NotFound when it refers to what
// does not exist.
func (s *Store) CreateCluster(ctx context.Context, c fleet.Cluster) (fleet.Cluster, error) {
	s.stamp(&c.ID, &c.CreatedAt)
	err := s.Edit(ctx, "create cluster "+c.Name, nil, func(e *Edit) (err error) {
		c, err = e.CreateCluster(ctx, c)
		return err
	})
	return c, err
}

// CreateCluster is Store.CreateCluster as a part of an edit.
func (e *Edit) CreateCluster(ctx context.Context, c fleet.Cluster) (fleet.Cluster, error) {
	e.s.stamp(&c.ID, &c.CreatedAt)
	err := e.t.insert(ctx, "clusters", e.s.clusterInsertColumns(&c))
	e.t.changed("clusters", c.ID)
	return c, clusterError(err, c)
}

// ChangeCluster writes what differs between two records of a cluster. The rest stays as somebody may have changed it since the first one was read.
func (s *Store) ChangeCluster(ctx context.Context, was, is fleet.Cluster) error {
	return s.Edit(ctx, "change cluster "+was.Name, nil, func(e *Edit) error {
		changed := clusterUpdateColumns(&is).changedFrom(clusterUpdateColumns(&was))
		if len(changed) == 0 {
			return nil
		}
		is.ID = was.ID
		return e.setCluster(ctx, is, changed)
	})
}

// UpdateCluster writes the settings of a cluster, but not its secrets or the state of its bootstrap.
func (e *Edit) UpdateCluster(ctx context.Context, c fleet.Cluster) error {
	return e.setCluster(ctx, c, clusterUpdateColumns(&c))
}

func (e *Edit) setCluster(ctx context.Context, c fleet.Cluster, cols columns) error {
	n, err := e.t.update(ctx, "clusters", c.ID, cols)
	e.t.changed("clusters", c.ID)
	return clusterError(one(n, err, "cluster", c.ID), c)
}

func clusterError(err error, c fleet.Cluster) error {
	if dangling(err) {
		return fleet.Errorf(fleet.NotFound, "cluster %s: no such config (%q), schematic (%q) or vSwitch (%q)", c.Name, c.ConfigID, c.SchematicID, c.VSwitchID)
	}
	return taken(err, "cluster", c.Name)
}

// Cluster reads one by id or name.
func (s *Store) Cluster(ctx context.Context, ref string) (fleet.Cluster, error) {
	return lookUp(ctx, s, "cluster", ref, s.clusterColumns, `clusters WHERE id = $1 OR name = $1`)
}

// Clusters lists all by name.
func (s *Store) Clusters(ctx context.Context) ([]fleet.Cluster, error) {
	all, err := selectAll(ctx, s.reader, s.clusterColumns, `clusters ORDER BY `+s.byName("name"))
	return all, s.explain("list clusters", err)
}

// RemoveCluster forgets a cluster, its secrets and its rules; nothing happens to machines. fleet.Conflict while it
// has servers or an active operation.
func (s *Store) RemoveCluster(ctx context.Context, id string) error {
	err := s.write(ctx, "remove cluster "+id, func(t *tx) error {
		names, err := list(ctx, t, scanName, `SELECT name FROM servers WHERE cluster_id = $1 ORDER BY `+s.byName("name"), id)
		if err != nil {
			return err
		}
		if len(names) > 0 {
			return fleet.Errorf(fleet.Conflict, "cluster %s still has servers: %s", called(ctx, t, "clusters", id), some(names)).WithHint("take them out of it first")
		}
		busy, err := list(ctx, t, scanName, `
			SELECT kind || ' (' || id || ')' FROM operations WHERE cluster_id = $1 AND state NOT IN ('succeeded', 'failed', 'cancelled')`, id)
		if err != nil {
			return err
		}
		if len(busy) > 0 {
			return fleet.Errorf(fleet.Conflict, "cluster %s is busy with %s", called(ctx, t, "clusters", id), some(busy)).WithHint("wait for it, or cancel it")
		}
		if _, err := t.ExecContext(ctx, `DELETE FROM rules WHERE cluster_id = $1`, id); err != nil {
			return err
		}
		for owner, scope := range map[string]fleet.Scope{id: fleet.ScopeCluster, fleet.RoleOwnerID(id, fleet.ControlPlane): fleet.ScopeRole, fleet.RoleOwnerID(id, fleet.Worker): fleet.ScopeRole} {
			if err := removeLayers(ctx, t, scope, owner); err != nil {
				return err
			}
		}
		n, err := affected(t.ExecContext(ctx, `DELETE FROM clusters WHERE id = $1`, id))
		t.changed("clusters", id)
		return one(n, err, "cluster", id)
	})
	if dangling(err) {
		return fleet.Errorf(fleet.Conflict, "cluster %s just got a server or a rule", called(ctx, s.reader, "clusters", id)).WithHint("try again")
	}

	return err
}

// ClaimBootstrap writes, once in a cluster's life, which server bootstraps its etcd, and returns the server that is
// written: only if that is serverID may it bootstrap.
func (s *Store) ClaimBootstrap(ctx context.Context, clusterID, serverID string) (chosen string, err error) {
	err = s.write(ctx, "choose who bootstraps cluster "+clusterID, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `
			UPDATE clusters SET bootstrap_server_id = $2 WHERE id = $1 AND bootstrap_server_id = '' AND bootstrapped_at = 0`, clusterID, serverID))
		if err != nil {
			return err
		}
		if n > 0 {
			t.changed("clusters", clusterID)
		}
		chosen, err = bootstrapper(ctx, t, clusterID)
		return err
	})
	return chosen, err
}

// ClaimBootstrapAgain chooses another server to bootstrap a cluster whose etcd was never seen to start, in place of
// one that is lost. It is the answer of a person, never of a program. It returns the server that is written afterwards.
func (s *Store) ClaimBootstrapAgain(ctx context.Context, clusterID, lost, serverID string) (chosen string, err error) {
	err = s.write(ctx, "choose another server to bootstrap cluster "+clusterID, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `
			UPDATE clusters SET bootstrap_server_id = $3 WHERE id = $1 AND bootstrap_server_id = $2 AND bootstrapped_at = 0`, clusterID, lost, serverID))
		if err != nil {
			return err
		}
		if n > 0 {
			t.changed("clusters", clusterID)
		}
		chosen, err = bootstrapper(ctx, t, clusterID)
		return err
	})
	return chosen, err
}

func bootstrapper(ctx context.Context, t *tx, clusterID string) (string, error) {
	all, err := list(ctx, t, scanName, `SELECT bootstrap_server_id FROM clusters WHERE id = $1`, clusterID)
	if err != nil {
		return "", err
	}
	if len(all) == 0 {
		return "", missing("cluster", clusterID)
	}
	return all[0], nil
}

// MarkBootstrapped notes that the bootstrap was seen to succeed; the first time stays.
func (s *Store) MarkBootstrapped(ctx context.Context, clusterID string, at time.Time) error {
	return s.write(ctx, "note the bootstrap of cluster "+clusterID, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `
			UPDATE clusters SET bootstrapped_at = CASE WHEN bootstrapped_at = 0 THEN $2 ELSE bootstrapped_at END WHERE id = $1`,
			clusterID, micros(at)))
		t.changed("clusters", clusterID)
		return one(n, err, "cluster", clusterID)
	})
}

// SetClusterHealth notes what was seen of a running cluster.
func (s *Store) SetClusterHealth(ctx context.Context, clusterID string, h fleet.ClusterHealth) error {
	return s.write(ctx, "note the health of cluster "+clusterID, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `UPDATE clusters SET health = $2 WHERE id = $1`, clusterID, encode(h)))
		t.told("clusters", clusterID)
		return one(n, err, "cluster", clusterID)
	})
}
