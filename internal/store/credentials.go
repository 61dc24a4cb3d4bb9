package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Credentials are what a person logs in with. A person who only uses single sign-on has none.
type Credentials struct {
	PersonID      string
	PasswordHash  string   // argon2id; "" until an invitation is accepted
	Factor        []byte   // the secret of TOTP; empty if there is no second factor
	FactorStep    int64    // the time step of the last accepted code
	RecoveryCodes []string // hashes of the unused ones
	Invitation    string   // sha256 of the link's code, hex; "" if there is none
	InvitedUntil  time.Time
}

// HasFactor reports whether a login needs a code.
func (c Credentials) HasFactor() bool { return len(c.Factor) > 0 }

func (s *Store) credentialColumns(c *Credentials) columns {
	return columns{
		{"person_id", &c.PersonID},
		{"password_hash", &c.PasswordHash},
		s.secretColumn("credentials", "factor", &c.PersonID, &c.Factor),
		{"factor_step", &c.FactorStep},
		{"recovery_codes", jsonAdapter{&c.RecoveryCodes}},
		{"invitation", &c.Invitation},
		{"invited_until", timeAdapter{&c.InvitedUntil}},
	}
}

// InvitePerson is like CreatePerson, and also inserts the person's credentials.
func (s *Store) InvitePerson(ctx context.Context, p Person, c Credentials) (Person, error) {
	err := s.write(ctx, "add user "+p.Name, func(t *tx) error {
		if err := s.insertPerson(ctx, t, &p); err != nil {
			return err
		}
		c.PersonID = p.ID
		return t.insert(ctx, "credentials", s.credentialColumns(&c))
	})
	return p, err
}

// Credentials returns the credentials of the person with this name. They are zero if there are none.
func (s *Store) Credentials(ctx context.Context, name string) (Credentials, error) {
	return s.findCredentials(ctx, s.reader, `person_id IN (SELECT id FROM people WHERE name = $1)`, sanitize(name))
}

// InvitedCredentials returns the credentials with this invitation, which may have expired. They are zero if there are none.
func (s *Store) InvitedCredentials(ctx context.Context, invitation string) (Credentials, error) {
	return s.findCredentials(ctx, s.reader, `invitation = $1`, invitation)
}

func (s *Store) findCredentials(ctx context.Context, q queryer, where, arg string) (Credentials, error) {
	all, err := selectAll(ctx, q, s.credentialColumns, `credentials WHERE `+where, arg)
	if err != nil || len(all) == 0 {
		return Credentials{}, s.wrapError("read credentials", err)
	}
	return all[0], nil
}

// ChangeCredentials stores what change makes of a person's credentials. They are locked meanwhile, so of two requests with the
// same code the second sees it used. change may run more than once.
func (s *Store) ChangeCredentials(ctx context.Context, p Person, change func(*Credentials) error) error {
	return s.write(ctx, "change the login of "+p.Name, func(t *tx) error { return s.changeCredentials(ctx, t, p, change) })
}

// ResetCredentials is like ChangeCredentials. It also ends the person's sessions and logins on the command line, and forgets
// that they have logged in.
func (s *Store) ResetCredentials(ctx context.Context, p Person, change func(*Credentials) error) error {
	return s.write(ctx, "reset the login of "+p.Name, func(t *tx) error {
		if _, err := t.update(ctx, "people", p.ID, columns{{"login_at", 0}}); err != nil {
			return err
		}
		if err := s.changeCredentials(ctx, t, p, change); err != nil {
			return err
		}
		return deleteSessions(ctx, t, p.ID, "")
	})
}

func (s *Store) changeCredentials(ctx context.Context, t *tx, p Person, change func(*Credentials) error) error {
	n, err := rowsAffected(t.ExecContext(ctx, `UPDATE credentials SET factor_step = factor_step WHERE person_id = $1`, p.ID))
	if err != nil {
		return err
	}
	if n == 0 {
		return fleet.Errorf(fleet.Refused, "%s has no local password", p.Name).WithHint("the SSO provider manages this login")
	}
	c, err := s.findCredentials(ctx, t, `person_id = $1`, p.ID)
	if err != nil {
		return err
	}
	if err := change(&c); err != nil {
		return err
	}

	query, args := s.credentialColumns(&c)[1:].updateWhere("credentials", "person_id = $?", p.ID)
	_, err = t.ExecContext(ctx, query, args...)
	t.markChanged("people", p.ID)
	return err
}
