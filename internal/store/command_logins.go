package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// CommandLogin is a login of the command line that a person has confirmed.
type CommandLogin struct {
	Hash      string // sha256 of its code, hex
	PersonID  string
	Challenge string // of PKCE (RFC 7636)
	Computer  string
	ExpiresAt time.Time
}

func commandLoginColumns(l *CommandLogin) columns {
	return columns{
		{"hash", &l.Hash},
		{"person_id", &l.PersonID},
		{"challenge", &l.Challenge},
		{"computer", &l.Computer},
		{"expires_at", timeAdapter{&l.ExpiresAt}},
	}
}

// AddCommandLogin stores a login. It replaces the person's earlier one for the same computer, and deletes the expired ones.
func (s *Store) AddCommandLogin(ctx context.Context, l CommandLogin, now time.Time) error {
	return s.write(ctx, "confirm a login", func(t *tx) error {
		_, err := t.ExecContext(ctx, `DELETE FROM command_logins WHERE expires_at <= $1 OR person_id = $2 AND computer = $3`, toMicros(now), l.PersonID, l.Computer)
		if err != nil {
			return err
		}
		return t.insert(ctx, "command_logins", commandLoginColumns(&l))
	})
}

// TakeCommandLogin deletes a login and returns it. Of concurrent calls, only one succeeds. The error is fleet.NotFound if the
// login is unknown or has expired.
func (s *Store) TakeCommandLogin(ctx context.Context, hash string, now time.Time) (CommandLogin, error) {
	gone := fleet.Errorf(fleet.NotFound, "the login no longer exists")
	found, err := selectAll(ctx, s.reader, commandLoginColumns, `command_logins WHERE hash = $1 AND expires_at > $2`, hash, toMicros(now))
	if err != nil {
		return CommandLogin{}, s.wrapError("look up a login", err)
	}
	if len(found) == 0 { // anybody can send a code, so a wrong one must not cost a write
		return CommandLogin{}, gone
	}

	return found[0], s.write(ctx, "finish a login", func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `DELETE FROM command_logins WHERE hash = $1`, hash))
		if err == nil && n == 0 {
			return gone
		}
		return err
	})
}
