package store

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// ExtensionRetention is how long an extension is kept after its last upload or use.
	ExtensionRetention = 7 * 24 * time.Hour
	// extensionWriteTimeout is the age at which an incomplete upload counts as abandoned.
	extensionWriteTimeout = 6 * time.Hour
	// pieceDeleteBatchSize keeps each delete transaction short.
	pieceDeleteBatchSize = 32
)

// PruneExtensions deletes abandoned uploads, and the extensions that no setting and no unfinished operation has used for
// ExtensionRetention. It returns the IDs of the latter. It must run regularly, because it also records which extensions are in use.
func (s *Store) PruneExtensions(ctx context.Context) (deleted []string, err error) {
	all, err := s.Extensions(ctx)
	if err != nil {
		return nil, err
	}
	inOperations, err := s.extensionsInOperations(ctx, all)
	if err != nil {
		return nil, s.wrapError("find the extensions of unfinished operations", err)
	}
	for _, e := range all {
		hidden, err := s.renewOrHideExtension(ctx, e.Digest, slices.Contains(inOperations, e.Digest))
		if err != nil {
			return deleted, err
		}
		if hidden {
			deleted = append(deleted, e.ID())
		}
	}

	ids, err := queryAll(ctx, s.reader, scanText, `SELECT id FROM extensions WHERE digest IS NULL AND used_at < $1`, toMicros(s.now().Add(-extensionWriteTimeout)))
	if err != nil {
		return deleted, s.wrapError("list abandoned uploads", err)
	}
	for _, id := range ids {
		if err := s.deleteHiddenExtension(ctx, id); err != nil {
			return deleted, err
		}
	}
	return deleted, nil
}

// extensionsInOperations returns the digests of the extensions that an active operation names by ID or digest, in its input or its
// values. A failed operation counts while it is the latest of its server or cluster, because a person may retry it.
func (s *Store) extensionsInOperations(ctx context.Context, all []fleet.Extension) (digests []string, err error) {
	if len(all) == 0 {
		return nil, nil
	}
	const unfinished = `(state NOT IN ('succeeded', 'failed', 'cancelled') OR state = 'failed' AND ` + isLatestSQL + `)`
	for _, source := range []struct{ table, column, query string }{
		{"operations", "input", `SELECT id, input FROM operations WHERE ` + unfinished},
		{"operation_values", "value", `SELECT operation_id || '/' || name, value FROM operation_values
			WHERE operation_id IN (SELECT id FROM operations WHERE ` + unfinished + `)`},
	} {
		found, err := queryAll(ctx, s.reader, func(r row) (named []string, err error) {
			var key string
			var data []byte
			err = r.Scan(&key, s.scanSealed(&data, source.table, source.column, &key))
			for _, e := range all {
				if bytes.Contains(data, []byte(e.ID())) || bytes.Contains(data, []byte(e.Digest)) {
					named = append(named, e.Digest)
				}
			}
			return named, err
		}, source.query)
		if err != nil {
			return nil, err
		}
		digests = append(digests, slices.Concat(found...)...)
	}
	return digests, nil
}

// renewOrHideExtension restarts the retention of an extension that is in use, and hides one whose retention is over.
func (s *Store) renewOrHideExtension(ctx context.Context, digest string, inOperation bool) (hidden bool, err error) {
	err = s.write(ctx, "delete old extensions", func(t *tx) error {
		inUse := `EXISTS (SELECT 1 FROM extension_uses WHERE extension_id = extensions.id)`
		if inOperation {
			inUse = "TRUE"
		}
		if _, err := t.ExecContext(ctx, `UPDATE extensions SET used_at = $2 WHERE digest = $1 AND `+inUse, digest, toMicros(s.now())); err != nil {
			return err
		}

		// A concurrent SetExtension or RenewExtension writes used_at, so either it fails or this condition does.
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE extensions SET digest = NULL WHERE digest = $1 AND used_at < $2`,
			digest, toMicros(s.now().Add(-ExtensionRetention))))
		if hidden = n > 0; hidden {
			t.markChanged("extensions", digest)
		}
		return err
	})
	return hidden, err
}

// deleteHiddenExtension deletes a row that has no digest, and its pieces. It leaves a complete extension alone.
func (s *Store) deleteHiddenExtension(ctx context.Context, id string) error {
	for n := int64(1); n > 0; {
		err := s.write(ctx, "delete an upload", func(t *tx) (err error) {
			n, err = rowsAffected(t.ExecContext(ctx, `DELETE FROM extension_pieces WHERE extension_id = $1 AND (architecture, piece) IN (
				SELECT architecture, piece FROM extension_pieces JOIN extensions ON id = extension_id WHERE id = $1 AND digest IS NULL LIMIT $2)`,
				id, pieceDeleteBatchSize))
			if err == nil && n == 0 {
				_, err = t.ExecContext(ctx, `DELETE FROM extensions WHERE id = $1 AND digest IS NULL`, id)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
