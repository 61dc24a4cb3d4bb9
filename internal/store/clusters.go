package store

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const clusterColumns = `id, name, endpoint, talos_version, kubernetes_version, config_id, schematic_id, vswitch_id, secrets,
	created_at, bootstrap_server_id, bootstrapped_at, private_network, private_mtu, disk_policy, issuer, health,
	wanted_talos, wanted_kubernetes, config_form, kubernetes_ahead, accepts, former`

func (s *Store) scanCluster(r row) (c fleet.Cluster, err error) {
	err = r.Scan(&c.ID, &c.Name, &c.Endpoint, &c.TalosVersion, &c.KubernetesVersion, optional{&c.ConfigID}, optional{&c.SchematicID},
		optional{&c.VSwitchID}, s.sealed(&c.Secrets, "clusters", "secrets", &c.ID), moment{&c.CreatedAt}, &c.BootstrapServerID, moment{&c.BootstrappedAt},
		&c.PrivateNetwork, &c.PrivateMTU, &c.DiskPolicy, &c.Issuer, document{&c.Health},
		&c.WantedTalos, &c.WantedKubernetes, &c.ConfigForm, document{&c.KubernetesAhead}, s.sealed(&c.Accepts, "clusters", "accepts", &c.ID), &c.Former)
	c.KubernetesAhead = c.WantedAhead() // earlier releases left parts ahead when an upgrade was given up
	return c, err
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
	_, err := e.t.ExecContext(ctx, `
		INSERT INTO clusters (id, name, endpoint, talos_version, kubernetes_version, config_id, schematic_id, vswitch_id, secrets,
			created_at, bootstrap_server_id, bootstrapped_at, private_network, private_mtu, disk_policy, issuer, wanted_talos, wanted_kubernetes, config_form)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17, $18, $19)`,
		c.ID, c.Name, c.Endpoint, c.TalosVersion, c.KubernetesVersion, ref(c.ConfigID), ref(c.SchematicID), ref(c.VSwitchID),
		e.s.seal(c.Secrets, "clusters", "secrets", c.ID), micros(c.CreatedAt), c.BootstrapServerID, micros(c.BootstrappedAt), c.PrivateNetwork, c.PrivateMTU, c.DiskPolicy, c.Issuer,
		c.WantedTalos, c.WantedKubernetes, c.ConfigForm)
	e.t.changed("clusters", c.ID)
	return c, clusterError(err, c)
}

// ChangeCluster writes what differs between two records of a cluster. The rest stays as somebody may have changed it since the first one was read.
func (s *Store) ChangeCluster(ctx context.Context, was, is fleet.Cluster) error {
	return s.Edit(ctx, "change cluster "+was.Name, nil, func(e *Edit) error {
		before, after := clusterFields(was), clusterFields(is)
		var set []string
		args := []any{was.ID}
		for i, column := range clusterChanges {
			if before[i] != after[i] {
				args = append(args, after[i])
				set = append(set, fmt.Sprintf("%s = $%d", column, len(args)))
			}
		}
		if len(set) == 0 {
			return nil
		}
		return e.setCluster(ctx, is, set, args)
	})
}

// clusterChanges are the columns that a change of a cluster may write: all but the secrets and who bootstraps.
var clusterChanges = []string{
	"name", "endpoint", "talos_version", "kubernetes_version", "config_id", "schematic_id", "vswitch_id", "private_network", "private_mtu", "disk_policy", "issuer",
	"wanted_talos", "wanted_kubernetes", "config_form", "kubernetes_ahead",
}

func clusterFields(c fleet.Cluster) []any {
	return []any{
		c.Name, c.Endpoint, c.TalosVersion, c.KubernetesVersion, ref(c.ConfigID), ref(c.SchematicID), ref(c.VSwitchID), c.PrivateNetwork, c.PrivateMTU, c.DiskPolicy, c.Issuer,
		c.WantedTalos, c.WantedKubernetes, c.ConfigForm, encodeAhead(c.KubernetesAhead),
	}
}

// UpdateCluster writes all of clusterChanges.
func (e *Edit) UpdateCluster(ctx context.Context, c fleet.Cluster) error {
	var set []string
	for i, column := range clusterChanges {
		set = append(set, fmt.Sprintf("%s = $%d", column, i+2))
	}
	return e.setCluster(ctx, c, set, append([]any{c.ID}, clusterFields(c)...))
}

func (e *Edit) setCluster(ctx context.Context, c fleet.Cluster, set []string, args []any) error {
	n, err := affected(e.t.ExecContext(ctx, `UPDATE clusters SET `+strings.Join(set, ", ")+` WHERE id = $1`, args...))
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
	return lookUp(ctx, s, "cluster", ref, s.scanCluster, `SELECT `+clusterColumns+` FROM clusters WHERE id = $1 OR name = $1`)
}

// Clusters lists all by name.
func (s *Store) Clusters(ctx context.Context) ([]fleet.Cluster, error) {
	all, err := list(ctx, s.reader, s.scanCluster, `SELECT `+clusterColumns+` FROM clusters ORDER BY `+s.byName("name"))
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
		for owner, scope := range map[string]fleet.Scope{id: fleet.ScopeCluster, fleet.RoleOwner(id, fleet.ControlPlane): fleet.ScopeRole, fleet.RoleOwner(id, fleet.Worker): fleet.ScopeRole} {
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
