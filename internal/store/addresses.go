package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SetPublicAddresses writes the addresses that a provider reports for one server between two syncs.
func (s *Store) SetPublicAddresses(ctx context.Context, v fleet.Server) error {
	return s.write(ctx, "note the addresses of server "+v.Name, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE servers SET ipv4 = $2, ipv6 = $3, ipv6_net = $4 WHERE id = $1`, v.ID, v.IPv4, v.IPv6, v.IPv6Net))
		t.markChanged("servers", v.ID)
		return requireRow(n, err, "server", v.ID)
	})
}
