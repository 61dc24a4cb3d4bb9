package access

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/signon"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Groups lists the groups that have roles, and then those that people came with.
func (a *Access) Groups(ctx context.Context) ([]client.Group, error) {
	mapped, err := a.store.Groups(ctx)
	if err != nil {
		return nil, err
	}
	identities, err := a.store.Identities(ctx)
	if err != nil {
		return nil, err
	}
	clusters, err := a.store.ClusterNames(ctx)
	if err != nil {
		return nil, err
	}

	members := map[string][]string{}
	for _, i := range slices.DeleteFunc(identities, store.SignOnIdentity.Blocked) {
		for _, name := range i.Groups {
			members[name] = append(members[name], i.Name)
		}
	}
	groups := []client.Group{}
	for _, g := range mapped {
		groups = append(groups, client.Group{Name: g.Name, Roles: NameBindings(g.Roles, clusters), People: members[g.Name]})
		delete(members, g.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		groups = append(groups, client.Group{Name: name, Roles: []client.RoleBinding{}, People: members[name]})
	}
	return groups, nil
}

// SetGroup gives roles to a group of the provider. They count for the next request of each member.
func (a *Access) SetGroup(ctx context.Context, change client.GroupChange) (client.Group, error) {
	if err := signon.CheckGroup(change.Name); err != nil {
		return client.Group{}, fleet.Errorf(fleet.Invalid, "%w", err)
	}
	if len(change.Roles) == 0 || len(change.Roles) > maxBindings {
		return client.Group{}, fleet.Errorf(fleet.Invalid, "a change requires 1 to %d roles, got %d", maxBindings, len(change.Roles))
	}
	old, err := a.groupRoles(ctx, change.Name)
	if err != nil {
		return client.Group{}, err
	}
	clusters, err := a.store.ClusterNames(ctx)
	if err != nil {
		return client.Group{}, err
	}

	roles, err := a.replaceRoles(ctx, "group "+change.Name, NameBindings(old, clusters), change.Roles)
	if err != nil {
		return client.Group{}, err
	}
	if err := a.replaceGroup(ctx, "group.set", store.Group{Name: change.Name, Roles: roles}, old); err != nil {
		return client.Group{}, err
	}

	groups, err := a.Groups(ctx)
	if i := slices.IndexFunc(groups, func(g client.Group) bool { return g.Name == change.Name }); i >= 0 {
		return groups[i], nil
	}
	return client.Group{Name: change.Name, Roles: []client.RoleBinding{}}, err
}

// RemoveGroup takes all roles from a group. Its members keep those of their other groups, and those given by hand.
func (a *Access) RemoveGroup(ctx context.Context, name string) error {
	old, err := a.groupRoles(ctx, name)
	if err != nil {
		return err
	}
	if len(old) == 0 {
		return fleet.Errorf(fleet.NotFound, "no group %.80q has a role", name).WithHint("names must match exactly")
	}
	return a.replaceGroup(ctx, "group.remove", store.Group{Name: name}, old)
}

func (a *Access) groupRoles(ctx context.Context, names ...string) (rights.Set, error) {
	all, err := a.store.Groups(ctx)
	return store.RolesOfGroups(all, names...), err
}

// replaceGroup stores g. The caller needs the rights that it gives, and those that it takes away.
func (a *Access) replaceGroup(ctx context.Context, verb string, g store.Group, old rights.Set) error {
	if err := CheckCovers(ctx, slices.Concat(g.Roles, old)); err != nil {
		return err
	}
	clusters, err := a.store.ClusterNames(ctx)
	if err != nil {
		return err
	}
	if err := a.store.SetGroup(ctx, g, old); err != nil {
		return err
	}
	text := fmt.Sprintf("group %s now grants %s; before: %s", g.Name, DescribeBindings(NameBindings(g.Roles, clusters)), DescribeBindings(NameBindings(old, clusters)))
	return a.store.Audit(ctx, cmp.Or(Actor(ctx), "talos-manager"), verb, "group", g.Name, text)
}

// Identities lists the accounts of the provider that have logged in.
func (a *Access) Identities(ctx context.Context) ([]client.Identity, error) {
	all, err := a.store.Identities(ctx)
	identities := make([]client.Identity, len(all))
	for n, i := range all {
		identities[n] = client.Identity{
			Person: i.Name, Issuer: i.Issuer, Subject: i.Subject, Groups: i.Groups, Claims: i.Claims, ConfirmedAt: i.ConfirmedAt,
			Blocked: i.Blocked(), Problem: a.identityProblem(i),
		}
	}
	return identities, err
}

// identityProblem returns what an administrator should know about i, or "".
func (a *Access) identityProblem(i store.SignOnIdentity) string {
	switch {
	case i.Blocked():
		return ""
	case !a.isOfProvider(i):
		return "the manager no longer uses the provider " + i.Issuer
	case i.Problem != "":
		return i.Problem
	case i.RefreshToken == "":
		return "no refresh token was issued, so a login lasts 15 minutes: allow this client the scope offline_access and the grant refresh_token, " +
			"and check the settings oidc-scopes and oidc-consent"
	case a.SignOn.Config().Issuer != signon.Google && !slices.Contains(i.Claims, a.SignOn.Config().GroupsClaim): // Google never sends groups
		return "the claim " + a.SignOn.Config().GroupsClaim + " is missing"
	}
	return ""
}

// UnblockIdentity lets a person who was removed log in again, as a new person with the roles of their groups. The caller needs those.
func (a *Access) UnblockIdentity(ctx context.Context, name string) error {
	i, err := a.store.IdentityOf(ctx, name)
	if err != nil {
		return err
	}
	if !i.Blocked() {
		return fleet.Errorf(fleet.Conflict, "%s is not blocked", i.Name)
	}
	roles, err := a.groupRoles(ctx, i.Groups...)
	if err != nil {
		return err
	}
	if err := CheckCovers(ctx, roles); err != nil {
		return err
	}

	if err := a.store.RemoveBlockedIdentity(ctx, i); err != nil {
		return err
	}
	return a.record(ctx, "person.unblock", store.Person{Name: i.Name}, i.Name+" can log in with SSO again")
}
