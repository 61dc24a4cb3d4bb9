package store

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// extensionRow is an extension with the key of its row. The key is random, so concurrent uploads of the same files share no pieces.
type extensionRow struct {
	fleet.Extension
	id string
}

func extensionColumns(e *fleet.Extension) columns {
	return columns{
		{"digest", nullStringAdapter{&e.Digest}},
		{"name", &e.Name},
		{"version", &e.Version},
		{"author", &e.Author},
		{"description", &e.Description},
		{"talos_versions", &e.TalosVersions},
		{"min_talos", &e.MinTalos},
		{"min_talos_reason", &e.MinTalosReason},
		{"services", jsonAdapter{&e.Services}},
		{"required_configs", jsonAdapter{&e.RequiredConfigs}},
		{"sizes", jsonAdapter{&e.Sizes}},
		{"created_at", timeAdapter{&e.CreatedAt}},
	}
}

func extensionRowColumns(r *extensionRow) columns {
	return append(extensionColumns(&r.Extension), column{"id", &r.id})
}

func extensionPieces(r extensionRow, arch fleet.Architecture) pieces {
	return pieces{"extension_pieces", columns{{"extension_id", r.id}, {"architecture", string(arch)}}, "extension " + r.Name}
}

// SaveExtension stores an extension with its squashfs for each architecture, and returns it with Sizes and CreatedAt. It becomes
// visible only once it is complete. If another upload of the same digest was faster, SaveExtension returns that one.
func (s *Store) SaveExtension(ctx context.Context, e fleet.Extension, images map[fleet.Architecture]io.Reader) (fleet.Extension, error) {
	r := extensionRow{Extension: e, id: fleet.NewID()}
	r.Digest, r.CreatedAt = "", s.now()
	now := toMicros(r.CreatedAt)
	err := s.write(ctx, "store extension "+e.Name, func(t *tx) error {
		return t.insert(ctx, "extensions", append(extensionRowColumns(&r), column{"uploaded_at", now}, column{"used_at", now}))
	})
	if err != nil {
		return e, err
	}

	if err = s.completeExtension(ctx, r, e.Digest, images); err != nil {
		_ = s.deleteHiddenExtension(context.WithoutCancel(ctx), r.id) // PruneExtensions tries again
	}
	if err != nil && !isUniqueViolation(err) {
		return e, err
	}
	return s.Extension(ctx, e.Digest)
}

// completeExtension writes the pieces, and then the digest that makes the row visible.
func (s *Store) completeExtension(ctx context.Context, r extensionRow, digest string, images map[fleet.Architecture]io.Reader) (err error) {
	sizes := map[fleet.Architecture]int64{}
	for _, arch := range slices.Sorted(maps.Keys(images)) {
		if sizes[arch], err = s.writePieces(ctx, extensionPieces(r, arch), images[arch]); err != nil {
			return err
		}
	}
	return s.write(ctx, "store extension "+r.Name, func(t *tx) error {
		n, err := t.update(ctx, "extensions", r.id, columns{{"digest", digest}, {"sizes", jsonAdapter{&sizes}}})
		t.markChanged("extensions", digest)
		return requireRow(n, err, "extension", r.Name)
	})
}

// RenewExtension records that the same files were uploaded again: the extension becomes the newest of its name, and its retention
// starts over. The error is fleet.NotFound if no extension has this digest.
func (s *Store) RenewExtension(ctx context.Context, digest string) (fleet.Extension, error) {
	err := s.write(ctx, "renew extension "+digest, func(t *tx) error {
		_, err := t.ExecContext(ctx, `UPDATE extensions SET uploaded_at = $2, used_at = $2 WHERE digest = $1`, digest, toMicros(s.now()))
		t.markChanged("extensions", digest)
		return err
	})
	if err != nil {
		return fleet.Extension{}, err
	}
	return s.Extension(ctx, digest)
}

// Extension returns the extension with this ID or digest, or the newest upload with this name. An ID or digest works
// in any scope: it comes from the files, and a new upload belongs to no cluster yet.
func (s *Store) Extension(ctx context.Context, ref string) (fleet.Extension, error) {
	r, err := s.readExtensionRow(ctx, ref)
	return r.Extension, err
}

func (s *Store) readExtensionRow(ctx context.Context, ref string) (extensionRow, error) {
	all, err := selectAll(ctx, s.reader, extensionRowColumns, fmt.Sprintf(`"extensions"
		WHERE digest IS NOT NULL AND ($1 IN (digest, name || '.' || SUBSTR(digest, 1, %d)) OR name = $1 AND id IN (SELECT id FROM extensions))
		ORDER BY CASE WHEN name = $1 THEN 1 ELSE 0 END, uploaded_at DESC, id DESC LIMIT 1`, fleet.ShortDigestLength), sanitize(ref))
	if err != nil {
		return extensionRow{}, s.wrapError("read extension "+ref, err)
	}
	if len(all) == 0 {
		return extensionRow{}, s.suggestSimilarNames(ctx, notFoundError("extension", ref), "extension", ref)
	}
	return all[0], nil
}

// Extensions lists all extensions, sorted by name. Among those of one name, the newest upload comes first.
func (s *Store) Extensions(ctx context.Context) ([]fleet.Extension, error) {
	all, err := selectAll(ctx, s.reader, extensionColumns,
		`extensions WHERE digest IS NOT NULL ORDER BY `+s.sortKeySQL("name")+`, uploaded_at DESC, id DESC`)
	return all, s.wrapError("list extensions", err)
}

// OpenExtension returns a reader that loads an extension's squashfs piece by piece. The error is fleet.NotFound if there is no such
// extension, or none for this architecture.
func (s *Store) OpenExtension(ctx context.Context, digest string, arch fleet.Architecture) (io.ReadCloser, error) {
	r, err := s.readExtensionRow(ctx, digest)
	if err != nil {
		return nil, err
	}
	size, ok := r.Sizes[arch]
	if !ok {
		return nil, fleet.Errorf(fleet.NotFound, "extension %s has no binaries for %s", r.Name, arch).WithHint("add them to rootfs-%s", arch)
	}
	return io.NopCloser(&pieceReader{ctx: ctx, store: s, pieces: extensionPieces(r, arch), left: size, missing: notFoundError("extension", r.ID())}), nil
}
