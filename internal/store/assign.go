package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func assignmentColumns(a *fleet.Assignment) columns {
	return columns{
		{"cluster_id", nullStringAdapter{&a.ClusterID}},
		{"role", &a.Role},
		{"config_id", nullStringAdapter{&a.ConfigID}},
		{"hostname", &a.Hostname},
		{"private_ip", &a.PrivateIP},
		{"install_disk", &a.InstallDisk},
		{"ephemeral_disk", &a.EphemeralDisk},
		{"schematic_id", nullStringAdapter{&a.SchematicID}},
		{"draft", &a.Draft},
		{"disk_policy", &a.DiskPolicy},
	}
}

// Assign writes a server's assignment; the zero assignment takes it out of its cluster. The error is fleet.Conflict if another
// server of the cluster has the node name or private address, and fleet.NotFound if the cluster, config or schematic does not
// exist. A server that leaves its cluster loses its own extensions.
func (s *Store) Assign(ctx context.Context, id string, a fleet.Assignment) (v fleet.Server, err error) {
	err = s.Edit(ctx, "assign server "+id, nil, func(e *Edit) error {
		v, err = e.Assign(ctx, id, a)
		return err
	})
	return v, err
}

// Assign is like Store.Assign, within the edit.
func (e *Edit) Assign(ctx context.Context, id string, a fleet.Assignment) (v fleet.Server, err error) {
	if err = lockAssignmentRefs(ctx, e.t, a); err != nil {
		return v, err
	}
	if v, err = e.s.readServer(ctx, e.t, id); err != nil {
		return v, err
	}
	if err = checkAssignmentUnique(ctx, e.t, v, a); err != nil {
		return v, err
	}
	e.t.watch(ctx, "servers", v.ID)
	n, err := e.t.update(ctx, "servers", v.ID, assignmentColumns(&a))
	if isUniqueViolation(err) { // two concurrent assignments got past the lock, and the index caught it
		return v, fleet.Errorf(fleet.Conflict, "assign server %s: another server just took its hostname or private address", v.Name).WithHint("try again")
	}
	if err := requireRow(n, err, "server", id); err != nil {
		return v, err
	}
	if a.ClusterID != v.Assignment.ClusterID {
		_, err = e.t.ExecContext(ctx, `DELETE FROM extension_uses WHERE owner_id = $1`, v.ID)
	}
	v.Assignment = a
	e.t.markChanged("servers", v.ID)
	e.t.assignmentsChanged = true
	return v, err
}

// lockAssignmentRefs checks that the referenced records exist. On Postgres it also serializes assignments to one cluster.
func lockAssignmentRefs(ctx context.Context, t *tx, a fleet.Assignment) error {
	for _, r := range []struct{ what, id, statement string }{
		{"cluster", a.ClusterID, `UPDATE clusters SET name = name WHERE id = $1`},
		{"config", a.ConfigID, `UPDATE configs SET name = name WHERE id = $1`},
		{"schematic", a.SchematicID, `UPDATE schematics SET name = name WHERE id = $1`},
	} {
		if r.id == "" {
			continue
		}
		n, err := rowsAffected(t.ExecContext(ctx, r.statement, r.id))
		if err := requireRow(n, err, r.what, r.id); err != nil {
			return err
		}
	}
	return nil
}

func checkAssignmentUnique(ctx context.Context, t *tx, v fleet.Server, a fleet.Assignment) error {
	if !a.Assigned() {
		return nil
	}
	v.Assignment = a
	// Each of the three subqueries has an index, so a cluster of thousands is not scanned for each of its servers.
	others, err := selectAll(ctx, t, serverColumns, `servers WHERE id <> $2 AND id IN (
			SELECT id FROM servers WHERE cluster_id = $1 AND hostname <> '' AND hostname = $3
			UNION SELECT id FROM servers WHERE cluster_id = $1 AND private_ip <> '' AND private_ip = $4
			UNION SELECT id FROM servers WHERE name = $3 AND COALESCE(cluster_id, '') = $1 AND hostname = '')
		ORDER BY id`, a.ClusterID, v.ID, v.Hostname(), a.PrivateIP)
	if err != nil || len(others) == 0 {
		return err
	}
	other := others[0]
	if other.Hostname() == v.Hostname() {
		return fleet.Errorf(fleet.Conflict, "server %s: the node name %q is already used by server %s (%s) in the same cluster",
			v.Name, v.Hostname(), other.Name, other.ID).WithHint("choose another hostname")
	}
	if other.Provider == fleet.HetznerCloud && !other.MissingAt.IsZero() { // a Cloud network reuses addresses
		return fleet.Errorf(fleet.Conflict, "server %s: the private address %s is still assigned to the deleted server %s",
			v.Name, a.PrivateIP, other.Name).WithHint("remove its node first: %s", fleet.Command("server destroy", other.Ref(), "--lost"))
	}
	return fleet.Errorf(fleet.Conflict, "server %s: the private address %s is already used by server %s (%s) in the same cluster",
		v.Name, a.PrivateIP, other.Name, other.ID).WithHint("choose another private address")
}
