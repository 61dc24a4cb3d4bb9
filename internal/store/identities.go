package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SignOnIdentity is a person's account at the provider of single sign-on. All writes of identities and groups take the lock of
// lockFirstAdministrator, so Person.GroupRoles is never computed from old rows.
type SignOnIdentity struct {
	ID              string
	Issuer, Subject string
	PersonID        string // "" blocks the account: its person was removed
	Name            string // of the person
	Groups          []string
	Claims          []string // the names of those that came
	RefreshToken    string
	ConfirmedAt     time.Time // when the provider last vouched for the person; zero after it refused
	ConfirmBy       time.Time // when it must do so again; never zero
	AskedAt         time.Time // when a replica began a request that has not succeeded
	Problem         string    // why the last request failed
}

// Blocked reports whether an administrator removed the identity's person.
func (i SignOnIdentity) Blocked() bool { return i.PersonID == "" }

func (s *Store) identityColumns(i *SignOnIdentity) columns {
	return columns{
		{"id", &i.ID},
		{"issuer", &i.Issuer},
		{"subject", &i.Subject},
		{"person_id", nullStringAdapter{&i.PersonID}},
		{"name", &i.Name},
		{"member_of", jsonAdapter{&i.Groups}},
		{"claims", jsonAdapter{&i.Claims}},
		s.secretTextColumn("identities", "refresh_token", &i.ID, &i.RefreshToken),
		{"confirmed_at", timeAdapter{&i.ConfirmedAt}},
		{"confirm_by", timeAdapter{&i.ConfirmBy}},
		{"asked_at", timeAdapter{&i.AskedAt}},
		{"problem", &i.Problem},
	}
}

// Identities lists all identities, sorted by name.
func (s *Store) Identities(ctx context.Context) ([]SignOnIdentity, error) {
	all, err := selectAll(ctx, s.reader, s.identityColumns, `identities ORDER BY `+s.sortKeySQL("name"))
	return all, s.wrapError("list identities", err)
}

// IdentityOf returns the identity of the person with this ID or name, also after the person was removed.
func (s *Store) IdentityOf(ctx context.Context, ref string) (SignOnIdentity, error) {
	return getByRef(ctx, s, "identity", ref, s.identityColumns, `identities WHERE person_id = $1 OR name = $1`)
}

// FindIdentity returns the identity of an account at a provider, and whether there is one.
func (s *Store) FindIdentity(ctx context.Context, issuer, subject string) (SignOnIdentity, bool, error) {
	all, err := selectAll(ctx, s.reader, s.identityColumns, `identities WHERE issuer = $1 AND subject = $2`, issuer, subject)
	if err != nil || len(all) == 0 {
		return SignOnIdentity{}, false, s.wrapError("look up an identity", err)
	}
	return all[0], true, nil
}

// CreateIdentity inserts an identity with a new person of its name. The error is fleet.Conflict if the name is taken, or if the
// account has an identity.
func (s *Store) CreateIdentity(ctx context.Context, i SignOnIdentity) (SignOnIdentity, error) {
	i.ID = fleet.NewID()
	err := s.write(ctx, "add user "+i.Name, func(t *tx) error {
		if _, err := lockFirstAdministrator(ctx, t); err != nil {
			return err
		}
		p := Person{Name: i.Name}
		if err := s.insertPerson(ctx, t, &p); err != nil {
			return err
		}
		i.PersonID = p.ID
		if err := t.insert(ctx, "identities", s.identityColumns(&i)); err != nil {
			return wrapNameTaken(err, "user", i.Name)
		}
		return s.copyToPeople(ctx, t, i)
	})
	return i, err
}

// ChangeIdentity stores and returns what change makes of an identity, which is locked meanwhile. change may run more than once.
// The error is fleet.NotFound if the identity is blocked.
func (s *Store) ChangeIdentity(ctx context.Context, id string, change func(*SignOnIdentity)) (i SignOnIdentity, err error) {
	err = s.write(ctx, "change an identity", func(t *tx) error {
		if _, err := lockFirstAdministrator(ctx, t); err != nil {
			return err
		}
		all, err := selectAll(ctx, t, s.identityColumns, `identities WHERE id = $1 AND person_id IS NOT NULL`, id)
		if err := requireRow(int64(len(all)), err, "identity", id); err != nil {
			return err
		}

		i = all[0]
		change(&i)
		if _, err := t.update(ctx, "identities", id, s.identityColumns(&i)[1:]); err != nil {
			return err
		}
		return s.copyToPeople(ctx, t, i)
	})
	return i, err
}

// blockIdentity keeps a person's identity without the person and the refresh token.
func blockIdentity(ctx context.Context, t *tx, personID string) error {
	_, err := t.ExecContext(ctx, `UPDATE identities SET person_id = NULL, refresh_token = NULL WHERE person_id = $1`, personID)
	return err
}

// RemoveBlockedIdentity forgets a blocked identity, so that its next login adds a new person.
func (s *Store) RemoveBlockedIdentity(ctx context.Context, i SignOnIdentity) error {
	return s.write(ctx, "unblock "+i.Name, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `DELETE FROM identities WHERE id = $1 AND person_id IS NULL`, i.ID))
		t.markChanged("people", "")
		return requireRow(n, err, "blocked identity", i.Name)
	})
}

// UseOnce reports whether this is the first use of a value with this hash, on any replica. It remembers the use until the value
// expires.
func (s *Store) UseOnce(ctx context.Context, hash string, until time.Time) (first bool, err error) {
	err = s.write(ctx, "record the use of a one-time value", func(t *tx) error {
		if _, err := t.ExecContext(ctx, `DELETE FROM ended_sessions WHERE expires_at <= $1`, toMicros(s.now())); err != nil {
			return err
		}
		n, err := rowsAffected(t.ExecContext(ctx, `INSERT INTO ended_sessions (hash, expires_at) VALUES ($1, $2) ON CONFLICT (hash) DO NOTHING`, hash, toMicros(until)))
		first = n > 0
		return err
	})
	return first, err
}

// IsUsed reports whether UseOnce has recorded the hash.
func (s *Store) IsUsed(ctx context.Context, hash string) (bool, error) {
	found, err := queryAll(ctx, s.reader, scanText, `SELECT hash FROM ended_sessions WHERE hash = $1`, hash)
	return len(found) > 0, s.wrapError("look up a one-time value", err)
}

// SealCookie encrypts a cookie's value for OpenCookie at any replica.
func (s *Store) SealCookie(name string, value []byte) []byte {
	return s.seal(value, "cookies", "value", name)
}

// OpenCookie returns what SealCookie sealed under the same name.
func (s *Store) OpenCookie(name string, sealed []byte) ([]byte, error) {
	return s.box.Open(sealed, sealLocation("cookies", "value", name))
}
