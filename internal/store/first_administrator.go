package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// Generation is the state of the first administrator's login. Its sessions are signed cookies, which name the generation that
// they began in and end with it. The first generation is "", as in the cookies of earlier releases.
type Generation string

const (
	generationSetting            = "first-administrator"
	generationOff     Generation = "off"
)

// Disabled reports whether the first administrator is switched off.
func (g Generation) Disabled() bool { return g == generationOff }

// FirstAdministrator returns the current generation.
func (s *Store) FirstAdministrator(ctx context.Context) (Generation, error) {
	value, err := s.Setting(ctx, generationSetting)
	return Generation(value), err
}

// lockFirstAdministrator returns the current generation. Transactions that could take the last administrator away wait here for
// each other.
func lockFirstAdministrator(ctx context.Context, t *tx) (g Generation, err error) {
	err = t.QueryRowContext(ctx, `
		INSERT INTO settings (name, value) VALUES ($1, '') ON CONFLICT (name) DO UPDATE SET value = settings.value RETURNING value`,
		generationSetting).Scan(&g)
	return g, err
}

// DisableFirstAdministrator switches the first administrator off. The error is fleet.Refused if no person could take over.
func (s *Store) DisableFirstAdministrator(ctx context.Context) error {
	return s.write(ctx, "disable admin", func(t *tx) error {
		if _, err := lockFirstAdministrator(ctx, t); err != nil {
			return err
		}
		ok, err := hasAdministrator(ctx, t)
		if err != nil {
			return err
		}
		if !ok {
			return fleet.Errorf(fleet.Refused, "no other administrator with full permissions has logged in yet: you would be locked out").
				WithHint("first make a user a global administrator with permission to read secrets, and have them log in")
		}
		if _, err := t.removeTokensOf(ctx, rights.FirstAdministrator, true); err != nil {
			return err
		}
		if err := s.noteLostRights(ctx, t, HeldRights{Holder: rights.FirstAdministrator, Roles: rights.All()}, nil); err != nil {
			return err
		}
		return setSetting(ctx, t, generationSetting, string(generationOff))
	})
}

// EnableFirstAdministrator switches the first administrator on, in a new generation.
func (s *Store) EnableFirstAdministrator(ctx context.Context) error {
	return s.SetSetting(ctx, generationSetting, fleet.NewID())
}

// EndSignedSessions ends all sessions of the first administrator.
func (s *Store) EndSignedSessions(ctx context.Context) error {
	return s.write(ctx, "revoke the sessions of admin", func(t *tx) error { return endSignedSessions(ctx, t) })
}

func endSignedSessions(ctx context.Context, t *tx) error {
	if g, err := lockFirstAdministrator(ctx, t); err != nil || g.Disabled() {
		return err
	}
	if _, err := t.removeTokensOf(ctx, rights.FirstAdministrator, true); err != nil {
		return err
	}
	return setSetting(ctx, t, generationSetting, fleet.NewID())
}

// EndSignedSession marks a session of the first administrator as ended until its cookie would have expired anyway.
func (s *Store) EndSignedSession(ctx context.Context, hash string, until time.Time) error {
	return s.write(ctx, "revoke a session", func(t *tx) error {
		if _, err := t.ExecContext(ctx, `DELETE FROM ended_sessions WHERE expires_at <= $1`, toMicros(s.now())); err != nil {
			return err
		}
		_, err := t.ExecContext(ctx, `INSERT INTO ended_sessions (hash, expires_at) VALUES ($1, $2) ON CONFLICT (hash) DO NOTHING`, hash, toMicros(until))
		return err
	})
}

// IsSignedSessionEnded reports whether a session of the first administrator was ended, alone or with its generation.
func (s *Store) IsSignedSessionEnded(ctx context.Context, hash string, g Generation) (bool, error) {
	if g.Disabled() { // whoever knows the password can sign any cookie
		return true, nil
	}
	all, err := queryAll(ctx, s.reader, scanText, `
		SELECT hash FROM ended_sessions WHERE hash = $1 UNION ALL SELECT value FROM settings WHERE name = '`+generationSetting+`' AND value <> $2`,
		hash, string(g))
	return len(all) > 0, s.wrapError("check whether a session was revoked", err)
}
