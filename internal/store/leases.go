package store

import (
	"context"
	"time"
)

// AcquireLease takes or renews the named lease for this replica, and reports whether it holds it now. A lease only
// saves duplicate work: it can expire while its holder still works.
func (s *Store) AcquireLease(ctx context.Context, name string, ttl time.Duration) (held bool, err error) {
	if s.pool == nil {
		return true, nil // SQLite has one replica
	}
	err = s.write(ctx, "acquire lease "+name, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `
			INSERT INTO leases (name, holder, expires_at) VALUES ($1, $2, $3)
			ON CONFLICT (name) DO UPDATE SET holder = excluded.holder, expires_at = excluded.expires_at
			WHERE leases.holder = excluded.holder OR leases.expires_at <= $4`,
			name, s.leaseHolder, toMicros(s.now().Add(ttl)), toMicros(s.now())))
		held = n > 0
		return err
	})
	return held && err == nil, err
}

// ReleaseNamedLeases gives up this replica's leases, so that another need not wait until they expire.
func (s *Store) ReleaseNamedLeases(ctx context.Context) error {
	if s.pool == nil {
		return nil
	}
	_, err := s.writer.ExecContext(ctx, `DELETE FROM leases WHERE holder = $1`, s.leaseHolder)
	return s.wrapError("release leases", err)
}
