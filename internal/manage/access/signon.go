package access

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/signon"
	"github.com/talos-manager/talos-manager/internal/store"
)

// The paths of single sign-on. The last two are registered at the provider.
const (
	SignOnPath         = "/login/oidc"
	SignOnCallbackPath = SignOnPath + "/callback"
	SignOnLogoutPath   = SignOnPath + "/logout"
)

const (
	signOnTTL    = 10 * time.Minute
	maxNextBytes = 2000 // browsers drop a cookie of more than 4 KiB
)

// pendingSignOn is a login between the manager and the provider. It is in a sealed cookie, so any replica can finish it.
type pendingSignOn struct {
	signon.Attempt
	Next      []byte // as bytes, because JSON would write six for each &
	ExpiresAt time.Time
}

var errNoSignOn = fleet.Errorf(fleet.NotFound, "single sign-on (SSO) is not configured").WithHint("log in with a password")

// SignOnURL returns the manager's public address with a path of single sign-on. A login must begin there, also if the browser
// knows the manager by another name: the provider sends it back there, and the cookie stays with its host.
func (a *Access) SignOnURL(path string) string {
	return strings.TrimSuffix(a.SignOn.Config().RedirectURL, SignOnCallbackPath) + path
}

// BeginSignOn starts a login at the provider, and returns the address to send the browser to. FinishSignOn returns next.
func (a *Access) BeginSignOn(w http.ResponseWriter, r *http.Request, next string) (address string, err error) {
	if a.SignOn == nil {
		return "", errNoSignOn
	}
	attempt, address, err := a.SignOn.Begin(r.Context())
	if err != nil {
		return "", a.refuseSignOn(r, signon.Identity{}, err)
	}

	if len(next) > maxNextBytes {
		next = "/"
	}
	plain, err := json.Marshal(pendingSignOn{attempt, []byte(next), a.now().Add(signOnTTL)})
	if err != nil {
		return "", err
	}
	name := a.signOnCookieName(r)
	setCookie(w, r, name, base64.RawURLEncoding.EncodeToString(a.store.SealCookie(name, plain)), "/", signOnTTL)
	return address, nil
}

func (a *Access) signOnCookieName(r *http.Request) string { return a.sessionCookieName(r) + "-oidc" }

// FinishSignOn handles the browser's return from the provider, and starts a session. next is also returned with an error.
func (a *Access) FinishSignOn(w http.ResponseWriter, r *http.Request) (next string, err error) {
	if a.SignOn == nil {
		return "", errNoSignOn
	}
	pending, ok := a.readPendingSignOn(r)
	if !ok {
		return "", a.refuseSignOn(r, signon.Identity{}, fleet.Errorf(fleet.Unauthorized,
			"this login is older than 10 minutes, was already used, or started in another browser").WithHint("log in again"))
	}
	if r.URL.Query().Get("state") == pending.State { // another answer must not end the login that is under way
		setCookie(w, r, a.signOnCookieName(r), "", "/", -time.Second)
	}

	var person store.Person
	account, err := a.SignOn.Finish(r.Context(), pending.Attempt, r.URL.Query())
	if err == nil {
		person, err = a.admit(r.Context(), pending, account)
	}
	if err != nil {
		return string(pending.Next), a.refuseSignOn(r, account, err)
	}
	return string(pending.Next), a.StartSession(w, r, person, rights.BySingleSignOn)
}

func (a *Access) readPendingSignOn(r *http.Request) (pending pendingSignOn, ok bool) {
	c, err := r.Cookie(a.signOnCookieName(r))
	if err != nil {
		return pending, false
	}
	sealed, err := base64.RawURLEncoding.DecodeString(c.Value)
	if err != nil {
		return pending, false
	}
	plain, err := a.store.OpenCookie(c.Name, sealed)
	if err != nil || json.Unmarshal(plain, &pending) != nil {
		return pending, false
	}
	return pending, a.now().Before(pending.ExpiresAt)
}

// admit returns the person of an account that the provider has vouched for. The first login adds the person.
func (a *Access) admit(ctx context.Context, pending pendingSignOn, account signon.Identity) (store.Person, error) {
	// Only now is the use noted, so that strangers cannot write to the database.
	first, err := a.store.UseOnce(ctx, sha256Hex("state "+pending.State), pending.ExpiresAt.Add(maxClockSkew))
	if err != nil {
		return store.Person{}, err
	}
	if !first {
		return store.Person{}, fleet.Errorf(fleet.Unauthorized, "this login was already used").WithHint("log in again")
	}

	i, found, err := a.store.FindIdentity(ctx, account.Issuer, account.Subject)
	switch {
	case err != nil:
	case !found:
		i, err = a.addIdentity(ctx, account)
	case i.Blocked():
		err = fleet.Errorf(fleet.Forbidden, "an administrator removed %s from this manager", i.Name).WithHint("ask an administrator to unblock you")
	default:
		i, err = a.changeIdentity(ctx, i, func(i *store.SignOnIdentity) { a.setConfirmed(i, account) })
	}
	if err != nil {
		return store.Person{}, err
	}
	return a.store.Person(ctx, i.PersonID)
}

