package access

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

var firstAdministratorPerson = store.Person{ID: rights.FirstAdministrator, Name: rights.FirstAdministrator, Roles: rights.All()}

// DisableFirstAdministrator ends the first administrator's sessions, and refuses its password and login links from now on. Its
// tokens keep working. Only the manager's host can switch it on again.
func (a *Access) DisableFirstAdministrator(ctx context.Context) error {
	if err := CheckCovers(ctx, rights.All()); err != nil {
		return err
	}
	if err := a.store.DisableFirstAdministrator(ctx); err != nil {
		return err
	}
	a.disabled.Store(true)
	return a.record(ctx, "person.disable-admin", firstAdministratorPerson, "disabled admin")
}

// FirstAdministratorDisabled reports whether the first administrator is switched off.
func (a *Access) FirstAdministratorDisabled(ctx context.Context) bool {
	_, err := a.generation(ctx)
	return err != nil
}

// generation returns the generation for a new session of the first administrator, or an error if it is switched off. While the
// database is away the last answer holds, so that Basic authentication still reaches /metrics and /readyz.
func (a *Access) generation(ctx context.Context) (store.Generation, error) {
	g, err := a.store.FirstAdministrator(ctx)
	if err == nil {
		a.disabled.Store(g.Disabled())
	}
	if g.Disabled() || err != nil && a.disabled.Load() {
		return "", fleet.Errorf(fleet.Unauthorized, "the admin user and its password are disabled").
			WithHint("log in as your own user, or use an API token")
	}
	return g, nil
}
