package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func extensionUseColumns(u *fleet.ExtensionUse) columns {
	return append(extensionColumns(&u.Extension), column{"scope", &u.Scope}, column{"owner_id", &u.OwnerID})
}

// extensionUsesSQL joins the uses that are in effect with their extensions.
const extensionUsesSQL = `extensions JOIN (
	SELECT extension_id, owner_id, CASE WHEN server_id IS NULL THEN 'cluster' ELSE 'server' END AS scope FROM extension_uses
	WHERE server_id IS NULL OR cluster_id = (SELECT cluster_id FROM servers WHERE servers.id = server_id)
) uses ON uses.extension_id = extensions.id`

// ExtensionUses lists the extensions of all clusters and servers, sorted by name, and those of clusters first.
func (s *Store) ExtensionUses(ctx context.Context) ([]fleet.ExtensionUse, error) {
	all, err := selectAll(ctx, s.reader, extensionUseColumns, extensionUsesSQL+` ORDER BY `+s.sortKeySQL("name")+`, scope, owner_id`)
	return all, s.wrapError("list the uses of extensions", err)
}

// ExtensionsOf returns the extensions that a server should run, sorted by name. For many servers, call ExtensionUses once and then
// fleet.ExtensionsOf.
func (s *Store) ExtensionsOf(ctx context.Context, v fleet.Server) ([]fleet.Extension, error) {
	uses, err := selectAll(ctx, s.reader, extensionUseColumns, extensionUsesSQL+` WHERE owner_id IN ($1, $2)`, v.ID, v.Assignment.ClusterID)
	return fleet.ExtensionsOf(v, uses), s.wrapError("read the extensions of server "+v.Name, err)
}

// SetExtension makes a cluster or a server use the extension with this digest, in place of any other of the same name. The error is
// fleet.NotFound if the owner or the extension does not exist, and fleet.Refused for a server without a cluster.
func (s *Store) SetExtension(ctx context.Context, scope fleet.Scope, ownerID, digest string) error {
	return s.Edit(ctx, "set an extension of "+string(scope)+" "+ownerID, nil, func(e *Edit) error { return e.SetExtension(ctx, scope, ownerID, digest) })
}

// SetExtension is like Store.SetExtension, within the edit.
func (e *Edit) SetExtension(ctx context.Context, scope fleet.Scope, ownerID, digest string) error {
	clusterID, err := lockExtensionOwner(ctx, e.t, scope, ownerID)
	if err != nil {
		return err
	}
	// This write keeps a concurrent PruneExtensions from hiding the extension.
	ids, err := queryAll(ctx, e.t, scanText, `UPDATE extensions SET used_at = $2 WHERE digest = $1 RETURNING id`, digest, toMicros(e.s.now()))
	if err := requireRow(int64(len(ids)), err, "extension", digest); err != nil {
		return err
	}

	serverID := ""
	if scope == fleet.ScopeServer {
		serverID = ownerID
	}
	e.t.markChanged(string(scope)+"s", ownerID)
	return e.t.upsert(ctx, "extension_uses", "owner_id, name",
		columns{{"owner_id", ownerID}, {"name", expr(`(SELECT name FROM extensions WHERE id = $?)`, ids[0])}, {"server_id", nullIfEmpty(serverID)}},
		columns{{"extension_id", ids[0]}, {"cluster_id", clusterID}})
}

// lockExtensionOwner returns the cluster that an owner is or belongs to. On Postgres it also holds up a change of the server's assignment.
func lockExtensionOwner(ctx context.Context, t *tx, scope fleet.Scope, ownerID string) (clusterID string, err error) {
	statement, ok := map[fleet.Scope]string{
		fleet.ScopeCluster: `UPDATE clusters SET name = name WHERE id = $1 RETURNING id`,
		fleet.ScopeServer:  `UPDATE servers SET name = name WHERE id = $1 RETURNING COALESCE(cluster_id, '')`,
	}[scope]
	if !ok {
		return "", fleet.Errorf(fleet.Invalid, "only clusters and servers have extensions, not a %s", scope)
	}
	found, err := queryAll(ctx, t, scanText, statement, ownerID)
	if err := requireRow(int64(len(found)), err, string(scope), ownerID); err != nil {
		return "", err
	}
	if found[0] == "" {
		return "", fleet.Errorf(fleet.Refused, "server %s is not in a cluster", displayName(ctx, t, "servers", ownerID)).WithHint("assign it to one first")
	}
	return found[0], nil
}

// UnsetExtension ends a cluster's or a server's use of the extension with this name. It does nothing if there is none, so a step can repeat it.
func (s *Store) UnsetExtension(ctx context.Context, scope fleet.Scope, ownerID, name string) error {
	return s.Edit(ctx, "unset an extension of "+string(scope)+" "+ownerID, nil, func(e *Edit) error { return e.UnsetExtension(ctx, scope, ownerID, name) })
}

// UnsetExtension is like Store.UnsetExtension, within the edit.
func (e *Edit) UnsetExtension(ctx context.Context, scope fleet.Scope, ownerID, name string) error {
	n, err := rowsAffected(e.t.ExecContext(ctx, `DELETE FROM extension_uses WHERE owner_id = $1 AND name = $2`, ownerID, name))
	if n > 0 {
		e.t.markChanged(string(scope)+"s", ownerID)
	}
	return err
}
