package store

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// RunsAs notes, together with its assignment, that a server runs as a node which somebody else made: by which UUID, with which versions, and
// in which form its machine config is written.
func (e *Edit) RunsAs(ctx context.Context, v fleet.Server) error {
	n, err := e.t.update(ctx, "servers", v.ID, columns{
		{"ran_as", strings.ToLower(v.LastNodeUUID)},
		{"talos_version", v.TalosVersion},
		{"kubernetes_version", v.KubernetesVersion},
		{"config_form", v.ConfigForm},
		{"volumes", nil},
		{"observed", ""},
	})
	e.t.changed("servers", v.ID)
	return one(n, err, "server", v.ID)
}

// SetForm notes in which form the machine config of a server's node is written.
func (s *Store) SetForm(ctx context.Context, id, form string) error {
	return s.write(ctx, "note the form of the machine config of server "+id, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `UPDATE servers SET config_form = $2 WHERE id = $1`, id, form))
		t.changed("servers", id)
		return one(n, err, "server", id)
	})
}
