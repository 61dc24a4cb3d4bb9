package store

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// queryer is a transaction or a connection pool.
type queryer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// row is implemented by *sql.Rows and *sql.Row.
type row interface{ Scan(into ...any) error }

// tx is a write transaction that tracks what it changes.
type tx struct {
	*sql.Tx
	store                              *Store
	changes                            []Change
	recordsChanged, assignmentsChanged bool                      // see Version
	changedServers                     map[string]bool           // see bumpServerRevisions
	entries                            []AuditEntry              // see appendEntries
	watched                            map[string]*watchedObject // by ID; see watch
	watchErr                           error
}

// markChanged records a change, which is published after the commit. A change to an input of machine configs also invalidates
// the configs rendered before it.
func (t *tx) markChanged(table, id string) {
	t.changes = append(t.changes, Change{Table: table, ID: id})
	switch table {
	case "clusters", "configs", "schematics", "vswitches":
		t.recordsChanged = true
	case "servers":
		t.changedServers[id] = true
	}
}

// maxTxAttempts limits the attempts of a transaction that fails to serialize.
const maxTxAttempts = 5

// write runs fn in a transaction and publishes its changes. fn may run more than once. action describes the write for errors.
func (s *Store) write(ctx context.Context, action string, fn func(*tx) error) error {
	for attempt := 1; ; attempt++ {
		t, err := s.writeOnce(ctx, fn)
		if err == nil {
			s.recordWriteResult(nil)
			s.publish(t.changes)
			return nil
		}
		if attempt == maxTxAttempts || !isSerializationFailure(err) || ctx.Err() != nil {
			err = s.wrapError(action, err)
			s.recordWriteResult(err)
			return err
		}
	}
}

func (s *Store) writeOnce(ctx context.Context, fn func(*tx) error) (*tx, error) {
	sqlTx, err := s.writer.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	t := &tx{Tx: sqlTx, store: s, changedServers: map[string]bool{}, watched: map[string]*watchedObject{}}
	err = fn(t)
	if err := cmp.Or(t.watchErr, err); err != nil {
		_ = sqlTx.Rollback() // err is the real cause
		return nil, err
	}
	if err := t.beforeCommit(ctx); err != nil {
		_ = sqlTx.Rollback()
		return nil, err
	}
	return t, sqlTx.Commit()
}

// listChunkSize is how many rows queryAll collects per slice. Growing a single slice takes five times the memory of a long list.
const listChunkSize = 512

// queryAll runs a query and scans all its rows.
func queryAll[T any](ctx context.Context, q queryer, scan func(row) (T, error), query string, args ...any) ([]T, error) {
	rows, err := q.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var all []T
	var full [][]T
	for rows.Next() {
		item, err := scan(rows)
		if err != nil {
			return nil, err
		}
		if len(all) == listChunkSize {
			full, all = append(full, all), make([]T, 0, listChunkSize)
		}
		all = append(all, item)
	}
	if len(full) > 0 {
		all = slices.Concat(append(full, all)...)
	}
	return all, rows.Err()
}

func rowsAffected(r sql.Result, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return r.RowsAffected()
}

// filter builds a WHERE clause. Each $? becomes the next numbered placeholder.
type filter struct {
	conditions []string
	args       params
}

// and adds a condition with its arguments.
func (f *filter) and(condition string, args ...any) {
	f.conditions = append(f.conditions, f.args.add(condition, args...))
}

// whereIDIn requires column to be one of ids, which may be thousands. It adds nothing if ids is empty.
func whereIDIn(f *filter, column string, ids []string) {
	if len(ids) == 0 {
		return
	}
	f.and(column+" IN (SELECT key FROM json_each($?))", jsonSet(ids))
}

// jsonSet returns a JSON object with the values as its keys. SQLite and Postgres both list them with json_each.
func jsonSet[T ~string](values []T) string {
	set := make(map[T]bool, len(values))
	for _, v := range values {
		set[v] = true
	}
	return mustJSON(set)
}

// whereIn requires column to be one of a few values. It adds nothing if values is empty.
func whereIn[T ~string](f *filter, column string, values []T) {
	if len(values) == 0 {
		return
	}
	args := make([]any, len(values))
	for i, v := range values {
		args[i] = string(v)
	}
	f.and(column+" IN "+placeholders(len(values)), args...)
}

// placeholders returns a parenthesized list of n $? placeholders.
func placeholders(n int) string {
	return "(" + strings.TrimSuffix(strings.Repeat("$?, ", n), ", ") + ")"
}

// where returns the WHERE clause, or "" if there are no conditions.
func (f *filter) where() string {
	if len(f.conditions) == 0 {
		return ""
	}
	return " WHERE " + strings.Join(f.conditions, " AND ")
}

// limitOffset returns the LIMIT and OFFSET clause. A limit of 0 means all.
func (f *filter) limitOffset(limit, offset int) string {
	if limit <= 0 {
		limit = 1 << 30
	}
	return f.args.add(" LIMIT $? OFFSET $?", limit, offset)
}

