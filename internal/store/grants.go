package store

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// grantsKept is for how long a grant stays after its end.
const grantsKept = 90 * 24 * time.Hour

const grantColumns = `id, cluster_id, what, at, until`

func scanGrant(r row) (g fleet.Grant, err error) {
	var id, cluster string
	err = r.Scan(&id, &cluster, document{&g}, moment{&g.At}, moment{&g.ExpiresAt})
	g.ID, g.ClusterID = id, cluster
	return g, err
}

// Grants lists the files that open a cluster and were handed out, the newest first.
func (s *Store) Grants(ctx context.Context, clusterID string) ([]fleet.Grant, error) {
	all, err := list(ctx, s.reader, scanGrant, `SELECT `+grantColumns+` FROM grants WHERE cluster_id = $1 ORDER BY at DESC, id DESC`, clusterID)
	return all, s.explain("list grants", err)
}

// AddGrant writes down that a file is handed out.
func (s *Store) AddGrant(ctx context.Context, g fleet.Grant) error {
	err := s.write(ctx, "note who has access", func(t *tx) error {
		if _, err := t.ExecContext(ctx, `DELETE FROM grants WHERE until < $1`, micros(s.now().Add(-grantsKept))); err != nil {
			return err
		}
		_, err := t.ExecContext(ctx, `INSERT INTO grants (`+grantColumns+`) VALUES ($1, $2, $3, $4, $5)`,
			g.ID, g.ClusterID, encode(g), micros(s.now()), micros(g.ExpiresAt))
		t.changed("clusters", g.ClusterID)
		return err
	})
	if dangling(err) {
		return missing("cluster", g.ClusterID)
	}
	return err
}

// EndGrants ends those that open some of a cluster's APIs and are older than an authority of these, and says how many that were.
func (s *Store) EndGrants(ctx context.Context, clusterID string, opens []fleet.API, before time.Time) (ended int, err error) {
	err = s.write(ctx, "end the access that was given before", func(t *tx) error {
		ended = 0
		all, err := list(ctx, t, scanGrant, `SELECT `+grantColumns+` FROM grants WHERE cluster_id = $1 AND at <= $2 AND until > $3`, clusterID, micros(before), micros(s.now()))
		if err != nil {
			return err
		}
		for _, g := range all {
			if !slices.Contains(opens, g.API) {
				continue
			}
			if _, err := t.ExecContext(ctx, `UPDATE grants SET until = $2 WHERE id = $1`, g.ID, micros(s.now())); err != nil {
				return err
			}
			ended++
		}
		t.changed("clusters", clusterID)
		return nil
	})
	return ended, err
}
