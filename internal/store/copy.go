package store

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/big"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// CopyTo copies all records to another database, which must be empty, and verifies the copy. Active operations continue there,
// so nothing may write to this database during or after the copy.
func (s *Store) CopyTo(ctx context.Context, to *Store) (rows int64, err error) {
	ctx = withoutStatementTimeout(ctx)
	ownEntries, err := to.AuditEntries(ctx, AuditFilter{Limit: 1})
	if err != nil {
		return 0, err
	}
	if err := s.readTx(ctx, func(q queryer) error { return to.replaceAllRecords(ctx, q, to.requireEmptyTx, noopHook) }); err != nil {
		return 0, err
	}
	tables, err := listTables(ctx, s.reader)
	if err != nil {
		return 0, err
	}
	for _, table := range tables {
		sourceRows, sum, err := s.tableChecksum(ctx, table)
		if err != nil {
			return rows, err
		}
		targetRows, targetSum, err := to.tableChecksum(ctx, table)
		if err != nil {
			return rows, err
		}
		merged := table == AuditTable && len(ownEntries) > 0 && targetRows >= sourceRows // so the entries may have other numbers
		if !merged && (sourceRows != targetRows || sum.Cmp(targetSum) != 0) {
			return rows, fleet.Errorf(fleet.Internal, "table %s differs between the databases: %d and %d rows", table, sourceRows, targetRows).
				WithHint("keep using the old database and report this bug; empty the new one before you retry")
		}
		rows += sourceRows
	}
	return rows, nil
}

// tableChecksum returns a table's row count, and a checksum that depends neither on the order of rows nor on the kind of database.
func (s *Store) tableChecksum(ctx context.Context, table string) (n int64, sum *big.Int, err error) {
	sum = &big.Int{}
	err = s.readTx(ctx, func(q queryer) error {
		rows, err := q.QueryContext(ctx, `SELECT * FROM `+table)
		if err != nil {
			return err
		}
		defer rows.Close()
		columns, err := rows.Columns()
		if err != nil {
			return err
		}
		row, into := make([]any, len(columns)), make([]any, len(columns))
		for i := range columns {
			into[i] = &row[i]
		}
		for ; rows.Next(); n++ {
			if err := rows.Scan(into...); err != nil {
				return err
			}
			values := make([]string, len(columns))
			for i, name := range columns {
				values[i] = name + "=" + canonicalValue(row[i])
			}
			slices.Sort(values)
			hash := sha256.Sum256(fmt.Appendf(nil, "%q", values))
			sum.Add(sum, new(big.Int).SetBytes(hash[:]))
		}
		return rows.Err()
	})
	return n, sum, s.wrapError("read table "+table, err)
}

// canonicalValue formats a value the same way for SQLite and Postgres.
func canonicalValue(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
	case []byte:
		return string(v)
	case bool:
		if v {
			return "1"
		}
		return "0"
	}
	return fmt.Sprint(v)
}
