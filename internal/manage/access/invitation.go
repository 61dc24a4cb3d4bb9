package access

import (
	"context"
	"crypto/rand"
	"net/http"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// InvitationPath is the page on which a person chooses their password. Its parameter is "code".
const InvitationPath = "/login/invitation"

const invitationTTL = 3 * 24 * time.Hour // lasts over a weekend

// AddPerson adds a person without a password, and returns the invitation with which they choose one.
func (a *Access) AddPerson(ctx context.Context, n client.NewPerson) (client.Invitation, error) {
	if err := a.checkMayInvite(ctx); err != nil {
		return client.Invitation{}, err
	}
	if err := CheckPersonName(n.Name); err != nil {
		return client.Invitation{}, err
	}
	roles, err := a.ResolveBindings(ctx, n.Roles)
	if err != nil {
		return client.Invitation{}, err
	}
	if err := CheckCovers(ctx, roles); err != nil {
		return client.Invitation{}, err
	}

	var c store.Credentials
	code := a.invite(&c)
	p, err := a.store.InvitePerson(ctx, store.Person{Name: n.Name, Roles: roles}, c)
	if err != nil {
		return client.Invitation{}, err
	}
	i, err := a.invitation(ctx, p, code)
	if err != nil {
		return i, err
	}
	return i, a.record(ctx, "person.add", p, "added user "+p.Name+": "+DescribeBindings(i.Person.Roles))
}

// ResetPerson deletes a person's password, ends their sessions, and returns a new invitation. Their tokens for programs
// stay.
func (a *Access) ResetPerson(ctx context.Context, ref string, reset client.PersonReset) (client.Invitation, error) {
	if err := a.checkMayInvite(ctx); err != nil {
		return client.Invitation{}, err
	}
	p, err := a.managedPerson(ctx, ref)
	if err != nil {
		return client.Invitation{}, err
	}
	if isCaller(ctx, p.ID) { // otherwise a stolen token or session could replace the password and the factor
		return client.Invitation{}, fleet.Errorf(fleet.Refused, "you cannot reset your own login").
			WithHint("change it on your profile page, or ask another administrator")
	}

	var code string
	if err := a.store.ResetCredentials(ctx, p, func(c *store.Credentials) error {
		c.PasswordHash, code = "", a.invite(c)
		if reset.SecondFactor {
			removeFactor(c)
		}
		return nil
	}); err != nil {
		return client.Invitation{}, err
	}
	text := "reset the password of " + p.Name
	if reset.SecondFactor {
		text = "reset the password and 2FA of " + p.Name
	}
	if err := a.record(ctx, "person.reset", p, text); err != nil {
		return client.Invitation{}, err
	}
	return a.invitation(ctx, p, code)
}

// invite gives c a new invitation, and returns its code. Codes have 128 random bits, so guesses are not rate-limited.
func (a *Access) invite(c *store.Credentials) (code string) {
	code = rand.Text()
	c.Invitation, c.InvitedUntil = sha256Hex(code), a.now().Add(invitationTTL)
	return code
}

func (a *Access) invitation(ctx context.Context, p store.Person, code string) (client.Invitation, error) {
	shown, err := a.Person(ctx, p.ID)
	return client.Invitation{Person: shown, Link: a.PublicURL + InvitationPath + "?code=" + code, ExpiresAt: shown.InvitedUntil}, err
}

// Invited returns the name of the person whom a code invites, and whether they have a second factor. It does not use the code up.
func (a *Access) Invited(ctx context.Context, code string) (name string, hasFactor bool, err error) {
	acc, err := a.invitedAccount(ctx, code)
	return acc.Name, acc.credentials.HasFactor(), err
}

func (a *Access) invitedAccount(ctx context.Context, code string) (acc account, err error) {
	if acc.credentials, err = a.store.InvitedCredentials(ctx, sha256Hex(code)); err != nil {
		return account{}, err
	}
	if !a.now().Before(acc.credentials.InvitedUntil) {
		return account{}, invitationEndedError()
	}
	acc.Person, err = a.store.Person(ctx, acc.credentials.PersonID)
	return acc, err
}

func invitationEndedError() error {
	return fleet.Errorf(fleet.Unauthorized, "this invitation has been used or has expired").WithHint("log in with your password, or ask an administrator for a new link")
}

// AcceptInvitation uses up the code and sets the person's password. It starts a session, or reports that LoginSecondFactor must
// follow: a link alone must not get past a second factor.
func (a *Access) AcceptInvitation(w http.ResponseWriter, r *http.Request, code, password string) (needsCode bool, err error) {
	ctx := r.Context()
	acc, err := a.invitedAccount(ctx, code)
	if err != nil {
		return false, err
	}
	if err := checkNewPassword(password, acc.Name, acc.credentials.HasFactor()); err != nil {
		return false, err
	}
	hash, err := a.hashPassword(ctx, password)
	if err != nil {
		return false, err
	}
	if err := a.changeCredentials(ctx, &acc, func(c *store.Credentials) error {
		if c.Invitation != sha256Hex(code) {
			return invitationEndedError()
		}
		c.PasswordHash, c.Invitation, c.InvitedUntil = hash, "", time.Time{}
		return nil
	}); err != nil {
		return false, err
	}

	a.recordLogin(r, personCaller(acc.Person, rights.ByPassword), "login.invitation", "set a password by invitation, from "+a.clientAddress(r))
	a.markDevice(w, r, acc)
	return a.afterPassword(w, r, acc)
}
