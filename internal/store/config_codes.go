package store

import (
	"context"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ConfigCode is the one-time code of an install: who may fetch a server's config, and until when. A server has at most one. Only
// the code's hash is stored.
type ConfigCode struct {
	ID          string
	ServerID    string
	OperationID string
	CodeHash    string // sha256 of the code, hex
	UUID        string // SMBIOS UUID that the machine must send, lower case; may be empty
	CreatedAt   time.Time
	ExpiresAt   time.Time
	ServedAt    time.Time // when the config was last served; zero: not yet
	ServedTo    string    // the address that it was served to
	Attempts    int       // fetches so far, served or refused; restarts at the first served one
	NoCode      bool      // the machine cannot send the code; UUID and source address must suffice
	Refusal     string    // why the last fetch was refused
}

// maxFetches is how often a machine may fetch its config. It is more than one because a response may be lost.
const maxFetches = 5

// FetchesExhausted reports whether the machine got its config and keeps fetching it, which means that it cannot use it.
func (c *ConfigCode) FetchesExhausted() bool { return !c.ServedAt.IsZero() && c.Attempts >= maxFetches }

func configCodeColumns(a *ConfigCode) columns {
	return columns{
		{"id", &a.ID},
		{"server_id", &a.ServerID},
		{"operation_id", &a.OperationID},
		{"code_hash", &a.CodeHash},
		{"uuid", &a.UUID},
		{"armed_at", timeScanner{&a.CreatedAt}},
		{"expires_at", timeScanner{&a.ExpiresAt}},
		{"served_at", timeScanner{&a.ServedAt}},
		{"served_to", &a.ServedTo},
		{"attempts", &a.Attempts},
		{"no_code", &a.NoCode},
		{"refusal", &a.Refusal},
	}
}

// CreateConfigCode lets a machine fetch a server's config. It replaces the server's earlier code.
func (s *Store) CreateConfigCode(ctx context.Context, a ConfigCode) (ConfigCode, error) {
	s.fillIDAndTime(&a.ID, &a.CreatedAt)
	a.UUID = strings.ToLower(a.UUID)
	a.ServedAt, a.ServedTo, a.Attempts, a.Refusal = time.Time{}, "", 0, ""
	return a, s.write(ctx, "arm server "+a.ServerID, func(t *tx) error {
		err := t.upsert(ctx, "arms", "server_id", nil, configCodeColumns(&a))
		t.markChanged("arms", a.ID)
		return err
	})
}

// ConfigCodeByHash returns the record of a code even if it has expired, so that a refusal can say why. The fleet.NotFound error
// does not include the code.
func (s *Store) ConfigCodeByHash(ctx context.Context, codeHash string) (ConfigCode, error) {
	all, err := selectAll(ctx, s.reader, configCodeColumns, `arms WHERE code_hash = $1 AND code_hash <> ''`, codeHash)
	if err != nil {
		return ConfigCode{}, s.wrapError("look for a one-time code", err)
	}
	if len(all) == 0 {
		return ConfigCode{}, fleet.Errorf(fleet.NotFound, "no install waits for this code")
	}
	return all[0], nil
}

// ConfigCodeOfServer returns a server's code record, even if it has expired. The error is fleet.NotFound if there is none.
func (s *Store) ConfigCodeOfServer(ctx context.Context, serverID string) (ConfigCode, error) {
	all, err := selectAll(ctx, s.reader, configCodeColumns, `arms WHERE server_id = $1`, serverID)
	if err != nil {
		return ConfigCode{}, s.wrapError("look for the one-time code of server "+serverID, err)
	}
	if len(all) == 0 {
		return ConfigCode{}, fleet.Errorf(fleet.NotFound, "server %s has no one-time code", serverID)
	}
	return all[0], nil
}

// RecordRefusedFetch counts a refused fetch against a config code and stores the reason.
func (s *Store) RecordRefusedFetch(ctx context.Context, id, reason string) error {
	return s.write(ctx, "count a fetch", func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE arms SET attempts = attempts + 1, refusal = $2 WHERE id = $1`, id, sanitize(reason)))
		t.markChanged("arms", id)
		return requireRow(n, err, "arm", id)
	})
}

// ExtendConfigCode postpones the expiry of a code. It does nothing if the code was deleted, served or replaced.
func (s *Store) ExtendConfigCode(ctx context.Context, a ConfigCode, until time.Time) error {
	return s.write(ctx, "extend the time of server "+a.ServerID, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `
			UPDATE arms SET expires_at = $2 WHERE id = $1 AND served_at = 0 AND expires_at < $2`, a.ID, toMicros(until)))
		if n > 0 {
			t.markChanged("arms", a.ID)
		}
		return err
	})
}

// RevokeConfigCode deletes a server's code, if it has one.
func (s *Store) RevokeConfigCode(ctx context.Context, serverID string) error {
	return s.write(ctx, "disarm server "+serverID, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `DELETE FROM arms WHERE server_id = $1`, serverID))
		if n > 0 {
			t.markChanged("arms", serverID)
		}
		return err
	})
}

// ActiveConfigCodes lists the unexpired codes, oldest first. A non-empty uuid limits them to one machine.
func (s *Store) ActiveConfigCodes(ctx context.Context, uuid string, now time.Time) ([]ConfigCode, error) {
	f := filter{}
	f.and("expires_at > $?", toMicros(now))
	if uuid != "" {
		f.and("uuid = $?", strings.ToLower(uuid))
	}
	all, err := selectAll(ctx, s.reader, configCodeColumns, `arms`+f.where()+` ORDER BY armed_at, id`, f.args...)
	return all, s.wrapError("list armed servers", err)
}
