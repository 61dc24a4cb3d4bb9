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

func configCodeColumns(code *ConfigCode) columns {
	return columns{
		{"id", &code.ID},
		{"server_id", &code.ServerID},
		{"operation_id", &code.OperationID},
		{"code_hash", &code.CodeHash},
		{"uuid", &code.UUID},
		{"armed_at", timeAdapter{&code.CreatedAt}},
		{"expires_at", timeAdapter{&code.ExpiresAt}},
		{"served_at", timeAdapter{&code.ServedAt}},
		{"served_to", &code.ServedTo},
		{"attempts", &code.Attempts},
		{"no_code", &code.NoCode},
		{"refusal", &code.Refusal},
	}
}

// CreateConfigCode lets a machine fetch a server's config. It replaces the server's earlier code.
func (s *Store) CreateConfigCode(ctx context.Context, code ConfigCode) (ConfigCode, error) {
	s.fillIDAndTime(&code.ID, &code.CreatedAt)
	code.UUID = strings.ToLower(code.UUID)
	code.ServedAt, code.ServedTo, code.Attempts, code.Refusal = time.Time{}, "", 0, ""
	err := s.write(ctx, "create a one-time code for server "+code.ServerID, func(t *tx) error {
		err := t.upsert(ctx, "arms", "server_id", nil, configCodeColumns(&code))
		t.markChanged("arms", code.ID)
		return err
	})
	return code, err
}

// ConfigCodeByHash returns the record of a code even if it has expired, so that a refusal can say why. The fleet.NotFound error
// does not include the code.
func (s *Store) ConfigCodeByHash(ctx context.Context, codeHash string) (ConfigCode, error) {
	all, err := selectAll(ctx, s.reader, configCodeColumns, `arms WHERE code_hash = $1 AND code_hash <> ''`, codeHash)
	missing := fleet.Errorf(fleet.NotFound, "no install is waiting for this code")
	return firstRow(all, s.wrapError("look up a one-time code", err), missing)
}

// ConfigCodeOfServer returns a server's code record, even if it has expired. The error is fleet.NotFound if there is none.
func (s *Store) ConfigCodeOfServer(ctx context.Context, serverID string) (ConfigCode, error) {
	all, err := selectAll(ctx, s.reader, configCodeColumns, `arms WHERE server_id = $1`, serverID)
	missing := fleet.Errorf(fleet.NotFound, "server %s has no one-time code", serverID)
	return firstRow(all, s.wrapError("look up the one-time code of server "+serverID, err), missing)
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
func (s *Store) ExtendConfigCode(ctx context.Context, code ConfigCode, until time.Time) error {
	return s.write(ctx, "extend the install window of server "+code.ServerID, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `
			UPDATE arms SET expires_at = $2 WHERE id = $1 AND served_at = 0 AND expires_at < $2`, code.ID, toMicros(until)))
		if n > 0 {
			t.markChanged("arms", code.ID)
		}
		return err
	})
}

// RevokeConfigCode deletes a server's code, if it has one.
func (s *Store) RevokeConfigCode(ctx context.Context, serverID string) error {
	return s.write(ctx, "revoke the one-time code of server "+serverID, func(t *tx) error {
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
	return all, s.wrapError("list servers with one-time codes", err)
}
