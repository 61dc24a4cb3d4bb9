package store

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func scanPolicy(r row) (p fleet.Policy, err error) {
	var cluster string
	var revision int64
	var progress fleet.PolicyProgress
	err = r.Scan(&cluster, jsonAdapter{&p}, jsonAdapter{&progress}, &revision)
	p.ClusterID, p.Revision, p.Progress = cluster, revision, progress
	return p, err
}

// Policy returns a cluster's upgrade policy. Its Channel is empty if none was set.
func (s *Store) Policy(ctx context.Context, clusterID string) (fleet.Policy, error) {
	all, err := queryAll(ctx, s.reader, scanPolicy, `SELECT cluster_id, policy, course, revision FROM policies WHERE cluster_id = $1`, clusterID)
	if err != nil || len(all) == 0 {
		return fleet.Policy{ClusterID: clusterID}, s.wrapError("read the policy of cluster "+clusterID, err)
	}
	return all[0], nil
}

// SavePolicy writes a policy with its progress, if its revision is still current, and reports whether it did. Of several
// concurrent writers, one wins.
func (s *Store) SavePolicy(ctx context.Context, p fleet.Policy) (saved bool, err error) {
	err = s.Edit(ctx, "write the policy of cluster "+p.ClusterID, nil, func(e *Edit) error { return e.SavePolicy(ctx, p) })
	if errors.Is(err, ErrStale) {
		return false, nil
	}
	return err == nil, err
}

// SavePolicy is like Store.SavePolicy, within the edit. The error is ErrStale if the revision is not current.
func (e *Edit) SavePolicy(ctx context.Context, p fleet.Policy) error {
	e.t.watch(ctx, "policies", p.ClusterID)
	n, err := rowsAffected(e.t.ExecContext(ctx, `INSERT INTO policies (cluster_id, policy, course, revision) VALUES ($1, $2, $3, $4)
		ON CONFLICT (cluster_id) DO UPDATE SET policy = excluded.policy, course = excluded.course, revision = excluded.revision WHERE policies.revision = $5`,
		p.ClusterID, mustJSON(p), mustJSON(p.Progress), p.Revision+1, p.Revision))
	switch {
	case isForeignKeyViolation(err):
		return notFoundError("cluster", p.ClusterID)
	case err == nil && n == 0:
		return ErrStale
	}
	e.t.markChanged("policies", p.ClusterID)
	return err
}
