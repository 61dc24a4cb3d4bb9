package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SetPublicAddresses writes the addresses that a provider reports for one server between two syncs.
func (s *Store) SetPublicAddresses(ctx context.Context, v fleet.Server) error {
	return s.write(ctx, "record the addresses of server "+v.Name, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE servers SET ipv4 = $2, ipv6 = $3, ipv6_net = $4 WHERE id = $1`, v.ID, v.IPv4, v.IPv6, v.IPv6Net))
		t.markChanged("servers", v.ID)
		return requireRow(n, err, "server", v.ID)
	})
}

// OtherOwnersOfAddress returns the listed Cloud servers, other than v itself in any account, that have the IPv4 address of v.
func (s *Store) OtherOwnersOfAddress(ctx context.Context, v fleet.Server) ([]fleet.Server, error) {
	all, err := otherOwnersOfAddress(ctx, s.reader, v)
	return all, s.wrapError("look up the owner of "+v.IPv4, err)
}

func otherOwnersOfAddress(ctx context.Context, q queryer, v fleet.Server) ([]fleet.Server, error) {
	return selectAll(ctx, q, serverColumns, `servers WHERE ipv4 = $1 AND ipv4 <> '' AND provider = $2 AND provider_id <> $3 AND missing_at = 0`,
		v.IPv4, fleet.HetznerCloud, v.ProviderID)
}

// markFormerOwnersMissing handles a new Cloud server that got the address of a deleted one before a sync noticed the deletion.
// If the old server has only given up its address, the next sync removes the mark.
func (e *Edit) markFormerOwnersMissing(ctx context.Context, v fleet.Server, now time.Time) error {
	former, err := otherOwnersOfAddress(ctx, e.t, v)
	if err != nil {
		return err
	}
	return markMissing(ctx, e.t, former, now)
}

func markMissing(ctx context.Context, t *tx, servers []fleet.Server, now time.Time) error {
	for _, v := range servers {
		if _, err := t.ExecContext(ctx, `UPDATE servers SET missing_at = $2 WHERE id = $1`, v.ID, toMicros(now)); err != nil {
			return err
		}
		t.markChanged("servers", v.ID)
	}
	return nil
}
