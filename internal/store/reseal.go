package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/store/seal"
)

// sealedColumn is a column of sealed values. key lists the primary key's columns. A value is bound to its table, column and key.
type sealedColumn struct{ table, column, key string }

// sealedColumns lists all sealed columns. A test checks the list against the migrations.
func sealedColumns() []sealedColumn {
	return []sealedColumn{
		{"accounts", "token", "id"},
		{"accounts", "login", "id"},
		{"accounts", "password", "id"},
		{"addons", "user_values", "cluster_id, name"},
		{"addons", "token", "cluster_id, name"},
		{"addons", "archive", "cluster_id, name"},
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
		{"identities", "refresh_token", "id"},
		{"notifiers", "address", "id"},
		{"credentials", "factor", "person_id"},
		{"etcd_snapshot_pieces", "data", "snapshot_id, piece"},
		{"extension_pieces", "data", "extension_id, architecture, piece"},
	}
}

// Reseal seals every value that uses an older key with the first key, and returns how many it changed. After it succeeds, the
// older keys can be removed, unless a replica wrote with one meanwhile; that needs another run. It can be interrupted and
// restarted, and others may write while it runs.
func (s *Store) Reseal(ctx context.Context) (resealed int, err error) {
	for _, c := range sealedColumns() {
		n, err := s.resealColumn(ctx, c)
		resealed += n
		if err != nil {
			return resealed, err
		}
	}
	return resealed, s.resealCanary(ctx)
}

const (
	resealBatchSize = 100                   // values per transaction
	resealBatchTime = 50 * time.Millisecond // values can be large, and other writers must not wait long
)

func (s *Store) resealColumn(ctx context.Context, c sealedColumn) (resealed int, err error) {
	action := fmt.Sprintf("re-encrypt %s of %s", c.column, c.table)
	var keys [][]any
	for after := []any(nil); ; after = keys[len(keys)-1] {
		if keys, err = c.nextKeys(ctx, s.reader, after); err != nil || len(keys) == 0 {
			return resealed, s.wrapError(action, err)
		}
		var done, changed int
		err := s.write(ctx, action, func(t *tx) (err error) {
			done, changed, err = s.resealBatch(ctx, t, c, keys)
			return err
		})
		if err != nil {
			return resealed, err
		}
		keys, resealed = keys[:done], resealed+changed
	}
}

// nextKeys returns the next batch of primary keys after the given one.
func (c sealedColumn) nextKeys(ctx context.Context, q queryer, after []any) ([][]any, error) {
	f := filter{}
	f.and(c.column + " IS NOT NULL")
	if after != nil {
		f.and("("+c.key+") > "+placeholders(len(after)), after...)
	}
	return queryAll(ctx, q, func(r row) ([]any, error) {
		key := make([]any, strings.Count(c.key, ",")+1)
		into := make([]any, len(key))
		for i := range key {
			into[i] = &key[i]
		}
		return key, r.Scan(into...)
	}, `SELECT `+c.key+` FROM `+c.table+f.where()+` ORDER BY `+c.key+f.limitOffset(resealBatchSize, 0), f.args...)
}

// resealBatch reseals values until its time is up. It returns how many keys it processed and how many values it changed.
func (s *Store) resealBatch(ctx context.Context, t *tx, c sealedColumn, keys [][]any) (done, changed int, err error) {
	start := time.Now()
	for done < len(keys) && (done == 0 || time.Since(start) < resealBatchTime) {
		n, err := s.resealValue(ctx, t, c, keys[done])
		if err != nil {
			return done, changed, err
		}
		done, changed = done+1, changed+int(n)
	}
	return done, changed, nil
}

func (s *Store) resealValue(ctx context.Context, t *tx, c sealedColumn, key []any) (changed int64, err error) {
	f := filter{}
	f.and("("+c.key+") = "+placeholders(len(key)), key...)
	var sealed []byte
	err = t.QueryRowContext(ctx, `SELECT `+c.column+` FROM `+c.table+f.where(), f.args...).Scan(&sealed)
	if errors.Is(err, sql.ErrNoRows) || err == nil && (sealed == nil || s.box.UsesCurrentKey(sealed)) {
		return 0, nil // deleted or rewritten meanwhile, or already resealed
	}
	if err != nil {
		return 0, err
	}

	id := fmt.Sprint(key[0])
	for _, part := range key[1:] {
		id += fmt.Sprint("/", part)
	}
	plain, err := s.box.Open(sealed, sealLocation(c.table, c.column, id))
	if err != nil {
		return 0, err
	}
	f.and(c.column+" = $?", sealed)
	f.args = append(f.args, s.seal(plain, c.table, c.column, id))
	return rowsAffected(t.ExecContext(ctx, fmt.Sprintf(`UPDATE %s SET %s = $%d`, c.table, c.column, len(f.args))+f.where(), f.args...))
}

// A sealed canary value, which shows at startup whether the key is right.
const (
	canarySetting  = "seal.check"
	canaryLocation = "settings/seal.check"
	canaryText     = "sealed"
)

// checkSealKey opens the canary that was sealed when the database was created, so that a wrong key fails at startup instead of in
// the middle of an install.
func (s *Store) checkSealKey(ctx context.Context) error {
	text, err := s.EnsureSetting(ctx, canarySetting, encodeHex(s.box.Seal([]byte(canaryText), canaryLocation)))
	if err != nil {
		return err
	}
	sealed, err := decodeHex(text)
	if err != nil {
		return err
	}
	_, err = s.box.Open(sealed, canaryLocation)
	return err
}

// SealedKeyID returns the ID of the key that all values are sealed with. A new key counts only after Reseal.
func (s *Store) SealedKeyID(ctx context.Context) (keyID string, err error) {
	text, err := s.Setting(ctx, canarySetting)
	if err != nil {
		return "", err
	}
	sealed, err := decodeHex(text)
	if err != nil {
		return "", err
	}
	return seal.KeyIDOf(sealed)
}

func (s *Store) resealCanary(ctx context.Context) error {
	return s.SetSetting(ctx, canarySetting, encodeHex(s.box.Seal([]byte(canaryText), canaryLocation)))
}
