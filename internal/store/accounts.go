package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// accountUpdateColumns lists the columns that UpdateAccount writes.
func (s *Store) accountUpdateColumns(a *fleet.Account) columns {
	return columns{
		{"name", &a.Name},
		s.secretTextColumn("accounts", "token", &a.ID, &a.Token),
		s.secretTextColumn("accounts", "login", &a.ID, &a.User),
		s.secretTextColumn("accounts", "password", &a.ID, &a.Password),
		{"address", &a.Address},
	}
}

func accountStatusColumns(a *fleet.Account) columns {
	return columns{
		{"id", &a.ID},
		{"provider", &a.Provider},
		{"created_at", timeAdapter{&a.CreatedAt}},
		{"checked_at", timeAdapter{&a.CheckedAt}},
		{"synced_at", timeAdapter{&a.SyncedAt}},
		{"problem", &a.Problem},
		{"problem_kind", &a.ProblemKind},
		{"problem_since", timeAdapter{&a.ProblemSince}},
	}
}

func (s *Store) accountColumns(a *fleet.Account) columns {
	return append(accountStatusColumns(a), s.accountUpdateColumns(a)...)
}

// CreateAccount inserts an account, filling in ID and CreatedAt if they are empty. The error is fleet.Conflict if the name is taken.
func (s *Store) CreateAccount(ctx context.Context, a fleet.Account) (fleet.Account, error) {
	s.fillIDAndTime(&a.ID, &a.CreatedAt)
	return a, s.write(ctx, "add account "+a.Name, func(t *tx) error { return (&Edit{s: s, t: t}).CreateAccount(ctx, a) })
}

// CreateAccount is like Store.CreateAccount, within the edit. ID and CreatedAt must already be set.
func (e *Edit) CreateAccount(ctx context.Context, a fleet.Account) error {
	a.Address = "" // BindAccountAddress sets it
	err := e.t.insert(ctx, "accounts", e.s.accountColumns(&a))
	e.t.markChanged("accounts", a.ID)
	return wrapNameTaken(err, "account", a.Name)
}

// UpdateAccount writes the name and credentials. It clears the API address that the credentials were bound to.
func (s *Store) UpdateAccount(ctx context.Context, a fleet.Account) error {
	return s.Edit(ctx, "change account "+a.Name, nil, func(e *Edit) error { return e.UpdateAccount(ctx, a) })
}

// UpdateAccount is like Store.UpdateAccount, within the edit.
func (e *Edit) UpdateAccount(ctx context.Context, a fleet.Account) error {
	a.Address = ""
	n, err := e.t.update(ctx, "accounts", a.ID, e.s.accountUpdateColumns(&a))
	e.t.markChanged("accounts", a.ID)
	return wrapNameTaken(requireRow(n, err, "account", a.ID), "account", a.Name)
}

// BindAccountAddress records the API address at which an account's credentials are first used. An existing address is kept.
func (s *Store) BindAccountAddress(ctx context.Context, id, address string) error {
	return s.write(ctx, "record the address of account "+id, func(t *tx) error {
		_, err := t.ExecContext(ctx, `UPDATE accounts SET address = $2 WHERE id = $1 AND address = ''`, id, address)
		return err
	})
}

// RecordAccountCheck stores the result of a call to the provider. problem is empty on success.
func (s *Store) RecordAccountCheck(ctx context.Context, id string, at time.Time, problem string) error {
	return s.recordAccountCheck(ctx, id, at, problem, "")
}

// RecordAccountResult is like RecordAccountCheck for the error of the call, which may be nil. It also stores the error's kind.
func (s *Store) RecordAccountResult(ctx context.Context, id string, at time.Time, result error) error {
	if result == nil {
		return s.recordAccountCheck(ctx, id, at, "", "")
	}
	return s.recordAccountCheck(ctx, id, at, result.Error(), fleet.KindOf(result))
}

func (s *Store) recordAccountCheck(ctx context.Context, id string, at time.Time, problem string, kind fleet.Kind) error {
	return s.write(ctx, "record the check of account "+id, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `
			UPDATE accounts SET checked_at = $2, problem = $3, problem_kind = $4,
				problem_since = CASE WHEN problem = '' OR problem_since = 0 THEN $2 ELSE problem_since END
			WHERE id = $1`, id, toMicros(at), sanitize(problem), kind))
		t.markChanged("accounts", id)
		return requireRow(n, err, "account", id)
	})
}

// Account returns the account with this ID or name.
func (s *Store) Account(ctx context.Context, ref string) (fleet.Account, error) {
	return getByRef(ctx, s, "account", ref, s.accountColumns, `accounts WHERE id = $1 OR name = $1`)
}

// Accounts lists all accounts, sorted by name.
func (s *Store) Accounts(ctx context.Context) ([]fleet.Account, error) {
	all, err := selectAll(ctx, s.reader, s.accountColumns, `accounts ORDER BY `+s.sortKeySQL("name"))
	return all, s.wrapError("list accounts", err)
}

// RemoveAccount deletes an account with its servers and vSwitches; nothing changes at the provider. The error is fleet.Conflict
// while one of its servers is assigned to a cluster or has an active operation.
func (s *Store) RemoveAccount(ctx context.Context, id string) error {
	return s.Edit(ctx, "remove account "+id, nil, func(e *Edit) error { return e.RemoveAccount(ctx, id) })
}

// RemoveAccount is like Store.RemoveAccount, within the edit.
func (e *Edit) RemoveAccount(ctx context.Context, id string) error {
	if err := e.checkNoOpenOrders(ctx, "account", id); err != nil {
		return err
	}
	// A concurrent assignment of one of these servers either waits for us and finds it gone, or came first and is found below.
	if _, err := e.t.ExecContext(ctx, `
		DELETE FROM servers WHERE account_id = $1 AND cluster_id IS NULL AND id NOT IN (
			SELECT server_id FROM operations WHERE state NOT IN ('succeeded', 'failed', 'cancelled'))`, id); err != nil {
		return err
	}
	names, err := queryAll(ctx, e.t, scanText, `SELECT name FROM servers WHERE account_id = $1 ORDER BY `+e.s.sortKeySQL("name"), id)
	if err != nil {
		return err
	}
	if len(names) > 0 {
		return fleet.Errorf(fleet.Conflict, "account %s still has servers in use: %s", id, joinFewNames(names)).
			WithHint("reset or detach these servers first, and wait for their operations to finish")
	}
	if _, err := e.t.ExecContext(ctx, `DELETE FROM vswitches WHERE account_id = $1`, id); err != nil {
		if isForeignKeyViolation(err) {
			return fleet.Errorf(fleet.Conflict, "a vSwitch of account %s is in use by a cluster", id).
				WithHint("choose another vSwitch for the cluster first")
		}
		return err
	}
	e.t.watch(ctx, "accounts", id)
	n, err := rowsAffected(e.t.ExecContext(ctx, `DELETE FROM accounts WHERE id = $1`, id))
	e.t.markChanged("accounts", id)
	e.t.markChanged("servers", "")
	e.t.markChanged("vswitches", "")
	return requireRow(n, err, "account", id)
}
