package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// Session is a person's login in one browser. Only the hash of its cookie is stored.
type Session struct {
	Hash      string // sha256 of the cookie's value, hex
	Person    Person
	Login     rights.Login
	Address   string // at the login
	Browser   string // "Firefox on Linux"
	StartedAt time.Time
	SeenAt    time.Time // to the minute
}

// ID returns the short name of a session in lists and commands.
func (s Session) ID() string { return s.Hash[:12] }

// requestSessionColumns lists what each request needs.
func requestSessionColumns(s *Session) columns {
	return append(personColumns(&s.Person),
		column{"login", &s.Login}, column{"started_at", timeAdapter{&s.StartedAt}}, column{"seen_at", timeAdapter{&s.SeenAt}})
}

func sessionColumns(s *Session) columns {
	return append(requestSessionColumns(s), column{"hash", &s.Hash}, column{"address", &s.Address}, column{"browser", &s.Browser})
}

const sessionsFrom = `sessions JOIN people ON people.id = sessions.person_id`

// AddSession inserts a session and notes the person's login. It deletes all sessions that started before oldest.
func (s *Store) AddSession(ctx context.Context, session Session, oldest time.Time) error {
	p, at := session.Person, toMicros(session.StartedAt)
	return s.write(ctx, "start a session of "+p.Name, func(t *tx) error {
		n, err := t.update(ctx, "people", p.ID, columns{{"login_at", at}})
		if err := requireRow(n, err, "user", p.Name); err != nil {
			return err
		}
		if _, err := t.ExecContext(ctx, `DELETE FROM sessions WHERE started_at < $1`, toMicros(oldest)); err != nil {
			return err
		}
		t.markChanged("sessions", p.ID)
		return t.insert(ctx, "sessions", columns{
			{"hash", session.Hash},
			{"person_id", p.ID},
			{"login", session.Login},
			{"address", session.Address},
			{"browser", session.Browser},
			{"started_at", at},
			{"seen_at", at},
		})
	})
}

// Session returns the session with this hash, without its address and browser, and whether it exists. It may have expired.
func (s *Store) Session(ctx context.Context, hash string) (Session, bool, error) {
	all, err := selectAll(ctx, s.reader, requestSessionColumns, sessionsFrom+` WHERE sessions.hash = $1`, hash)
	if err != nil || len(all) == 0 {
		return Session{}, false, s.wrapError("look up a session", err)
	}
	all[0].Hash = hash
	return all[0], true, nil
}

// Sessions lists the sessions of a person, or of all if personID is "". The last used comes first. Some may have expired.
func (s *Store) Sessions(ctx context.Context, personID string) ([]Session, error) {
	all, err := selectAll(ctx, s.reader, sessionColumns, sessionsFrom+` WHERE $1 IN ('', person_id) ORDER BY seen_at DESC, hash`, personID)
	return all, s.wrapError("list sessions", err)
}

// TouchSession records the use of a session.
func (s *Store) TouchSession(ctx context.Context, hash string, now time.Time) error {
	return s.write(ctx, "record the use of a session", func(t *tx) error {
		_, err := t.ExecContext(ctx, `UPDATE sessions SET seen_at = $2 WHERE hash = $1`, hash, toMicros(now))
		return err
	})
}

// RemoveSession ends a session.
func (s *Store) RemoveSession(ctx context.Context, session Session) error {
	return s.write(ctx, "revoke a session", func(t *tx) error {
		_, err := t.ExecContext(ctx, `DELETE FROM sessions WHERE hash = $1`, session.Hash)
		t.markChanged("sessions", session.Person.ID)
		return err
	})
}

// RemoveSessions ends all sessions of a person, except the one with the hash keep.
func (s *Store) RemoveSessions(ctx context.Context, p Person, keep string) error {
	return s.write(ctx, "revoke the sessions of "+p.Name, func(t *tx) error { return deleteSessions(ctx, t, p.ID, keep) })
}

// deleteSessions also ends the person's logins on the command line, which a stolen session could have confirmed.
func deleteSessions(ctx context.Context, t *tx, personID, keep string) error {
	if _, err := t.removeTokensOf(ctx, personID, true); err != nil {
		return err
	}
	_, err := t.ExecContext(ctx, `DELETE FROM sessions WHERE person_id = $1 AND hash <> $2`, personID, keep)
	t.markChanged("sessions", personID)
	return err
}

// endAllLogins ends every session, login on the command line, and invitation. A backup has some that were ended or used after
// it was made.
func endAllLogins(ctx context.Context, t *tx) error {
	for _, statement := range []string{
		`DELETE FROM sessions`, `DELETE FROM command_logins`, `DELETE FROM role_tokens WHERE login`,
		`UPDATE credentials SET invitation = '', invited_until = 0`,
	} {
		if _, err := t.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return endSignedSessions(ctx, t)
}
