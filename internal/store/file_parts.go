package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func filePartColumns(p *fleet.FilePart) columns {
	return columns{{"owner_id", &p.OwnerID}, {"part", &p.Part}, {"kind", &p.Kind}, {"file", &p.File}, {"line", &p.Line}, {"secret", &p.Secret}}
}

// FileParts lists what applied files had of a record, the record itself first. An empty ownerID lists the parts of all records.
func (s *Store) FileParts(ctx context.Context, ownerID string) ([]fleet.FilePart, error) {
	f := filter{}
	if ownerID != "" {
		f.and("owner_id = $?", ownerID)
	}
	all, err := selectAll(ctx, s.reader, filePartColumns, `file_parts`+f.where()+` ORDER BY owner_id, part`, f.args...)
	return all, s.wrapError("list records applied from files", err)
}

// FilePartsOfKind is like FileParts for all records of one kind of document.
func (s *Store) FilePartsOfKind(ctx context.Context, kind string) ([]fleet.FilePart, error) {
	all, err := selectAll(ctx, s.reader, filePartColumns, `file_parts WHERE kind = $1 ORDER BY owner_id, part`, kind)
	return all, s.wrapError("list records applied from files", err)
}

// UpdateFileParts deletes some parts, and then inserts others. It changes the Version, so that of two concurrent applies one is stale.
func (e *Edit) UpdateFileParts(ctx context.Context, remove, add []fleet.FilePart) error {
	e.t.recordsChanged = true
	for _, p := range remove {
		if _, err := e.t.ExecContext(ctx, `DELETE FROM file_parts WHERE owner_id = $1 AND part = $2`, p.OwnerID, p.Part); err != nil {
			return err
		}
	}
	for _, p := range add {
		p.File = sanitize(p.File)
		if err := e.t.insert(ctx, "file_parts", filePartColumns(&p)); isUniqueViolation(err) {
			return ErrStale
		} else if err != nil {
			return err
		}
	}
	return nil
}

// CopySecretParts gives a record the secret parts of another, so that exports also hide the copies of its patches and variables.
func (e *Edit) CopySecretParts(ctx context.Context, fromID, toID string) error {
	_, err := e.t.ExecContext(ctx, `INSERT INTO file_parts (owner_id, part, kind, file, line, secret)
		SELECT CAST($2 AS TEXT), part, kind, file, line, secret FROM file_parts WHERE owner_id = $1 AND secret
		ON CONFLICT (owner_id, part) DO NOTHING`, fromID, toID)
	return err
}
