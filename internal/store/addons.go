package store

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const addonColumns = `cluster_id, name, repository, chart, version, namespace, digest, user_values, account_id, token,
	second_token, state, error, location, objects, defaults, applied_at, revision`

func (s *Store) scanAddon(r row) (a fleet.Addon, err error) {
	var key string
	err = r.Scan(&key, &a.ClusterID, &a.Name, &a.Repository, &a.Chart, &a.Version, &a.Namespace, &a.Digest,
		s.scanSealedText(&a.Values, "addons", "user_values", &key), &a.AccountID,
		s.scanSealedText(&a.Token, "addons", "token", &key), &a.IsSecondToken,
		&a.State, &a.Error, &a.Location, jsonAdapter{&a.Objects}, jsonAdapter{&a.Defaults},
		timeAdapter{&a.AppliedAt}, &a.Revision)
	return a, err
}

// Addons lists a cluster's add-ons, sorted by name.
func (s *Store) Addons(ctx context.Context, clusterID string) ([]fleet.Addon, error) {
	all, err := s.AllAddons(ctx, clusterID)
	return slices.DeleteFunc(all, func(a fleet.Addon) bool { return !a.IsManaged() }), err
}

// AllAddons is like Addons, and includes removed and detached ones.
func (s *Store) AllAddons(ctx context.Context, clusterID string) ([]fleet.Addon, error) {
	all, err := queryAll(ctx, s.reader, s.scanAddon, `SELECT cluster_id || '/' || name, `+addonColumns+`
		FROM addons WHERE cluster_id = $1 ORDER BY name`, clusterID)
	return all, s.wrapError("list add-ons", err)
}

// ClustersWithDueAddons returns the IDs of the bootstrapped clusters that have a due add-on; see fleet.Addon.IsDue.
func (s *Store) ClustersWithDueAddons(ctx context.Context) ([]string, error) {
	ids, err := queryAll(ctx, s.reader, scanText, `SELECT id FROM clusters WHERE bootstrapped_at <> 0
		AND id IN (SELECT cluster_id FROM addons WHERE state IN ('pending', 'removing') AND error = '')`)
	return ids, s.wrapError("list pending add-ons", err)
}

// AddonArchive returns an add-on's chart. The error is ErrStale if another chart was saved since a was read.
func (s *Store) AddonArchive(ctx context.Context, a fleet.Addon) ([]byte, error) {
	key := a.ClusterID + "/" + a.Name
	found, err := queryAll(ctx, s.reader, func(r row) (archive []byte, err error) {
		err = r.Scan(s.scanSealed(&archive, "addons", "archive", &key))
		return archive, err
	}, `SELECT archive FROM addons WHERE cluster_id = $1 AND name = $2 AND digest = $3`, a.ClusterID, a.Name, a.Digest)
	return firstRow(found, s.wrapError("read the chart of "+a.Name, err), ErrStale)
}

// UpdateAddon is like Edit.SaveAddon with the stored chart. It advances a's revision.
func (s *Store) UpdateAddon(ctx context.Context, a *fleet.Addon) error {
	err := s.Edit(ctx, "update add-on "+a.Name, nil, func(e *Edit) error { return e.SaveAddon(ctx, *a, nil) })
	if err == nil {
		a.Revision++
	}
	return err
}

// SaveAddon inserts or replaces an add-on. A nil archive keeps the stored one. The error is ErrStale if the record has
// changed since a was read.
func (e *Edit) SaveAddon(ctx context.Context, a fleet.Addon, archive []byte) error {
	seal := func(column string, plain []byte) []byte {
		return e.s.seal(plain, "addons", column, a.ClusterID+"/"+a.Name)
	}
	e.t.markChangedForReaders("clusters", a.ClusterID)
	n, err := rowsAffected(e.t.ExecContext(ctx, `INSERT INTO addons (`+addonColumns+`)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17, $18)
		ON CONFLICT (cluster_id, name) DO UPDATE SET repository = $3, chart = $4, version = $5, namespace = $6,
			digest = $7, user_values = $8, account_id = $9, token = $10, second_token = $11, state = $12, error = $13,
			location = $14, objects = $15, defaults = $16, applied_at = $17, revision = $18
		WHERE addons.revision + 1 = $18`,
		a.ClusterID, a.Name, a.Repository, a.Chart, a.Version, a.Namespace, a.Digest,
		seal("user_values", []byte(a.Values)), a.AccountID, seal("token", []byte(a.Token)), a.IsSecondToken,
		string(a.State), sanitize(a.Error), a.Location, mustJSON(a.Objects), mustJSON(a.Defaults),
		toMicros(a.AppliedAt), a.Revision+1))
	switch {
	case isForeignKeyViolation(err):
		return notFoundError("cluster", a.ClusterID)
	case err != nil || n == 0:
		return cmp.Or[error](err, ErrStale)
	case archive == nil:
		return nil
	}
	_, err = e.t.ExecContext(ctx, `UPDATE addons SET archive = $3 WHERE cluster_id = $1 AND name = $2`,
		a.ClusterID, a.Name, seal("archive", archive))
	return err
}

// resetAddons makes a destroyed cluster's next bootstrap install its add-ons again.
func resetAddons(ctx context.Context, t *tx, clusterID string) error {
	_, err := t.ExecContext(ctx, `DELETE FROM addons
		WHERE cluster_id = $1 AND state IN ('removing', 'removed', 'detached')`, clusterID)
	if err != nil {
		return err
	}
	_, err = t.ExecContext(ctx, `UPDATE addons SET state = 'pending', error = '', location = '', objects = '[]',
		applied_at = 0, revision = revision + 1 WHERE cluster_id = $1`, clusterID)
	return err
}

// stopAddons keeps the changes in an old copy of the database from being applied to running clusters.
func (e *Edit) stopAddons(ctx context.Context, cause string) error {
	_, err := e.t.ExecContext(ctx, `UPDATE addons
		SET state = CASE state WHEN 'pending' THEN 'failed' ELSE state END, error = $1, revision = revision + 1
		WHERE state IN ('pending', 'removing') AND cluster_id IN (SELECT id FROM clusters WHERE bootstrapped_at <> 0)`,
		"the change was stopped because "+cause)
	return err
}
