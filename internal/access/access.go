// Package access authenticates requests, by the password, a web session or an API token. There are no roles: every authenticated
// user can do everything. The package also creates tokens and login links, and rate-limits password guesses.
package access

import (
	"cmp"
	"context"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Access authenticates requests.
type Access struct {
	store    *store.Store
	password [32]byte // SHA-256; the password is long and random, or chosen by the operator
	// PasswordFile is the file that holds the generated password, or "" if the password was configured.
	PasswordFile string
	// PasswordReplaced is set if the file held a different password than the shared database, and was overwritten.
	PasswordReplaced bool
	// ClientAddress returns a request's origin, taking proxies into account. If nil, the peer address is used.
	ClientAddress func(*http.Request) string
	Log           *slog.Logger // may be nil

	sessionKey    []byte // derived from the password, so that changing it ends all sessions
	cookieName    string // the same on all replicas
	limiter       guessLimiter
	auditThrottle auditThrottle
	loginCode     atomic.Pointer[loginCode] // nil if there is none
	now           func() time.Time
}

// pbkdf2Iterations makes password guesses expensive for an attacker who has a session's signature.
const pbkdf2Iterations = 20_000

// New returns the access control. If password is empty, one is generated at the first start and stored in file, readable only by
// its owner. Replicas that share a database share that password.
func New(ctx context.Context, s *store.Store, password, file string) (*Access, error) {
	a := &Access{store: s, now: time.Now}
	if password == "" {
		var err error
		if password, err = a.loadOrCreatePassword(ctx, file); err != nil {
			return nil, err
		}
		a.PasswordFile = file
	}
	database, err := s.Identity(ctx)
	if err != nil {
		return nil, err
	}
	a.cookieName = SessionCookie + "-" + sha256Hex(database.ID)[:8]
	a.password = sha256.Sum256([]byte(password))
	a.sessionKey, err = pbkdf2.Key(sha256.New, password, []byte("talos-manager session"), pbkdf2Iterations, sha256.Size)
	return a, err
}

// loadOrCreatePassword returns the password in file, generating it if needed. Each replica has its own file, but all adopt the
// first replica's password.
func (a *Access) loadOrCreatePassword(ctx context.Context, file string) (string, error) {
	text, err := os.ReadFile(file)
	stored := strings.TrimSpace(string(text))
	if err != nil {
		stored = ""
	}
	password := cmp.Or(stored, rand.Text())
	if a.store.Adapter() == store.Postgres {
		if password, err = a.store.EnsureSecret(ctx, "password", password); err != nil {
			return "", err
		}
	}
	if password == stored {
		return password, nil
	}
	a.PasswordReplaced = stored != ""
	if err := os.WriteFile(file, []byte(password+"\n"), 0o600); err != nil {
		return "", fleet.Errorf(fleet.Invalid, "password: %w", err).WithHint("set BASIC_AUTH_PASSWORD, or let DATA_DIR be writable")
	}
	return password, nil
}

type actorKey struct{}

// Actor returns the authenticated user or token of ctx's request, or "".
func Actor(ctx context.Context) string {
	name, _ := ctx.Value(actorKey{}).(string)
	return name
}

type reauthKey struct{}

// Reauthenticate checks the credentials of ctx's request again. Long-lived responses call it, so that they end when the session
// or token does.
func Reauthenticate(ctx context.Context) error {
	if reauth, ok := ctx.Value(reauthKey{}).(func() error); ok {
		return reauth()
	}
	return nil
}

func WithActor(ctx context.Context, actor string) context.Context {
	return context.WithValue(ctx, actorKey{}, actor)
}

// Authenticate returns the actor of a request. It returns fleet.Unauthorized for missing or wrong credentials, and
// fleet.Exhausted after too many wrong guesses from one address.
func (a *Access) Authenticate(r *http.Request) (string, error) {
	if actor, err := a.sessionActor(r); actor != "" || err != nil {
		return actor, err
	}
	if token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		return a.checkToken(r.Context(), strings.TrimSpace(token))
	}
	if _, password, ok := r.BasicAuth(); ok {
		return a.checkPassword(r, password)
	}
	return "", fleet.Errorf(fleet.Unauthorized, "log in first").
		WithHint("send an API token as `Authorization: Bearer …`, or the password by Basic authentication")
}