// addIdentity adds a person for an account. It never links the account to a person who exists, whatever its name or address is.
func (a *Access) addIdentity(ctx context.Context, account signon.Identity) (i store.SignOnIdentity, err error) {
	i = store.SignOnIdentity{Issuer: account.Issuer, Subject: account.Subject}
	a.setConfirmed(&i, account)
	for _, i.Name = range nameCandidates(account) {
		if CheckPersonName(i.Name) != nil || fleet.IsID(i.Name) {
			continue
		}
		if i, err = a.store.CreateIdentity(ctx, i); fleet.KindOf(err) != fleet.Conflict {
			break
		}
	}
	if err != nil {
		return i, err
	}
	text := fmt.Sprintf("added user %s for the account %q of %s; %s", i.Name, account.Name, a.SignOn.Host(), describeGroups(i.Groups))
	return i, a.record(ctx, "person.add", store.Person{ID: i.PersonID, Name: i.Name}, text)
}

var notInPersonName = regexp.MustCompile(`[^a-z0-9._+@-]+`)

// nameCandidates returns names for an account's person, the best first. The last one is always valid.
func nameCandidates(account signon.Identity) []string {
	name := strings.Trim(notInPersonName.ReplaceAllString(strings.ToLower(account.Name), "-"), "._+@-")
	hash := sha256Hex(account.Issuer + " " + account.Subject)
	return []string{name, name + "-" + hash[:4], "person-" + hash[:16]}
}

// refuseSignOn records why a login failed, and returns err. Anybody can fail before the provider has named an account, so those
// events are throttled.
func (a *Access) refuseSignOn(r *http.Request, account signon.Identity, err error) error {
	who := fmt.Sprintf(" of %q (sub %q)", account.Name, account.Subject)
	if account.Subject == "" {
		if a.signOnThrottle.recordFailure("login", a.rateLimitKey(r), a.now()) == "" {
			return err
		}
		who = ""
	}
	a.recordSignOn(r.Context(), "login.refused", "", fmt.Sprintf("SSO login%s from %s was refused: %v", who, a.clientAddress(r), err))
	return err
}

// recordSignOn writes an event of the manager about single sign-on. A failure does not change the answer to the request.
func (a *Access) recordSignOn(ctx context.Context, verb, personID, text string) {
	if err := a.store.Audit(context.WithoutCancel(ctx), "talos-manager", verb, "login", personID, text); err != nil && a.Log != nil {
		a.Log.Warn("cannot record an SSO event", "event", verb, "error", err)
	}
}

// LogoutByProvider ends the sessions of the person whom a logout token of the provider names. The person's tokens stay, but the
// provider is asked before their next use.
func (a *Access) LogoutByProvider(ctx context.Context, token string) error {
	if a.SignOn == nil {
		return errNoSignOn
	}
	logout, err := a.SignOn.VerifyLogout(ctx, token)
	if err != nil {
		return err
	}
	i, found, err := a.store.FindIdentity(ctx, a.SignOn.Config().Issuer, logout.Subject)
	if err != nil || !found || i.Blocked() {
		return err
	}
	hash := sha256Hex("logout " + logout.ID)
	if used, err := a.store.IsUsed(ctx, hash); err != nil || used {
		return err
	}

	if _, err := a.store.ChangeIdentity(ctx, i.ID, func(i *store.SignOnIdentity) { i.ConfirmBy = longAgo }); err != nil {
		return err
	}
	if err := a.store.RemoveSessions(ctx, store.Person{ID: i.PersonID, Name: i.Name}, ""); err != nil {
		return err
	}
	// The token counts as used only now, so that the provider's retry finishes a logout that failed halfway.
	if first, err := a.store.UseOnce(ctx, hash, logout.ExpiresAt.Add(maxClockSkew)); err != nil || !first {
		return err
	}
	a.recordSignOn(ctx, "login.end", i.PersonID, fmt.Sprintf("revoked the sessions of %s, who logged out at %s", i.Name, a.SignOn.Host()))
	return nil
}
