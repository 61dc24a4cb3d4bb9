package access

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// People lists the first administrator, and then all people by name.
func (a *Access) People(ctx context.Context) ([]client.Person, error) {
	people, err := a.store.People(ctx)
	if err != nil {
		return nil, err
	}
	return a.describePeople(ctx, append([]store.Person{firstAdministratorPerson}, people...))
}

// HasPeople reports whether somebody other than the first administrator might log in.
func (a *Access) HasPeople(ctx context.Context) bool {
	people, err := a.store.People(ctx)
	return err != nil || len(people) > 0
}

// Person returns the person with this ID or name, or the first administrator.
func (a *Access) Person(ctx context.Context, ref string) (client.Person, error) {
	p, err := a.findPerson(ctx, ref)
	if err != nil {
		return client.Person{}, err
	}
	all, err := a.describePeople(ctx, []store.Person{p})
	if err != nil {
		return client.Person{}, err
	}
	return all[0], nil
}

func (a *Access) findPerson(ctx context.Context, ref string) (store.Person, error) {
	if ref == rights.FirstAdministrator {
		return firstAdministratorPerson, nil
	}
	return a.store.Person(ctx, ref)
}

func (a *Access) describePeople(ctx context.Context, people []store.Person) ([]client.Person, error) {
	names, err := a.store.ClusterNames(ctx)
	if err != nil {
		return nil, err
	}
	tokens, err := a.store.Tokens(ctx)
	if err != nil {
		return nil, err
	}
	tokensOf := map[string][]string{}
	for _, t := range tokens {
		if t.OwnerID != rights.FirstAdministrator { // those outlast it
			tokensOf[t.OwnerID] = append(tokensOf[t.OwnerID], t.Name)
		}
	}

	all := make([]client.Person, len(people))
	for i, p := range people {
		c, err := a.store.Credentials(ctx, p.Name)
		if err != nil {
			return nil, err
		}
		all[i] = client.Person{
			ID: p.ID, Name: p.Name, Roles: NameBindings(p.Roles, names), GroupRoles: NameBindings(p.GroupRoles, names), Login: a.loginOf(ctx, p, c),
			CreatedAt: p.CreatedAt, LoginAt: p.LoginAt, InvitedUntil: c.InvitedUntil, Tokens: tokensOf[p.ID],
		}
	}
	return all, nil
}

func (a *Access) loginOf(ctx context.Context, p store.Person, c store.Credentials) client.PersonLogin {
	switch {
	case p.ID == rights.FirstAdministrator && a.FirstAdministratorDisabled(ctx):
		return client.LoginSwitchedOff
	case p.ID == rights.FirstAdministrator:
		return client.LoginPassword
	case c.PersonID == "":
		return client.LoginSingleSignOn
	case c.PasswordHash == "" && a.now().Before(c.InvitedUntil):
		return client.LoginInvited
	case c.PasswordHash == "":
		return client.LoginInvitationExpired
	case c.HasFactor():
		return client.LoginPasswordAndCode
	}
	return client.LoginPassword
}
