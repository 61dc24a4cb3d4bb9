package store

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// grantRetention is how long a grant is kept after it has expired.
const grantRetention = 90 * 24 * time.Hour

const grantColumns = `id, cluster_id, what, at, until`

func scanGrant(r row) (g fleet.Grant, err error) {
	var id, cluster string
	err = r.Scan(&id, &cluster, jsonAdapter{&g}, timeAdapter{&g.At}, timeAdapter{&g.ExpiresAt})
	g.ID, g.ClusterID = id, cluster
	return g, err
}

// Grants lists the access files that were issued for a cluster, newest first.
func (s *Store) Grants(ctx context.Context, clusterID string) ([]fleet.Grant, error) {
	all, err := queryAll(ctx, s.reader, scanGrant, `SELECT `+grantColumns+` FROM grants WHERE cluster_id = $1 ORDER BY at DESC, id DESC`, clusterID)
	return all, s.wrapError("list grants", err)
}

// AddGrant records that an access file is issued.
func (s *Store) AddGrant(ctx context.Context, g fleet.Grant) error {
	err := s.write(ctx, "record issued credentials", func(t *tx) error {
		if _, err := t.ExecContext(ctx, `DELETE FROM grants WHERE until < $1`, toMicros(s.now().Add(-grantRetention))); err != nil {
			return err
		}
		_, err := t.ExecContext(ctx, `INSERT INTO grants (`+grantColumns+`) VALUES ($1, $2, $3, $4, $5)`,
			g.ID, g.ClusterID, mustJSON(g), toMicros(s.now()), toMicros(g.ExpiresAt))
		t.markChanged("clusters", g.ClusterID)
		return err
	})
	if isForeignKeyViolation(err) {
		return notFoundError("cluster", g.ClusterID)
	}
	return err
}

// DismissGrant sets IsDismissed of a cluster's grant, and returns it.
func (s *Store) DismissGrant(ctx context.Context, clusterID, id string) (g fleet.Grant, err error) {
	err = s.write(ctx, "dismiss issued credentials", func(t *tx) error {
		all, err := queryAll(ctx, t, scanGrant, `SELECT `+grantColumns+` FROM grants WHERE cluster_id = $1 AND id = $2`, clusterID, id)
		missing := fleet.Errorf(fleet.NotFound, "no talosconfig or kubeconfig has the ID %q", id).
			WithHint("list them: %s", fleet.Command("cluster access", "list", clusterID))
		if g, err = firstRow(all, err, missing); err != nil {
			return err
		}
		g.IsDismissed = true
		_, err = t.ExecContext(ctx, `UPDATE grants SET what = $2 WHERE id = $1`, id, mustJSON(g))
		t.markChanged("clusters", clusterID)
		return err
	})
	return g, err
}

// ExpireGrants expires the grants for the given APIs that were issued up to before, the time of a CA change. It returns how many
// it expired.
func (s *Store) ExpireGrants(ctx context.Context, clusterID string, apis []fleet.API, before time.Time) (expired int, err error) {
	err = s.write(ctx, "expire previously issued credentials", func(t *tx) error {
		expired = 0
		all, err := queryAll(ctx, t, scanGrant, `SELECT `+grantColumns+` FROM grants WHERE cluster_id = $1 AND at <= $2 AND until > $3`, clusterID, toMicros(before), toMicros(s.now()))
		if err != nil {
			return err
		}
		for _, g := range all {
			if !slices.Contains(apis, g.API) {
				continue
			}
			if _, err := t.ExecContext(ctx, `UPDATE grants SET until = $2 WHERE id = $1`, g.ID, toMicros(s.now())); err != nil {
				return err
			}
			expired++
		}
		t.markChanged("clusters", clusterID)
		return nil
	})
	return expired, err
}