// toMicros returns the stored form of a time: Unix microseconds, or 0 for the zero time.
func toMicros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

// timeAdapter adapts a time that is stored as Unix microseconds.
type timeAdapter struct{ t *time.Time }

// Scan implements sql.Scanner.
func (a timeAdapter) Scan(v any) error {
	n, ok := v.(int64)
	if !ok {
		return fmt.Errorf("a time is stored as %T", v)
	}
	*a.t = time.Time{}
	if n != 0 {
		*a.t = time.UnixMicro(n).UTC()
	}
	return nil
}

func (a timeAdapter) Value() (driver.Value, error) { return toMicros(*a.t), nil }

// nullIfEmpty returns the value for a foreign key column.
func nullIfEmpty(id string) any {
	if id == "" {
		return nil
	}
	return id
}

// nullStringAdapter adapts a string that is stored as NULL when it is empty.
type nullStringAdapter struct{ s *string }

// Scan implements sql.Scanner.
func (s nullStringAdapter) Scan(v any) error {
	var n sql.NullString
	if err := n.Scan(v); err != nil {
		return err
	}
	*s.s = n.String
	return nil
}

func (s nullStringAdapter) Value() (driver.Value, error) { return nullIfEmpty(*s.s), nil }

// jsonAdapter adapts a value that is stored as JSON. An empty column leaves the zero value.
type jsonAdapter struct{ into any }

// Scan implements sql.Scanner.
func (a jsonAdapter) Scan(v any) error {
	var n sql.NullString
	if err := n.Scan(v); err != nil || n.String == "" {
		return err
	}
	return json.Unmarshal([]byte(n.String), a.into)
}

func (a jsonAdapter) Value() (driver.Value, error) { return mustJSON(a.into), nil }

// mustJSON encodes one of our own types, which cannot fail.
func mustJSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(b)
}

// sanitize makes the output of machines and external systems storable. Postgres rejects zero bytes and invalid UTF-8.
func sanitize(s string) string {
	if strings.IndexByte(s, 0) >= 0 {
		s = strings.ReplaceAll(s, "\x00", "\uFFFD")
	}
	return strings.ToValidUTF8(s, "\uFFFD")
}

func toMicrosPtr(t *time.Time) *int64 {
	if t == nil {
		return nil
	}
	n := toMicros(*t)
	return &n
}

// containsPattern returns a lower-case pattern that matches search anywhere, for LIKE … ESCAPE '!'.
func containsPattern(search string) string {
	return "%" + strings.NewReplacer("!", "!!", "%", "!%", "_", "!_").Replace(strings.ToLower(sanitize(search))) + "%"
}

func encodeHex(b []byte) string          { return hex.EncodeToString(b) }
func decodeHex(s string) ([]byte, error) { return hex.DecodeString(s) }

// sealedAdapter adapts a value that is stored sealed, bound to its table, column and row. NULL leaves it empty.
type sealedAdapter struct {
	s        *Store
	location func() string // called after the row's ID has been scanned
	into     *[]byte
}

// Scan implements sql.Scanner.
func (s sealedAdapter) Scan(v any) error {
	if v == nil {
		*s.into = nil
		return nil
	}
	sealed, ok := v.([]byte)
	if !ok {
		return fmt.Errorf("a sealed value is stored as %T", v)
	}
	plain, err := s.s.box.Open(sealed, s.location())
	*s.into = plain
	return err
}

func (s sealedAdapter) Value() (driver.Value, error) { return s.s.box.Seal(*s.into, s.location()), nil }

// seal encrypts a value and binds it to its table, column and record.
func (s *Store) seal(plain []byte, table, column, id string) []byte {
	return s.box.Seal(plain, sealLocation(table, column, id))
}

// scanSealed returns a scanner for a sealed column. The record's ID must come earlier in the row.
func (s *Store) scanSealed(into *[]byte, table, column string, id *string) sealedAdapter {
	return sealedAdapter{s: s, into: into, location: func() string { return sealLocation(table, column, *id) }}
}

// scanSealedText is like scanSealed for a string.
func (s *Store) scanSealedText(into *string, table, column string, id *string) sql.Scanner {
	return sealedTextAdapter{sealedAdapter: s.scanSealed(new([]byte), table, column, id), text: into}
}

type sealedTextAdapter struct {
	sealedAdapter
	text *string
}

// Scan implements sql.Scanner.
func (s sealedTextAdapter) Scan(v any) error {
	err := s.sealedAdapter.Scan(v)
	*s.text = string(*s.into)
	return err
}

func (s sealedTextAdapter) Value() (driver.Value, error) {
	return s.s.box.Seal([]byte(*s.text), s.location()), nil
}

func sealLocation(table, column, id string) string { return table + "/" + column + "/" + id }

// firstRow returns the first row of a query's result, the query's error, or missing if there is no row.
func firstRow[T any](rows []T, err, missing error) (none T, _ error) {
	if err != nil {
		return none, err
	}
	if len(rows) == 0 {
		return none, missing
	}
	return rows[0], nil
}