// checkPassword authenticates the admin. After too many wrong guesses it does not compare the password at all, so that the
// response cannot reveal a correct guess.
func (a *Access) checkPassword(r *http.Request, password string) (string, error) {
	source := a.rateLimitKey(r)
	result := a.limiter.checkGuess(source, a.now(), func() bool { return a.IsPassword(password) })
	if result != guessCorrect {
		a.auditWrongPassword(r.Context(), source)
	}
	switch result {
	case guessCorrect:
		return "admin", nil
	case guessWrong:
		return "", fleet.Errorf(fleet.Unauthorized, "the password is wrong").
			WithHint("it is the setting BASIC_AUTH_PASSWORD, or in the file \"password\" of the data folder")
	}
	return "", fleet.Errorf(fleet.Exhausted, "too many wrong guesses from this address").WithHint("wait a minute")
}

// rateLimitKey returns the source that guesses count against: an IPv4 address, or an IPv6 /64, which one customer controls entirely.
func (a *Access) rateLimitKey(r *http.Request) string {
	host := r.RemoteAddr
	if a.ClientAddress != nil {
		host = a.ClientAddress(r)
	} else if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	addr, err := netip.ParseAddr(host)
	if err != nil || addr.Unmap().Is4() {
		return host
	}
	network, err := addr.WithZone("").Prefix(64)
	if err != nil {
		return host
	}
	return network.String()
}

// IsPassword reports whether password is correct. It compares in constant time.
func (a *Access) IsPassword(password string) bool {
	sum := sha256.Sum256([]byte(password))
	return subtle.ConstantTimeCompare(sum[:], a.password[:]) == 1
}

// RequireAuth passes authenticated requests to next and all others to onError.
func (a *Access) RequireAuth(next http.Handler, onError func(http.ResponseWriter, *http.Request, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		actor, err := a.Authenticate(r)
		if err != nil {
			onError(w, r, err)
			return
		}
		reauth := func() error {
			_, err := a.Authenticate(r)
			return err
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(WithActor(r.Context(), actor), reauthKey{}, reauth)))
	})
}

// tokenPrefix makes tokens recognisable to people and to secret scanners.
const tokenPrefix = "tm_"

// reservedActors cannot be token names, so that no token can impersonate them in the audit log.
var reservedActors = []string{"admin", "machine", "talos-manager"}

// NewToken creates an API token that expires at expiresAt, or never if that is zero.
func (a *Access) NewToken(ctx context.Context, actor, name string, expiresAt time.Time) (store.Token, string, error) {
	if err := fleet.CheckName("token", name); err != nil {
		return store.Token{}, "", err
	}
	if slices.Contains(reservedActors, name) {
		return store.Token{}, "", fleet.Errorf(fleet.Invalid, "token %s would look like somebody else in the events", name).WithHint("choose another name")
	}
	now := a.now()
	if !expiresAt.IsZero() && !expiresAt.After(now) {
		return store.Token{}, "", fleet.Errorf(fleet.Invalid, "token %s would have ended already, at %s", name, expiresAt.UTC().Format(time.DateTime)).
			WithHint("choose a later end, or none")
	}
	text := tokenPrefix + rand.Text()
	t, err := a.store.CreateToken(ctx, store.Token{ID: fleet.NewID(), Name: name, Hash: sha256Hex(text), Actor: actor, CreatedAt: now, ExpiresAt: expiresAt})
	return t, text, err
}

// checkToken returns the name of a valid token. Tokens have 128 random bits, so guesses are not rate-limited.
func (a *Access) checkToken(ctx context.Context, text string) (string, error) {
	if !strings.HasPrefix(text, tokenPrefix) {
		return "", fleet.Errorf(fleet.Unauthorized, "that is no API token: they begin with %s", tokenPrefix)
	}
	t, err := a.store.UseToken(ctx, sha256Hex(text), a.now())
	if fleet.KindOf(err) == fleet.Unauthorized {
		return "", fleet.Errorf(fleet.Unauthorized, "the API token is not valid: %w", err).WithHint("%s", fleet.AdviceOf(err))
	}
	return t.Name, err
}

func sha256Hex(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}
