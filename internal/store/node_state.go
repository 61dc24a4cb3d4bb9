package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SetConfigDrift records in how many fields a node's machine config differs from the settings. If there are none, it also stores
// the hashes of the config that the node runs.
// If the node differs from the config that it last ran, it stores fleet.ChangedOnNode instead.
func (s *Store) SetConfigDrift(ctx context.Context, id string, fields int, hash, hashWithoutImage string) error {
	return s.write(ctx, "record what the node on server "+id+" runs", func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `
			UPDATE servers SET differs = $2, differs_since = CASE WHEN $2 = 0 THEN 0 WHEN differs > 0 THEN differs_since ELSE $3 END,
				runs = CASE WHEN $2 = 0 THEN $4 WHEN runs = $4 OR runs_without_image = $5 THEN $6 ELSE runs END,
				runs_without_image = CASE WHEN $2 = 0 THEN $5 WHEN runs = $4 OR runs_without_image = $5 THEN '' ELSE runs_without_image END
			WHERE id = $1 AND (differs <> $2 OR ($2 = 0 AND (runs <> $4 OR runs_without_image <> $5)) OR ($2 > 0 AND (runs = $4 OR runs_without_image = $5)))`,
			id, fields, toMicros(s.now()), hash, hashWithoutImage, fleet.ChangedOnNode))
		if n > 0 {
			t.markChangedForReaders("servers", id)
		}
		return err
	})
}

// SetPendingReboot records the settings that wait for a node's next boot. It does nothing if they have changed since old was read.
func (s *Store) SetPendingReboot(ctx context.Context, id string, old, updated fleet.PendingReboot) error {
	encode := func(w fleet.PendingReboot) string {
		if !w.IsPending() {
			return ""
		}
		return mustJSON(w)
	}
	before, after := encode(old), encode(updated)
	if before == after {
		return nil
	}
	return s.write(ctx, "record changes pending a reboot of server "+id, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE servers SET waits = $2 WHERE id = $1 AND waits = $3`, id, after, before))
		if n > 0 {
			t.markChangedForReaders("servers", id)
		}
		return err
	})
}

// SetObserved stores the server's fleet.Observed state.
func (s *Store) SetObserved(ctx context.Context, id string, o fleet.Observed) error {
	return s.write(ctx, "record what the node on server "+id+" has", func(t *tx) error {
		_, err := t.ExecContext(ctx, `UPDATE servers SET observed = $2 WHERE id = $1 AND observed <> $2`, id, mustJSON(o))
		return err
	})
}

// SetNodeImage records the image that a node was seen to run.
func (s *Store) SetNodeImage(ctx context.Context, id string, image fleet.NodeImage) error {
	return s.write(ctx, "record the image of the node on server "+id, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE servers SET image = $2 WHERE id = $1 AND image <> $2`, id, mustJSON(image)))
		if n > 0 {
			t.markChangedForReaders("servers", id)
		}
		return err
	})
}

// SetImageDrifts stores the ImageDrift of each server. It leaves out a server whose Image has changed since it was read.
func (s *Store) SetImageDrifts(ctx context.Context, servers []fleet.Server) error {
	return s.write(ctx, "record the image drift of nodes", func(t *tx) error {
		for _, v := range servers {
			drift := ""
			if !v.ImageDrift.IsZero() {
				drift = mustJSON(v.ImageDrift)
			}
			if _, err := t.ExecContext(ctx, `UPDATE servers SET image_drift = $2 WHERE id = $1 AND image = $3`, v.ID, drift, mustJSON(v.Image)); err != nil {
				return err
			}
			t.markChangedForReaders("servers", v.ID)
		}
		return nil
	})
}
