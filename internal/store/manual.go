package store

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// AddServer writes a server that no listing names: somebody added it by hand. It fills in ID, CreatedAt, SeenAt and
// State. fleet.Conflict when the account has one with its ProviderID.
func (s *Store) AddServer(ctx context.Context, v fleet.Server) (fleet.Server, error) {
	s.stamp(&v.ID, &v.CreatedAt)
	err := s.write(ctx, "add server "+v.Name, func(t *tx) (err error) {
		v, err = (&Edit{s: s, t: t}).AddServer(ctx, v)
		return err
	})
	return v, err
}

// AddServer is Store.AddServer as a part of an edit.
func (e *Edit) AddServer(ctx context.Context, v fleet.Server) (fleet.Server, error) {
	e.s.stamp(&v.ID, &v.CreatedAt)
	v.SeenAt, v.State = v.CreatedAt, fleet.Known
	v.Locked, v.Cancelled, v.VSwitchID, v.MissingAt = false, false, "", time.Time{} // only a provider reports these
	e.t.changed("servers", v.ID)
	err := e.t.insert(ctx, "servers", slices.Concat(serverIdentity(&v), serverListing(&v), columns{{"host_key", v.HostKey}}))
	return v, taken(err, "server at", v.ProviderID)
}

// SetAddress writes where a server is that somebody added by hand, and its host keys. fleet.Conflict when another is
// there, or while an operation works on it.
func (s *Store) SetAddress(ctx context.Context, v fleet.Server) error {
	err := s.write(ctx, "change the address of server "+v.Name, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `
			UPDATE servers SET provider_id = $2, ipv4 = $3, ipv6 = $4, host_key = $5 WHERE id = $1 AND provider = $6 AND id NOT IN (
				SELECT server_id FROM operations WHERE state NOT IN ('succeeded', 'failed', 'cancelled'))`,
			v.ID, v.ProviderID, v.IPv4, v.IPv6, v.HostKey, fleet.Manual))
		if err != nil || n > 0 {
			t.changed("servers", v.ID)
			return err
		}
		if _, err := s.server(ctx, t, v.ID); err != nil {
			return err
		}
		return fleet.Errorf(fleet.Conflict, "server %s has an operation that is not finished", v.Name).WithHint("wait for it, or cancel it")
	})
	return taken(err, "server at", v.ProviderID)
}
