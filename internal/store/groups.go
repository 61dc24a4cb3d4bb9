package store

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// Group is a group at the provider of single sign-on, with the roles that it gives here.
type Group struct {
	Name  string
	Roles rights.Set
}

func groupColumns(g *Group) columns {
	return columns{{"name", &g.Name}, {"roles", jsonAdapter{&g.Roles}}}
}

// Groups lists the groups that have roles.
func (s *Store) Groups(ctx context.Context) ([]Group, error) {
	all, err := selectGroups(ctx, s.reader)
	return all, s.wrapError("list groups", err)
}

func selectGroups(ctx context.Context, q queryer) ([]Group, error) {
	return selectAll(ctx, q, groupColumns, `role_groups ORDER BY name`)
}

// RolesOfGroups returns the roles that the groups with these names give together.
func RolesOfGroups(all []Group, names ...string) (roles rights.Set) {
	for _, g := range all {
		if !slices.Contains(names, g.Name) {
			continue
		}
		for _, b := range g.Roles {
			if !slices.Contains(roles, b) {
				roles = append(roles, b)
			}
		}
	}
	return roles
}

// SetGroup replaces the roles of a group, and with them the rights of its members. A group without roles is deleted. The error is
// ErrStale if the group's roles are no longer old, and fleet.Refused if no administrator would be left.
func (s *Store) SetGroup(ctx context.Context, g Group, old rights.Set) error {
	return s.write(ctx, "change group "+g.Name, func(t *tx) error {
		return keepAdministrator(ctx, t, Person{Name: "group " + g.Name}, func() error {
			t.watch(ctx, "role_groups", g.Name)
			if err := replaceGroup(ctx, t, g, old); err != nil {
				return err
			}
			all, err := selectAll(ctx, t, s.identityColumns, `identities WHERE person_id IS NOT NULL`)
			if err != nil {
				return err
			}
			return s.copyToPeople(ctx, t, slices.DeleteFunc(all, func(i SignOnIdentity) bool { return !slices.Contains(i.Groups, g.Name) })...)
		})
	})
}

func replaceGroup(ctx context.Context, t *tx, g Group, old rights.Set) error {
	all, err := selectGroups(ctx, t)
	if err != nil {
		return err
	}
	if !slices.Equal(RolesOfGroups(all, g.Name), old) {
		return ErrStale
	}

	t.markChanged("role_groups", "")
	if _, err := t.ExecContext(ctx, `DELETE FROM role_groups WHERE name = $1`, g.Name); err != nil || len(g.Roles) == 0 {
		return err
	}
	return t.insert(ctx, "role_groups", groupColumns(&g))
}

// copyToPeople updates Person.GroupRoles and Person.ConfirmBy.
func (s *Store) copyToPeople(ctx context.Context, t *tx, identities ...SignOnIdentity) error {
	groups, err := selectGroups(ctx, t)
	if err != nil {
		return err
	}
	for _, i := range identities {
		roles := RolesOfGroups(groups, i.Groups...)
		if err := s.notePersonChange(ctx, t, i.PersonID, func(p *Person) { p.GroupRoles = roles }); err != nil {
			return err
		}
		if _, err := t.update(ctx, "people", i.PersonID, columns{{"group_roles", jsonAdapter{&roles}}, {"confirm_by", timeAdapter{&i.ConfirmBy}}}); err != nil {
			return err
		}
		t.markChanged("people", i.PersonID)
	}
	return nil
}
