package access

import (
	"context"
	"encoding/base32"
	"net/http"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// People change their own password and second factor. Each change asks for the password again, and ends their other sessions.

// ChangePassword replaces the caller's password.
func (a *Access) ChangePassword(w http.ResponseWriter, r *http.Request, password, newPassword string) error {
	acc, err := a.confirmedAccount(r, password)
	if err != nil {
		return err
	}
	if err := checkNewPassword(newPassword, acc.Name, acc.credentials.HasFactor()); err != nil {
		return err
	}
	hash, err := a.hashPassword(r.Context(), newPassword)
	if err != nil {
		return err
	}
	return a.changeOwnLogin(w, r, acc, "person.password", "changed their password", func(c *store.Credentials) error {
		c.PasswordHash = hash
		return nil
	})
}

// AddFactor makes a secret of NewFactorSecret the caller's second factor, if code proves that their app has it. It returns the
// recovery codes, which cannot be read again.
func (a *Access) AddFactor(w http.ResponseWriter, r *http.Request, password, secret, code string) (recoveryCodes []string, err error) {
	acc, err := a.confirmedAccount(r, password)
	if err != nil {
		return nil, err
	}
	factor, err := base32.StdEncoding.DecodeString(secret)
	if err != nil || len(factor) != totpSecretBytes {
		return nil, fleet.Errorf(fleet.Invalid, "the form has no 2FA secret").WithHint("reload the page")
	}
	err = a.changeOwnLogin(w, r, acc, "person.add-factor", "enabled 2FA", func(c *store.Credentials) error {
		if c.HasFactor() {
			return fleet.Errorf(fleet.Conflict, "2FA is already enabled").WithHint("disable it first")
		}
		if c.Factor = factor; !takeTOTPCode(c, code, a.now()) {
			return fleet.Errorf(fleet.Invalid, "the code is incorrect").
				WithHint("enter the app's current code, and check your clock: the manager's time is %s UTC", a.now().UTC().Format(time.TimeOnly))
		}
		recoveryCodes = addRecoveryCodes(c)
		return nil
	})
	return recoveryCodes, err
}

// RemoveFactor deletes the caller's second factor and recovery codes.
func (a *Access) RemoveFactor(w http.ResponseWriter, r *http.Request, password string) error {
	acc, err := a.confirmedAccount(r, password)
	if err != nil {
		return err
	}
	if checkNewPassword(password, acc.Name, false) != nil {
		return fleet.Errorf(fleet.Refused, "your password is too short to use without 2FA").WithHint("first set one with at least %d characters", minPasswordLength)
	}
	return a.changeOwnLogin(w, r, acc, "person.remove-factor", "disabled 2FA", func(c *store.Credentials) error {
		removeFactor(c)
		return nil
	})
}

func removeFactor(c *store.Credentials) { c.Factor, c.FactorStep, c.RecoveryCodes = nil, 0, nil }

// confirmedAccount returns the caller's account, if the request has a session and the right password.
func (a *Access) confirmedAccount(r *http.Request, password string) (account, error) {
	ctx := r.Context()
	caller := rights.CallerOf(ctx)
	if caller.Token != "" {
		return account{}, fleet.Errorf(fleet.Forbidden, "a token cannot change its owner's credentials").WithHint("log in with a browser")
	}
	acc, err := a.findAccount(ctx, caller.Person)
	if err != nil {
		return acc, err
	}
	if acc.ID != caller.PersonID {
		return acc, fleet.Errorf(fleet.Refused, "%s has no password that can be changed here", caller.Person)
	}
	sources := []guessSource{{&a.personLimiter, "sessions of " + acc.ID, personRate}}
	return acc, a.guess(r, acc, "password", sources, fleet.Errorf(fleet.Invalid, "your current password is incorrect"), func() (bool, error) {
		return a.matchPassword(ctx, acc.credentials.PasswordHash, password)
	})
}

func (a *Access) changeOwnLogin(w http.ResponseWriter, r *http.Request, acc account, verb, text string, change func(*store.Credentials) error) error {
	if err := a.changeCredentials(r.Context(), &acc, change); err != nil {
		return err
	}
	a.markDevice(w, r, acc) // the change has made the old mark invalid
	ctx := context.WithoutCancel(r.Context())
	if err := a.store.RemoveSessions(ctx, acc.Person, a.sessionHash(r)); err != nil {
		return err
	}
	return a.record(ctx, verb, acc.Person, acc.Name+" "+text)
}
