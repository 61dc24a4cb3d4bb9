package store

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SetAdoptedNode records, in the edit that assigns it, that a server runs a node which we did not install: its UUID, its
// versions and the form of its machine config.
func (e *Edit) SetAdoptedNode(ctx context.Context, v fleet.Server) error {
	n, err := e.t.update(ctx, "servers", v.ID, columns{
		{"ran_as", strings.ToLower(v.LastNodeUUID)},
		{"talos_version", v.TalosVersion},
		{"kubernetes_version", v.KubernetesVersion},
		{"config_form", v.ConfigForm},
		{"runs", fleet.TakenOver},
		{"runs_without_image", ""},
		{"volumes", nil},
		{"observed", ""},
	})
	e.t.markChanged("servers", v.ID)
	return requireRow(n, err, "server", v.ID)
}

// SetTakenOver forgets which machine config a server's node ran, because it has been out of the manager's hands.
func (s *Store) SetTakenOver(ctx context.Context, id string) error {
	return s.write(ctx, "record the adoption of server "+id, func(t *tx) error {
		n, err := t.update(ctx, "servers", id, columns{{"runs", fleet.TakenOver}, {"runs_without_image", ""}})
		t.markChangedForReaders("servers", id)
		return requireRow(n, err, "server", id)
	})
}

// SetConfigForm records the form of a node's machine config; see fleet.Server.ConfigForm.
func (s *Store) SetConfigForm(ctx context.Context, id, form string) error {
	return s.write(ctx, "record the config version of server "+id, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE servers SET config_form = $2 WHERE id = $1`, id, form))
		t.markChanged("servers", id)
		return requireRow(n, err, "server", id)
	})
}
