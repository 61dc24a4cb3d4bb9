package store

import (
	"context"
	"time"
)

// auditCopyBatch limits the entries that a copy holds in memory.
const auditCopyBatch = 1000

// mergeAuditLog appends the entries of another database that this one lacks. They keep their Seq unless it is taken.
func mergeAuditLog(ctx context.Context, from queryer, t *tx) error {
	var last, after int64
	if err := t.QueryRowContext(ctx, `SELECT COALESCE(MAX(seq), 0) FROM audit_log`).Scan(&last); err != nil {
		return err
	}
	present, err := boolColumns(ctx, from, AuditTable)
	if err != nil {
		return err
	}
	columnsOf := auditColumns
	if _, ok := present["outcome"]; !ok { // the backup before a migration has the old schema
		columnsOf = firstAuditColumns
	}
	for {
		batch, err := selectAll(ctx, from, columnsOf, `audit_log WHERE seq > $1 ORDER BY seq LIMIT $2`, after, auditCopyBatch)
		if err != nil || len(batch) == 0 {
			return err
		}
		for _, e := range batch {
			after, e.Seq = e.Seq, max(e.Seq, last+1)
			query, args := columnsOf(&e).insertInto(AuditTable)
			n, err := rowsAffected(t.ExecContext(ctx, query+` ON CONFLICT (id) DO NOTHING`, args...))
			if err != nil {
				return err
			}
			if n > 0 {
				last = e.Seq
			}
		}
	}
}

// auditRestore records that a backup was restored, and from when on entries may be missing.
func (s *Store) auditRestore(ctx context.Context, backup queryer, t *tx) error {
	var newest time.Time
	if err := backup.QueryRowContext(ctx, `SELECT COALESCE(MAX(at), 0) FROM audit_log`).Scan(timeAdapter{&newest}); err != nil {
		return err
	}
	text := "restored a backup without audit entries"
	if !newest.IsZero() {
		text = "restored a backup whose last audit entry is from " + newest.Format(time.RFC3339)
	}
	return s.addAuditEntry(ctx, t, AuditEntry{Person: "talos-manager", Action: "database.restore", Text: text + "; later entries may be only in the old database"})
}
