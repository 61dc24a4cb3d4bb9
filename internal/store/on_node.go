package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SetDiffers notes in how many fields the machine config that a node runs differs from the one that the settings make; 0: in none. Then made
// is the hash of that one.
func (s *Store) SetDiffers(ctx context.Context, id string, fields int, made string) error {
	return s.write(ctx, "note what the node on server "+id+" runs", func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `
			UPDATE servers SET differs = $2, differs_since = CASE WHEN $2 = 0 THEN 0 WHEN differs > 0 THEN differs_since ELSE $3 END, runs = CASE WHEN $2 = 0 THEN $4 ELSE runs END
			WHERE id = $1 AND (differs <> $2 OR ($2 = 0 AND runs <> $4))`, id, fields, micros(s.now()), made))
		if n > 0 {
			t.told("servers", id)
		}
		return err
	})
}

// SetAtReboot notes which settings a node does not follow before its next boot, unless somebody else has noted others since was was read.
func (s *Store) SetAtReboot(ctx context.Context, id string, was, is fleet.PendingReboot) error {
	text := func(w fleet.PendingReboot) string {
		if !w.Any() {
			return ""
		}
		return encode(w)
	}
	before, after := text(was), text(is)
	if before == after {
		return nil
	}
	return s.write(ctx, "note what waits for the reboot of server "+id, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `UPDATE servers SET waits = $2 WHERE id = $1 AND waits = $3`, id, after, before))
		if n > 0 {
			t.told("servers", id)
		}
		return err
	})
}

// SetNodeFacts notes what the node of a server was seen to have.
func (s *Store) SetNodeFacts(ctx context.Context, id string, o fleet.Observed) error {
	return s.write(ctx, "note what the node on server "+id+" has", func(t *tx) error {
		_, err := t.ExecContext(ctx, `UPDATE servers SET observed = $2 WHERE id = $1 AND observed <> $2`, id, encode(o))
		return err
	})
}
