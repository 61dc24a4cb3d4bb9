package manage

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// RotateCredentials verifies new credentials and stores them in an account. It rejects credentials of another project or login,
// which list none of the account's servers: all of them would count as missing.
func (m *Manager) RotateCredentials(ctx context.Context, actor, ref string, to client.Credentials) (fleet.Account, error) {
	a, err := m.Store.Account(ctx, ref)
	if err != nil {
		return a, err
	}
	if a.Provider == fleet.Manual {
		return a, fleet.Errorf(fleet.Invalid, "account %s has no credentials: its servers were added manually", a.Name)
	}

	field.Copy(&a, to)
	a.Address = ""
	if err := m.CheckNewCredentials(ctx, a); err != nil {
		return a, err
	}

	if err := m.Store.UpdateAccount(ctx, a); err != nil {
		return a, err
	}

	if err := m.Store.RecordAccountCheck(ctx, a.ID, m.Now(), ""); err != nil {
		return a, err
	}
	a.CheckedAt, a.Problem = m.Now(), ""
	return a, m.Store.Audit(ctx, actor, "account.rotate", "account", a.ID, "rotated the credentials of "+a.Name)
}

// CheckNewCredentials tries the changed credentials of a stored account.
func (m *Manager) CheckNewCredentials(ctx context.Context, a fleet.Account) error {
	if err := a.Validate(); err != nil {
		return err
	}
	if err := m.checkDuplicateCredentials(ctx, a); err != nil {
		return err
	}

	driver, err := m.Drivers.New(a)
	if err != nil {
		return err
	}
	if err = driver.Check(ctx); err == nil {
		err = m.checkWritable(ctx, a)
	}
	if err != nil {
		return fleet.Errorf(fleet.KindOf(err), "the new credentials of account %s: %w", a.Name, err).WithHint("%s", fleet.AdviceOf(err))
	}
	return m.checkListsKnownServers(ctx, a, driver)
}

// checkWritable rejects a token that may only read. It would pass every check, and fail at the next repair.
func (m *Manager) checkWritable(ctx context.Context, a fleet.Account) error {
	driver, err := m.Drivers.New(a)
	if cloud, ok := driver.(provider.WriteChecker); ok {
		return cloud.CheckWritable(ctx)
	}
	return err
}

// checkListsKnownServers rejects credentials that list none of the servers from the account's last sync.
func (m *Manager) checkListsKnownServers(ctx context.Context, a fleet.Account, driver provider.Driver) error {
	known, err := m.Store.Servers(ctx, store.ServerFilter{AccountID: a.ID, WithoutFacts: true})
	if err != nil || len(known) == 0 {
		return err
	}
	listing, err := driver.List(ctx)
	if err != nil {
		return fleet.Errorf(fleet.KindOf(err), "list the servers of account %s with its new credentials: %w", a.Name, err).WithHint("%s", fleet.AdviceOf(err))
	}
	listed := map[string]bool{}
	for _, s := range listing.Servers {
		listed[s.ProviderID] = true
	}
	for _, s := range known {
		if listed[s.ProviderID] {
			return nil
		}
	}
	return fleet.Errorf(fleet.Refused, "the new credentials of account %s list none of its %d servers: they belong to another project or login", a.Name, len(known)).
		WithHint("add them as a separate account, and remove this one when its servers are gone")
}
