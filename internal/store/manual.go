package store

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// AddServer inserts a manually added server, filling in ID, CreatedAt, SeenAt and State. The error is fleet.Conflict if the
// account has a server with this ProviderID.
func (s *Store) AddServer(ctx context.Context, v fleet.Server) (fleet.Server, error) {
	s.fillIDAndTime(&v.ID, &v.CreatedAt)
	err := s.write(ctx, "add server "+v.Name, func(t *tx) (err error) {
		v, err = (&Edit{s: s, t: t}).AddServer(ctx, v)
		return err
	})
	return v, err
}

// AddServer is like Store.AddServer, within the edit.
func (e *Edit) AddServer(ctx context.Context, v fleet.Server) (fleet.Server, error) {
	e.s.fillIDAndTime(&v.ID, &v.CreatedAt)
	v.SeenAt, v.State = v.CreatedAt, fleet.Known
	v.Locked, v.Cancelled, v.VSwitchID, v.MissingAt = false, false, "", time.Time{} // only a provider reports these
	e.t.markChanged("servers", v.ID)
	e.t.watch(ctx, "servers", v.ID)
	err := e.t.insert(ctx, "servers", slices.Concat(serverIdentityColumns(&v), serverListingColumns(&v), columns{{"host_key", v.HostKey}}))
	return v, wrapNameTaken(err, "server at", v.ProviderID)
}

// SetManualAddress writes the address and host keys of a manually added server. The error is fleet.Conflict if another server
// has the address, or while an operation is active on it.
func (s *Store) SetManualAddress(ctx context.Context, v fleet.Server) error {
	return s.Edit(ctx, "change the address of server "+v.Name, nil, func(e *Edit) error { return e.SetManualAddress(ctx, v) })
}

// SetManualAddress is like Store.SetManualAddress, within the edit.
func (e *Edit) SetManualAddress(ctx context.Context, v fleet.Server) error {
	e.t.watch(ctx, "servers", v.ID)
	n, err := rowsAffected(e.t.ExecContext(ctx, `
		UPDATE servers SET provider_id = $2, ipv4 = $3, ipv6 = $4, host_key = $5 WHERE id = $1 AND provider = $6 AND id NOT IN (
			SELECT server_id FROM operations WHERE state NOT IN ('succeeded', 'failed', 'cancelled'))`,
		v.ID, v.ProviderID, v.IPv4, v.IPv6, v.HostKey, fleet.Manual))
	if err != nil || n > 0 {
		e.t.markChanged("servers", v.ID)
		return wrapNameTaken(err, "server at", v.ProviderID)
	}
	if _, err := e.s.readServer(ctx, e.t, v.ID); err != nil {
		return err
	}
	return fleet.Errorf(fleet.Conflict, "server %s has an active operation", v.Name).WithHint("wait for it, or cancel it")
}
