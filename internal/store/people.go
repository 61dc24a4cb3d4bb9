package store

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// Person is a user who logs in by their own name.
type Person struct {
	ID        string
	Name      string
	Roles     rights.Set // given by an administrator
	CreatedAt time.Time
	LoginAt   time.Time // zero: no login since the person was added or reset

	// The store copies these from the person's SignOnIdentity, if there is one.
	GroupRoles rights.Set // given to the person's groups
	ConfirmBy  time.Time  // zero for a person without single sign-on
}

// Rights returns what the person may do.
func (p Person) Rights() rights.Set {
	if len(p.GroupRoles) == 0 {
		return p.Roles
	}
	return slices.Concat(p.Roles, p.GroupRoles)
}

func personColumns(p *Person) columns {
	return columns{
		{"id", &p.ID},
		{"name", &p.Name},
		{"roles", jsonAdapter{&p.Roles}},
		{"created_at", timeAdapter{&p.CreatedAt}},
		{"login_at", timeAdapter{&p.LoginAt}},
		{"group_roles", jsonAdapter{&p.GroupRoles}},
		{"confirm_by", timeAdapter{&p.ConfirmBy}},
	}
}

// CreatePerson inserts a person. The error is fleet.Conflict if a person or token has the name.
func (s *Store) CreatePerson(ctx context.Context, p Person) (Person, error) {
	err := s.write(ctx, "add user "+p.Name, func(t *tx) error { return s.insertPerson(ctx, t, &p) })
	return p, err
}

func (s *Store) insertPerson(ctx context.Context, t *tx, p *Person) error {
	if err := t.claimActorName(ctx, p.Name); err != nil {
		return err
	}
	s.fillIDAndTime(&p.ID, &p.CreatedAt)
	t.markChanged("people", p.ID)
	return wrapNameTaken(t.insert(ctx, "people", personColumns(p)), "user", p.Name)
}

// Person returns the person with this ID or name.
func (s *Store) Person(ctx context.Context, ref string) (Person, error) {
	return getByRef(ctx, s, "user", ref, personColumns, `people WHERE id = $1 OR name = $1`)
}

// People lists all people, sorted by name.
func (s *Store) People(ctx context.Context) ([]Person, error) {
	all, err := selectAll(ctx, s.reader, personColumns, `people ORDER BY `+s.sortKeySQL("name"))
	return all, s.wrapError("list users", err)
}

// SetPersonRoles replaces a person's roles. The error is fleet.Conflict if they are no longer p.Roles, and fleet.Refused if no
// administrator would be left.
func (s *Store) SetPersonRoles(ctx context.Context, p Person, roles rights.Set) error {
	return s.write(ctx, "change user "+p.Name, func(t *tx) error {
		return keepAdministrator(ctx, t, p, func() error {
			if err := s.notePersonChange(ctx, t, p.ID, func(p *Person) { p.Roles = roles }); err != nil {
				return err
			}
			t.watch(ctx, "people", p.ID)
			n, err := rowsAffected(t.ExecContext(ctx, `UPDATE people SET roles = $3 WHERE id = $1 AND roles = $2`, p.ID, mustJSON(p.Roles), mustJSON(roles)))
			if err == nil && n == 0 {
				return fleet.Errorf(fleet.Conflict, "%s was modified or removed concurrently", p.Name).WithHint("try again")
			}
			t.markChanged("people", p.ID)
			return err
		})
	})
}

// RemovePerson deletes a person with their credentials, sessions and tokens, and returns the names of the tokens. The error is
// fleet.Refused if no administrator would be left.
func (s *Store) RemovePerson(ctx context.Context, p Person) (tokens []string, err error) {
	err = s.write(ctx, "remove user "+p.Name, func(t *tx) error {
		return keepAdministrator(ctx, t, p, func() error {
			if tokens, err = endAccess(ctx, t, p.ID); err != nil {
				return err
			}
			if err := blockIdentity(ctx, t, p.ID); err != nil {
				return err
			}
			if err := s.notePersonChange(ctx, t, p.ID, func(p *Person) { *p = Person{} }); err != nil {
				return err
			}
			t.watch(ctx, "people", p.ID)
			n, err := rowsAffected(t.ExecContext(ctx, `DELETE FROM people WHERE id = $1`, p.ID))
			t.markChanged("people", p.ID)
			return requireRow(n, err, "user", p.Name)
		})
	})
	return tokens, err
}

// EndAccess deletes a person's sessions and tokens, and returns the names of the tokens.
func (s *Store) EndAccess(ctx context.Context, p Person) (tokens []string, err error) {
	err = s.write(ctx, "revoke the sessions and tokens of "+p.Name, func(t *tx) error {
		tokens, err = endAccess(ctx, t, p.ID)
		return err
	})
	return tokens, err
}

func endAccess(ctx context.Context, t *tx, personID string) (tokens []string, err error) {
	if tokens, err = t.removeTokensOf(ctx, personID, false); err != nil {
		return nil, err
	}
	return tokens, deleteSessions(ctx, t, personID, "")
}

// keepAdministrator makes a change to p, and refuses it if it leaves nobody with all rights.
func keepAdministrator(ctx context.Context, t *tx, p Person, change func() error) error {
	state, err := lockFirstAdministrator(ctx, t)
	if err != nil {
		return err
	}
	if !state.Disabled() {
		return change()
	}

	before, err := hasAdministrator(ctx, t)
	if err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	if after, err := hasAdministrator(ctx, t); err != nil || after || !before {
		return err
	}
	return fleet.Errorf(fleet.Refused, "%s is the last administrator with full permissions, and admin is disabled: you would be locked out", p.Name).
		WithHint("first make another user a global administrator with permission to read secrets, and have them log in")
}

// hasAdministrator reports whether a person has all rights, has proven that they can log in, and was not refused by the
// provider of single sign-on since.
func hasAdministrator(ctx context.Context, q queryer) (bool, error) {
	people, err := selectAll(ctx, q, personColumns, `people WHERE login_at <> 0 AND NOT EXISTS (
		SELECT 1 FROM identities WHERE person_id = people.id AND confirmed_at = 0)`)
	return slices.ContainsFunc(people, func(p Person) bool { return p.Rights().Covers(rights.All()) }), err
}

// PeopleWith returns the names of the users who have a level in a cluster, or everywhere.
func (s *Store) PeopleWith(ctx context.Context, need rights.Level, clusterID string) (names []string, err error) {
	people, err := s.People(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range people {
		if p.Rights().Allows(need, clusterID) {
			names = append(names, p.Name)
		}
	}
	first, err := s.FirstAdministrator(ctx)
	if err == nil && !first.Disabled() {
		names = append(names, rights.FirstAdministrator)
	}
	return names, err
}
