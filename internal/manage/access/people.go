package access

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// personName allows e-mail addresses. A name becomes the common name of certificates, which has at most 64 characters. Without a
// colon it cannot be one of Kubernetes' "system:" names.
var personName = regexp.MustCompile(`^[a-z0-9]([a-z0-9._+@-]{0,62}[a-z0-9])?$`)

// CheckPersonName returns a fleet.Invalid error unless a person can have this name.
func CheckPersonName(name string) error {
	if !personName.MatchString(name) {
		return fleet.Errorf(fleet.Invalid, "invalid username %.70q", name).
			WithHint("use 1 to 64 characters (a-z, 0-9, . _ + @ -), starting and ending with a letter or digit")
	}
	if slices.Contains(reservedActors, name) || fleet.IsID(name) { // in commands, an ID wins over a name
		return fleet.Errorf(fleet.Invalid, "user %s could be confused with another actor in events", name).WithHint("choose another name")
	}
	return nil
}

// UpdatePerson gives a person roles. Each replaces the role in its cluster, or the role everywhere; client.NoRole takes it away.
func (a *Access) UpdatePerson(ctx context.Context, ref string, u client.PersonUpdate) (client.Person, error) {
	p, err := a.managedPerson(ctx, ref)
	if err != nil {
		return client.Person{}, err
	}
	if len(u.Roles) == 0 || len(u.Roles) > maxBindings {
		return client.Person{}, fleet.Errorf(fleet.Invalid, "a change requires 1 to %d roles, got %d", maxBindings, len(u.Roles))
	}
	names, err := a.store.ClusterNames(ctx)
	if err != nil {
		return client.Person{}, err
	}
	before := NameBindings(p.Roles, names)
	roles, err := a.replaceRoles(ctx, p.Name, before, u.Roles)
	if err != nil {
		return client.Person{}, err
	}
	if err := CheckCovers(ctx, roles); err != nil {
		return client.Person{}, err
	}

	if err := a.store.SetPersonRoles(ctx, p, roles); err != nil {
		return client.Person{}, err
	}
	text := fmt.Sprintf("%s is now %s (before: %s)", p.Name, DescribeBindings(NameBindings(roles, names)), DescribeBindings(before))
	if err := a.record(ctx, "person.update", p, text); err != nil {
		return client.Person{}, err
	}
	return a.Person(ctx, p.ID)
}

// replaceRoles returns a person's bindings after the changes.
func (a *Access) replaceRoles(ctx context.Context, person string, bindings, changes []client.RoleBinding) (rights.Set, error) {
	for _, change := range changes {
		where := "globally"
		if change.Cluster != "" {
			cluster, err := a.store.Cluster(ctx, change.Cluster)
			if err != nil {
				return nil, err
			}
			change.Cluster, where = cluster.Name, "in "+cluster.Name
		}
		others := slices.DeleteFunc(slices.Clone(bindings), func(b client.RoleBinding) bool { return b.Cluster == change.Cluster })
		switch {
		case change.Role != client.NoRole:
			others = append(others, change)
		case len(others) == len(bindings): // success would suggest that the person is out of that cluster
			return nil, fleet.Errorf(fleet.Invalid, "%s has no role granted %s; current roles: %s", person, where, DescribeBindings(bindings)).
				WithHint("remove a role in the scope where it was granted")
		}
		bindings = others
	}
	return a.ResolveBindings(ctx, bindings)
}

// RemovePerson deletes a person, and ends their sessions and tokens. It returns the person and the names of the tokens.
func (a *Access) RemovePerson(ctx context.Context, ref string) (p store.Person, tokens []string, err error) {
	if p, err = a.managedPerson(ctx, ref); err != nil {
		return p, nil, err
	}
	if tokens, err = a.store.RemovePerson(ctx, p); err != nil {
		return p, nil, err
	}
	return p, tokens, a.record(ctx, "person.remove", p, "removed user "+p.Name+endedTokens(tokens))
}

// EndAccess ends all sessions and tokens of a person, and records the reason. It returns the names of the tokens. It checks no
// rights.
func (a *Access) EndAccess(ctx context.Context, p store.Person, reason string) (tokens []string, err error) {
	if tokens, err = a.store.EndAccess(ctx, p); err != nil {
		return nil, err
	}
	return tokens, a.record(ctx, "person.end-access", p, "revoked the sessions of "+p.Name+": "+reason+endedTokens(tokens))
}

func endedTokens(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return "; revoked tokens: " + strings.Join(names, ", ")
}

// managedPerson returns a person whom the caller may change. The caller needs every right that the person has, because a reset
// hands the account over.
func (a *Access) managedPerson(ctx context.Context, ref string) (store.Person, error) {
	if ref == rights.FirstAdministrator {
		return store.Person{}, fleet.Errorf(fleet.Refused, "admin is built in and uses the manager's password").
			WithHint("it can only be disabled")
	}
	p, err := a.store.Person(ctx, ref)
	if err != nil {
		return p, err
	}
	return p, CheckCovers(ctx, p.Rights())
}

// MayChange reports whether the caller has every right of a person, or of the first administrator. Pages use it to decide what
// they offer.
func (a *Access) MayChange(ctx context.Context, ref string) bool {
	p, err := a.findPerson(ctx, ref)
	return err == nil && rights.CallerOf(ctx).Rights.Covers(p.Rights())
}

// isCaller reports whether the request comes from this person, or from a token of theirs.
func isCaller(ctx context.Context, personID string) bool {
	c := rights.CallerOf(ctx)
	return c != nil && c.PersonID == personID
}

// record writes the event of a change to a person.
func (a *Access) record(ctx context.Context, verb string, p store.Person, text string) error {
	return a.store.Audit(ctx, cmp.Or(Actor(ctx), "talos-manager"), verb, "person", p.ID, text)
}
