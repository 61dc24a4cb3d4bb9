package manage

import (
	"context"
	"iter"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// AddAccount verifies the credentials with the provider, stores the account and syncs its servers. If the sync fails, the
// account is still stored and shows the failure as its problem.
func (m *Manager) AddAccount(ctx context.Context, actor string, n client.NewAccount) (fleet.Account, error) {
	a := field.Convert[fleet.Account](n)
	if err := a.Validate(); err != nil {
		return a, err
	}
	if err := m.checkDuplicateCredentials(ctx, a); err != nil {
		return a, err
	}

	driver, err := m.Drivers.New(a)
	if err != nil {
		return a, err
	}
	if err := driver.Check(ctx); err != nil {
		return a, fleet.Errorf(fleet.KindOf(err), "account %s: %w", a.Name, err).WithHint("%s", fleet.AdviceOf(err))
	}

	a.ID, a.CreatedAt, a.CheckedAt = fleet.NewID(), m.Now(), m.Now()
	if a, err = m.Store.CreateAccount(ctx, a); err != nil {
		return a, err
	}
	if err := m.Store.Audit(ctx, actor, "account.add", "account", a.ID, "added "+a.Name+" ("+string(a.Provider)+")"); err != nil {
		return a, err
	}

	if err := m.SyncAccount(ctx, a.ID); err != nil {
		m.Log.Warn("sync a new account", "account", a.Name, "error", err)
	}
	return m.Store.Account(ctx, a.ID)
}

// checkDuplicateCredentials rejects credentials that another account uses. Every server would be listed twice, and two
// operations could work on one machine.
func (m *Manager) checkDuplicateCredentials(ctx context.Context, a fleet.Account) error {
	if a.Provider == fleet.Manual {
		return nil // manual accounts have no credentials
	}
	all, err := m.Store.Accounts(ctx)
	if err != nil {
		return err
	}
	return CheckCredentialsUnique(a, slices.Values(all))
}

func CheckCredentialsUnique(a fleet.Account, all iter.Seq[fleet.Account]) error {
	for other := range all {
		if other.Name != a.Name && other.Provider == a.Provider && other.Token == a.Token && other.User == a.User {
			return fleet.Errorf(fleet.Conflict, "account %s has the same credentials as account %s", a.Name, other.Name).
				WithHint("no action is needed: %s already lists these servers", other.Name)
		}
	}
	return nil
}

// FindAccounts returns the accounts that have the given credentials. It does not ask the provider.
func (m *Manager) FindAccounts(ctx context.Context, c client.Credentials) ([]fleet.Account, error) {
	all, err := m.Store.Accounts(ctx)
	return slices.DeleteFunc(all, func(a fleet.Account) bool {
		return a.Provider == fleet.Manual || a.Token != c.Token || a.User != c.User || a.Password != c.Password
	}), err
}

// CheckAccount verifies an account's credentials with the provider and records the result.
func (m *Manager) CheckAccount(ctx context.Context, ref string) (fleet.Account, error) {
	a, err := m.Store.Account(ctx, ref)
	if err != nil {
		return a, err
	}
	driver, err := m.Drivers.New(a)
	if err != nil {
		return a, err
	}
	checkErr := driver.Check(ctx)
	if err := m.Store.RecordAccountResult(ctx, a.ID, m.Now(), checkErr); err != nil {
		return a, err
	}
	if a, err = m.Store.Account(ctx, a.ID); err != nil {
		return a, err
	}
	return a, checkErr
}

// RemoveAccount deletes an account. It fails while any of its servers belongs to a cluster.
func (m *Manager) RemoveAccount(ctx context.Context, actor, ref string) error {
	a, err := m.Store.Account(ctx, ref)
	if err != nil {
		return err
	}
	if err := m.Store.RemoveAccount(ctx, a.ID); err != nil {
		return err
	}
	return m.Store.Audit(ctx, actor, "account.remove", "account", a.ID, "removed "+a.Name)
}

func (m *Manager) serverAndDriver(ctx context.Context, ref string) (fleet.Server, provider.Driver, error) {
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return s, nil, err
	}
	d, err := m.Drivers.Driver(ctx, s.AccountID)
	return s, d, err
}

// DriverOf returns the driver of an account, which files may define without having stored it.
func DriverOf(ctx context.Context, drivers Drivers, a fleet.Account) (provider.Driver, error) {
	driver, err := drivers.Driver(ctx, a.ID)
	if fleet.KindOf(err) == fleet.NotFound && a.Provider != "" {
		return drivers.New(a)
	}
	return driver, err
}
