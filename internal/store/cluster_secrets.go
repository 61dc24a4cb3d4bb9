package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ReplaceSecrets replaces the secrets of a cluster that has not started yet. The error is fleet.Conflict once its bootstrap
// server is chosen.
func (e *Edit) ReplaceSecrets(ctx context.Context, clusterID string, secrets []byte) error {
	e.t.watch(ctx, "clusters", clusterID)
	n, err := rowsAffected(e.t.ExecContext(ctx, `
		UPDATE clusters SET secrets = $2 WHERE id = $1 AND bootstrap_server_id = '' AND bootstrapped_at = 0`,
		clusterID, e.s.seal(secrets, "clusters", "secrets", clusterID)))
	e.t.markChanged("clusters", clusterID)
	if err == nil && n == 0 {
		return fleet.Errorf(fleet.Conflict, "cluster %s was just bootstrapped or deleted", clusterID).WithHint("check its current state")
	}
	return err
}

// SetClusterCAs writes the secrets and CAs of c. The error is fleet.Conflict if they have changed since old was read.
func (s *Store) SetClusterCAs(ctx context.Context, old, c fleet.Cluster) error {
	return s.write(ctx, "save the CAs of cluster "+c.Name, func(t *tx) error {
		var accepts []byte
		if len(c.AcceptedSecrets) > 0 {
			accepts = s.seal(c.AcceptedSecrets, "clusters", "accepts", c.ID)
		}
		n, err := rowsAffected(t.ExecContext(ctx, `
			UPDATE clusters SET secrets = $2, accepts = $3, former = $4 WHERE id = $1 AND former = $5 AND (accepts IS NOT NULL) = $6`,
			c.ID, s.seal(c.Secrets, "clusters", "secrets", c.ID), accepts, c.FormerCAs, old.FormerCAs, len(old.AcceptedSecrets) > 0))
		t.markChanged("clusters", c.ID)
		if err == nil && n == 0 {
			return fleet.Errorf(fleet.Conflict, "the CAs of cluster %s were modified concurrently", c.Name).WithHint("check its current state")
		}
		return err
	})
}
