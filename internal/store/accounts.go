package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// accountSettings lists the columns that UpdateAccount writes.
func (s *Store) accountSettings(a *fleet.Account) columns {
	return columns{
		{"name", &a.Name},
		s.secretTextColumn("accounts", "token", &a.ID, &a.Token),
		s.secretTextColumn("accounts", "login", &a.ID, &a.User),
		s.secretTextColumn("accounts", "password", &a.ID, &a.Password),
		{"address", &a.Address},
	}
}

func (s *Store) accountColumns(a *fleet.Account) columns {
	return append(columns{
		{"id", &a.ID},
		{"provider", &a.Provider},
		{"created_at", moment{&a.CreatedAt}},
		{"checked_at", moment{&a.CheckedAt}},
		{"synced_at", moment{&a.SyncedAt}},
		{"problem", &a.Problem},
	}, s.accountSettings(a)...)
}

// CreateAccount writes a new account; it fills in ID and CreatedAt where they are empty. fleet.Conflict when the
// name is taken.
func (s *Store) CreateAccount(ctx context.Context, a fleet.Account) (fleet.Account, error) {
	s.stamp(&a.ID, &a.CreatedAt)
	return a, s.write(ctx, "add account "+a.Name, func(t *tx) error { return (&Edit{s: s, t: t}).CreateAccount(ctx, a) })
}

// CreateAccount is Store.CreateAccount as a part of an edit. The account has its id and time already.
func (e *Edit) CreateAccount(ctx context.Context, a fleet.Account) error {
	a.Address = "" // BindAccount sets it
	err := e.t.insert(ctx, "accounts", e.s.accountColumns(&a))
	e.t.changed("accounts", a.ID)
	return taken(err, "account", a.Name)
}

// UpdateAccount writes name and credentials, which belong to no address until they are used.
func (s *Store) UpdateAccount(ctx context.Context, a fleet.Account) error {
	a.Address = ""
	err := s.write(ctx, "change account "+a.Name, func(t *tx) error {
		n, err := t.update(ctx, "accounts", a.ID, s.accountSettings(&a))
		t.changed("accounts", a.ID)
		return one(n, err, "account", a.ID)
	})
	return taken(err, "account", a.Name)
}

// BindAccount notes the address at which an account's credentials are used first. An account that has one keeps it.
func (s *Store) BindAccount(ctx context.Context, id, address string) error {
	return s.write(ctx, "note the address of account "+id, func(t *tx) error {
		_, err := t.ExecContext(ctx, `UPDATE accounts SET address = $2 WHERE id = $1 AND address = ''`, id, address)
		return err
	})
}

// AccountChecked notes the result of asking the provider: problem is empty when all was well.
func (s *Store) AccountChecked(ctx context.Context, id string, at time.Time, problem string) error {
	return s.write(ctx, "note the check of account "+id, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `UPDATE accounts SET checked_at = $2, problem = $3 WHERE id = $1`,
			id, micros(at), text(problem)))
		t.changed("accounts", id)
		return one(n, err, "account", id)
	})
}

// Account reads one by id or name.
func (s *Store) Account(ctx context.Context, ref string) (fleet.Account, error) {
	return lookUp(ctx, s, "account", ref, s.accountColumns, `accounts WHERE id = $1 OR name = $1`)
}

// Accounts lists all by name.
func (s *Store) Accounts(ctx context.Context) ([]fleet.Account, error) {
	all, err := selectAll(ctx, s.reader, s.accountColumns, `accounts ORDER BY `+s.byName("name"))
	return all, s.explain("list accounts", err)
}

// RemoveAccount forgets an account with its servers and vSwitches; nothing happens at the provider. fleet.Conflict
// while one of its servers is assigned to a cluster or has an active operation.
func (s *Store) RemoveAccount(ctx context.Context, id string) error {
	return s.write(ctx, "remove account "+id, func(t *tx) error {
		// An assignment of one of these servers now waits for us, and finds it gone. Or it was first, and is found below.
		if _, err := t.ExecContext(ctx, `
			DELETE FROM servers WHERE account_id = $1 AND cluster_id IS NULL AND id NOT IN (
				SELECT server_id FROM operations WHERE state NOT IN ('succeeded', 'failed', 'cancelled'))`, id); err != nil {
			return err
		}
		names, err := list(ctx, t, scanName, `SELECT name FROM servers WHERE account_id = $1 ORDER BY `+s.byName("name"), id)
		if err != nil {
			return err
		}
		if len(names) > 0 {
			return fleet.Errorf(fleet.Conflict, "account %s still has servers in use: %s", id, some(names)).
				WithHint("reset these servers or take them out of their clusters first, and let their operations end")
		}
		if _, err := t.ExecContext(ctx, `DELETE FROM vswitches WHERE account_id = $1`, id); err != nil {
			if dangling(err) {
				return fleet.Errorf(fleet.Conflict, "a vSwitch of account %s is in use by a cluster", id).
					WithHint("choose another vSwitch for the cluster first")
			}
			return err
		}
		n, err := affected(t.ExecContext(ctx, `DELETE FROM accounts WHERE id = $1`, id))
		t.changed("accounts", id)
		t.changed("servers", "")
		t.changed("vswitches", "")
		return one(n, err, "account", id)
	})
}
