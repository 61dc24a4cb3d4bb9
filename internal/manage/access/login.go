package access

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A person logs in with their password, and then with a code if they have a second factor. Two signed cookies help. One says that
// the password was right. The other marks a browser in which the person has logged in before: it has guesses of its own, so
// strangers cannot lock the person out of it (OWASP calls this a device cookie).

const (
	loginCookiePath = "/login"
	awaitCodeTTL    = 5 * time.Minute
	deviceTTL       = 365 * 24 * time.Hour
)

// account is a person with their credentials.
type account struct {
	store.Person
	credentials store.Credentials
}

// findAccount returns the account with this name. Its ID is "" if there is none.
func (a *Access) findAccount(ctx context.Context, name string) (acc account, err error) {
	acc.Name = name
	if !personName.MatchString(name) {
		return acc, nil
	}
	if acc.credentials, err = a.store.Credentials(ctx, name); err != nil || acc.credentials.PersonID == "" {
		return acc, err
	}
	acc.Person, err = a.store.Person(ctx, acc.credentials.PersonID)
	return acc, err
}

// sign signs the text of a cookie. The key changes with the password and the second factor.
func (acc account) sign(text string) string {
	return signWith(append([]byte(acc.credentials.PasswordHash), acc.credentials.Factor...), text)
}

func (acc account) hasSigned(text, signature string) bool {
	return acc.credentials.PasswordHash != "" && hmac.Equal([]byte(signature), []byte(acc.sign(text)))
}

// LoginPerson checks a person's password. It starts a session, or reports that LoginSecondFactor must follow. An empty name means
// the first administrator.
func (a *Access) LoginPerson(w http.ResponseWriter, r *http.Request, name, password string) (needsCode bool, err error) {
	ctx := r.Context()
	if name = strings.ToLower(strings.TrimSpace(name)); name == "" || name == rights.FirstAdministrator {
		return false, a.Login(w, r, password)
	}
	acc, err := a.findAccount(ctx, name)
	if err != nil {
		return false, err
	}
	wrong := fleet.Errorf(fleet.Unauthorized, "incorrect username or password").WithHint("if you forgot the password, ask an administrator for a new link")
	if err := a.guess(r, acc, "password", a.loginSources(r, acc, "password"), wrong, func() (bool, error) {
		return a.matchPassword(ctx, acc.credentials.PasswordHash, password)
	}); err != nil {
		return false, err
	}

	a.rehash(ctx, &acc, password)
	return a.afterPassword(w, r, acc)
}

func (a *Access) afterPassword(w http.ResponseWriter, r *http.Request, acc account) (needsCode bool, err error) {
	if !acc.credentials.HasFactor() {
		return false, a.finishLogin(w, r, acc)
	}
	text := acc.Name + ":" + strconv.FormatInt(a.now().Add(awaitCodeTTL).Unix(), 10)
	setCookie(w, r, a.cookieName+"-code", text+":"+acc.sign("code "+text), loginCookiePath, awaitCodeTTL)
	return true, nil
}

var errUnchanged = errors.New("the credentials stay as they are")

// rehash stores the password with today's cost, if it has another. After a failure the next login tries again.
func (a *Access) rehash(ctx context.Context, acc *account, password string) {
	if strings.HasPrefix(acc.credentials.PasswordHash, a.cost().prefix()) {
		return
	}
	hash, err := a.hashPassword(ctx, password)
	if err == nil {
		err = a.changeCredentials(ctx, acc, func(c *store.Credentials) error {
			c.PasswordHash = hash
			return nil
		})
	}
	if err != nil && a.Log != nil {
		a.Log.Warn("a password keeps its old hash", "person", acc.Name, "error", err)
	}
}

// changeCredentials changes an account's credentials, in the store and in acc. It refuses if the password has changed since acc
// was read, because then the request has proven nothing.
func (a *Access) changeCredentials(ctx context.Context, acc *account, change func(*store.Credentials) error) error {
	var changed store.Credentials
	err := a.store.ChangeCredentials(ctx, acc.Person, func(c *store.Credentials) error {
		if c.PasswordHash != acc.credentials.PasswordHash {
			return passwordChangedError()
		}
		err := change(c)
		changed = *c
		return err
	})
	if err == nil {
		acc.credentials = changed
	}
	return err
}

func passwordChangedError() error {
	return fleet.Errorf(fleet.Unauthorized, "the password was just changed or reset").WithHint("log in again")
}

