package store

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"net/url"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ResetCluster turns the record of a destroyed cluster into that of a new one with the same secrets, patches and settings.
// It exempts the last backup from retention. The error is fleet.Conflict if the cluster has servers, or if its bootstrap
// mark has changed since c was read.
func (s *Store) ResetCluster(ctx context.Context, c fleet.Cluster) error {
	return s.write(ctx, "reset the record of cluster "+c.Name, func(t *tx) error {
		t.watch(ctx, "clusters", c.ID)
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE clusters
			SET endpoint = $2, issuer = '', bootstrap_server_id = '', bootstrapped_at = 0, kubernetes_ahead = '',
				balancer = '', balancer_revision = balancer_revision + 1
			WHERE id = $1 AND bootstrapped_at = $3 AND NOT EXISTS (SELECT 1 FROM servers WHERE cluster_id = $1)`,
			c.ID, endpointAfterDestroy(c), toMicros(c.BootstrappedAt)))
		if err != nil || n == 0 {
			return cmp.Or[error](err, ErrStale)
		}
		// The firewall's rules name the addresses of the deleted servers. Its settings stay.
		if _, err := t.ExecContext(ctx, `UPDATE firewalls SET network = '', ingress = '' WHERE cluster_id = $1`, c.ID); err != nil {
			return err
		}
		if _, err := t.ExecContext(ctx, `DELETE FROM manager_addresses WHERE cluster_id = $1`, c.ID); err != nil {
			return err
		}
		// Otherwise its export would order control planes again.
		if _, err := t.ExecContext(ctx, `DELETE FROM cluster_specs WHERE cluster_id = $1`, c.ID); err != nil {
			return err
		}
		if err := resetAddons(ctx, t, c.ID); err != nil {
			return err
		}
		if err := s.markFinalBackup(ctx, t, c.ID); err != nil {
			return err
		}
		return s.clearHealth(ctx, t, c.ID)
	})
}

// endpointAfterDestroy keeps a DNS name only if it is unlikely to point at a deleted server.
func endpointAfterDestroy(c fleet.Cluster) string {
	balancer := c.Cloud.Balancer.Endpoint
	if u, err := url.Parse(c.Endpoint); err == nil && (balancer != "" || c.BootstrappedAt.IsZero()) {
		if _, err := netip.ParseAddr(u.Hostname()); err != nil {
			return c.Endpoint
		}
	}
	return cmp.Or(balancer, fleet.PendingEndpoint)
}

func (s *Store) markFinalBackup(ctx context.Context, t *tx, clusterID string) error {
	all, err := queryAll(ctx, t, scanBackup, `SELECT id, cluster_id, what, at FROM backups WHERE cluster_id = $1
		ORDER BY at DESC, id DESC`, clusterID)
	if err != nil || len(all) == 0 {
		return err
	}
	last := fleet.MoveFutureDatedLast(all, s.now())[0]
	last.Final = true
	_, err = t.ExecContext(ctx, `UPDATE backups SET what = $2 WHERE id = $1`, last.ID, mustJSON(last))
	return err
}

func (s *Store) clearHealth(ctx context.Context, t *tx, clusterID string) error {
	t.markChanged("clusters", clusterID)
	if _, err := t.ExecContext(ctx, `UPDATE clusters SET health = '', checked_at = 0, stale_at = 0 WHERE id = $1`, clusterID); err != nil {
		return err
	}
	_, err := t.ExecContext(ctx, `UPDATE troubles SET until = $2 WHERE cluster_id = $1 AND until = 0`, clusterID, toMicros(s.now()))
	return err
}

// ResetDestroyedClusters resets the clusters that an earlier release has destroyed. It also clears the result of a health
// check that ended after its cluster was reset.
func (s *Store) ResetDestroyedClusters(ctx context.Context) error {
	stale, err := selectAll(ctx, s.reader, s.clusterColumns, `clusters
		WHERE NOT EXISTS (SELECT 1 FROM servers WHERE cluster_id = clusters.id)
		AND EXISTS (SELECT 1 FROM operations WHERE server_id = '' AND cluster_id = clusters.id AND kind = 'cluster.destroy'
			AND state = 'succeeded' AND finished_at >= clusters.bootstrapped_at)
		AND (bootstrapped_at <> 0 OR health <> '' OR EXISTS (SELECT 1 FROM troubles WHERE cluster_id = clusters.id AND until = 0))`)
	errs := []error{s.wrapError("list destroyed clusters", err)}
	for _, c := range stale {
		if c.BootstrappedAt.IsZero() {
			errs = append(errs, s.write(ctx, "clear the health of cluster "+c.Name, func(t *tx) error { return s.clearHealth(ctx, t, c.ID) }))
		} else {
			errs = append(errs, s.ResetCluster(ctx, c))
		}
	}
	return errors.Join(errs...)
}
