package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/seal"
)

// sealedColumn is a column of sealed values; key are the columns of the primary key, whose values, with table and column, name the place that a value is
// bound to.
type sealedColumn struct{ table, column, key string }

// sealedColumns lists all of them; a test holds it to the migrations.
func sealedColumns() []sealedColumn {
	return []sealedColumn{
		{"accounts", "token", "id"},
		{"accounts", "login", "id"},
		{"accounts", "password", "id"},
		{"clusters", "secrets", "id"},
		{"clusters", "accepts", "id"},
		{"servers", "volumes", "id"},
		{"config_contents", "body", "revision"},
		{"ssh_keys", "private", "name"},
		{"own_secrets", "value", "name"},
		{"backup_plans", "plan", "cluster_id"},
		{"sent_forms", "body", "id"},
		{"operations", "input", "id"},
		{"operation_values", "value", "operation_id, name"},
		{"notifiers", "address", "id"},
		{"etcd_snapshot_pieces", "data", "snapshot_id, piece"},
	}
}

// Reseal seals anew, with the first key, every value that was sealed with an older one, and says how many. When it
// has returned without error, the older keys can be taken away. Replicas that write with an older key meanwhile
// make another run necessary. It may be stopped at any moment and begun again, and others write meanwhile.
func (s *Store) Reseal(ctx context.Context) (resealed int, err error) {
	for _, c := range sealedColumns() {
		n, err := s.resealColumn(ctx, c)
		resealed += n
		if err != nil {
			return resealed, err
		}
	}
	return resealed, s.resealCheck(ctx)
}

const (
	resealedAtOnce = 100                   // values in one transaction
	resealedFor    = 50 * time.Millisecond // which ends after that, so that others may write: there are large values
)

func (s *Store) resealColumn(ctx context.Context, c sealedColumn) (resealed int, err error) {
	doing := fmt.Sprintf("seal %s of %s anew", c.column, c.table)
	var keys [][]any
	for after := []any(nil); ; after = keys[len(keys)-1] {
		if keys, err = c.next(ctx, s.reader, after); err != nil || len(keys) == 0 {
			return resealed, s.explain(doing, err)
		}
		var done, changed int
		err := s.write(ctx, doing, func(t *tx) (err error) {
			done, changed, err = s.resealSome(ctx, t, c, keys)
			return err
		})
		if err != nil {
			return resealed, err
		}
		keys, resealed = keys[:done], resealed+changed
	}
}

// next lists the keys of the next values, after that one.
func (c sealedColumn) next(ctx context.Context, q queryer, after []any) ([][]any, error) {
	f := filter{}
	f.and(c.column + " IS NOT NULL")
	if after != nil {
		f.and("("+c.key+") > "+marks(len(after)), after...)
	}
	return list(ctx, q, func(r row) ([]any, error) {
		key := make([]any, strings.Count(c.key, ",")+1)
		into := make([]any, len(key))
		for i := range key {
			into[i] = &key[i]
		}
		return key, r.Scan(into...)
	}, `SELECT `+c.key+` FROM `+c.table+f.where()+` ORDER BY `+c.key+f.page(resealedAtOnce, 0), f.args...)
}

// resealSome does so until its time is over, and says how many keys it came through and how many values it changed.
func (s *Store) resealSome(ctx context.Context, t *tx, c sealedColumn, keys [][]any) (done, changed int, err error) {
	begun := time.Now()
	for done < len(keys) && (done == 0 || time.Since(begun) < resealedFor) {
		n, err := s.resealOne(ctx, t, c, keys[done])
		if err != nil {
			return done, changed, err
		}
		done, changed = done+1, changed+int(n)
	}
	return done, changed, nil
}

func (s *Store) resealOne(ctx context.Context, t *tx, c sealedColumn, key []any) (changed int64, err error) {
	f := filter{}
	f.and("("+c.key+") = "+marks(len(key)), key...)
	var sealed []byte
	err = t.QueryRowContext(ctx, `SELECT `+c.column+` FROM `+c.table+f.where(), f.args...).Scan(&sealed)
	if errors.Is(err, sql.ErrNoRows) || err == nil && (sealed == nil || s.box.UsesCurrentKey(sealed)) {
		return 0, nil // somebody has deleted or written it meanwhile, or it was done before
	}
	if err != nil {
		return 0, err
	}

	id := fmt.Sprint(key[0])
	for _, part := range key[1:] {
		id += fmt.Sprint("/", part)
	}
	plain, err := s.box.Open(sealed, place(c.table, c.column, id))
	if err != nil {
		return 0, err
	}
	f.and(c.column+" = $?", sealed)
	f.args = append(f.args, s.seal(plain, c.table, c.column, id))
	return affected(t.ExecContext(ctx, fmt.Sprintf(`UPDATE %s SET %s = $%d`, c.table, c.column, len(f.args))+f.where(), f.args...))
}

// The value that shows at start whether the key is the right one.
const (
	checkName  = "seal.check"
	checkPlace = "settings/seal.check"
	checkWord  = "sealed"
)

// checkKey opens a value that was sealed when the database was made: a wrong key shows at start instead of in the
// middle of an install.
func (s *Store) checkKey(ctx context.Context) error {
	text, err := s.EnsureSetting(ctx, checkName, encodeHex(s.box.Seal([]byte(checkWord), checkPlace)))
	if err != nil {
		return err
	}
	sealed, err := decodeHex(text)
	if err != nil {
		return err
	}
	_, err = s.box.Open(sealed, checkPlace)
	return err
}

// SealedBy is the id of the key with which everything is sealed: one that seals new values only is not it yet.
func (s *Store) SealedBy(ctx context.Context) (keyID string, err error) {
	text, err := s.Setting(ctx, checkName)
	if err != nil {
		return "", err
	}
	sealed, err := decodeHex(text)
	if err != nil {
		return "", err
	}
	return seal.KeyIDOf(sealed)
}

func (s *Store) resealCheck(ctx context.Context) error {
	return s.SetSetting(ctx, checkName, encodeHex(s.box.Seal([]byte(checkWord), checkPlace)))
}