// LoginSecondFactor checks a code of the authenticator app, or a recovery code, and starts a session. Each code works once.
func (a *Access) LoginSecondFactor(w http.ResponseWriter, r *http.Request, code string) error {
	ctx := r.Context()
	acc, err := a.accountAwaitingCode(r)
	if err != nil {
		return err
	}
	var recovered bool
	wrong := fleet.Errorf(fleet.Unauthorized, "the code is incorrect or already used").
		WithHint("wait for the next code, and check your clock: the manager's time is %s UTC", a.now().UTC().Format(time.TimeOnly))
	if err := a.guess(r, acc, "code", a.loginSources(r, acc, "code"), wrong, func() (bool, error) {
		err := a.changeCredentials(ctx, &acc, func(c *store.Credentials) error {
			if recovered = takeRecoveryCode(c, code); recovered || takeTOTPCode(c, code, a.now()) {
				return nil
			}
			return errUnchanged
		})
		if errors.Is(err, errUnchanged) {
			return false, nil
		}
		return err == nil, err
	}); err != nil {
		return err
	}

	if recovered {
		text := fmt.Sprintf("used a recovery code; %d left", len(acc.credentials.RecoveryCodes))
		a.recordLogin(r, personCaller(acc.Person, rights.ByPassword), "login.recovery-code", text)
	}
	setCookie(w, r, a.cookieName+"-code", "", loginCookiePath, -time.Second)
	return a.finishLogin(w, r, acc)
}

// AwaitsCode reports whether the request's browser has given the right password, and may now give a code.
func (a *Access) AwaitsCode(r *http.Request) bool {
	_, err := a.accountAwaitingCode(r)
	return err == nil
}

func (a *Access) accountAwaitingCode(r *http.Request) (account, error) {
	late := fleet.Errorf(fleet.Unauthorized, "the code must be entered within %s of the password", fleet.FormatDuration(awaitCodeTTL)).WithHint("log in again")
	parts := strings.Split(cookieValue(r, a.cookieName+"-code"), ":")
	if len(parts) != 3 {
		return account{}, late
	}
	acc, err := a.findAccount(r.Context(), parts[0])
	if err != nil {
		return account{}, err
	}
	until, _ := strconv.ParseInt(parts[1], 10, 64) // 0 has passed
	if !acc.hasSigned("code "+parts[0]+":"+parts[1], parts[2]) || a.now().Unix() >= until {
		return account{}, late
	}
	return acc, nil
}

// finishLogin starts the session of an account that has proven everything.
func (a *Access) finishLogin(w http.ResponseWriter, r *http.Request, acc account) error {
	if err := a.StartSession(w, r, acc.Person, rights.ByPassword); err != nil {
		return err
	}
	// A reset during this login has ended all sessions but this one.
	if now, err := a.store.Credentials(r.Context(), acc.Name); err != nil || now.PasswordHash != acc.credentials.PasswordHash {
		w.Header().Del("Set-Cookie")
		return errors.Join(passwordChangedError(), err)
	}
	a.markDevice(w, r, acc)
	return nil
}

func (a *Access) deviceCookieName(acc account) string {
	return a.cookieName + "-device-" + sha256Hex(acc.Name)[:8]
}

func (a *Access) markDevice(w http.ResponseWriter, r *http.Request, acc account) {
	id := rand.Text()
	setCookie(w, r, a.deviceCookieName(acc), id+":"+acc.sign("device "+id), loginCookiePath, deviceTTL)
}

// loginSources returns what a guess at an account's password or code counts against. A known browser counts alone. All others
// count together, and by address. An unknown name is throttled like a person's, so the answer reveals no names.
func (a *Access) loginSources(r *http.Request, acc account, what string) []guessSource {
	if id, signature, _ := strings.Cut(cookieValue(r, a.deviceCookieName(acc)), ":"); acc.hasSigned("device "+id, signature) {
		return []guessSource{{&a.personLimiter, what + " of device " + sha256Hex(id), personRate}}
	}
	limiter := &a.personLimiter
	if acc.ID == "" { // a flood of names must not make that limiter forget the people
		limiter = &a.limiter
	}
	return []guessSource{{&a.limiter, a.rateLimitKey(r), addressRate}, {limiter, what + " of " + sha256Hex(acc.Name), personRate}}
}

// guess returns nil if isRight accepts a password or code. Otherwise it records the failure, and returns wrong or the throttle.
func (a *Access) guess(r *http.Request, acc account, what string, sources []guessSource, wrong error, isRight func() (bool, error)) error {
	result, err := a.tryGuess(r.Context(), sources, isRight)
	if err != nil || result == guessCorrect {
		return err
	}
	var claimed rights.Caller
	if acc.ID != "" { // any other name may be a password, typed into the wrong field
		claimed = rights.Caller{PersonID: acc.ID, Person: acc.Name, Login: rights.ByPassword}
		what += " for " + acc.Name
	}
	a.auditWrongGuess(r, &claimed, what)
	if result == guessThrottled {
		return fleet.Errorf(fleet.Exhausted, "too many failed attempts").
			WithHint("wait %s, or use a browser where you have logged in before", fleet.FormatDuration(personRate.interval))
	}
	return wrong
}

func cookieValue(r *http.Request, name string) string {
	c, err := r.Cookie(name)
	if err != nil {
		return ""
	}
	return c.Value
}
