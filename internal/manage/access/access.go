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
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/signon"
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
	// SignOn is the provider of single sign-on, or nil.
	SignOn    *signon.Provider
	PublicURL string // the start of invitation links; may be ""
	// CheapHashes hashes passwords in microseconds. It is only for demos and tests.
	CheapHashes bool

	sessionKey           []byte        // derived from the password, so that changing it ends all sessions
	cookieName           string        // the same on all replicas
	limiter              guessLimiter  // addresses, and names of nobody
	personLimiter        guessLimiter  // people, and their browsers
	hashing              chan struct{} // has an element for each running password hash
	auditThrottle        auditThrottle
	signOnThrottle       auditThrottle
	refusals, newSecrets entryThrottle
	loginCode            atomic.Pointer[loginCode] // nil if there is none
	disabled             atomic.Bool               // the last known state of the first administrator
	now                  func() time.Time
}

// pbkdf2Iterations makes password guesses expensive for an attacker who has a session's signature.
const pbkdf2Iterations = 20_000

// New returns the access control. If password is empty, one is generated at the first start and stored in file, readable only by
// its owner. Replicas that share a database share that password.
func New(ctx context.Context, s *store.Store, password, file string) (*Access, error) {
	a := &Access{store: s, now: time.Now, hashing: make(chan struct{}, maxParallelHashes)}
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
	generation, err := s.FirstAdministrator(ctx)
	if err != nil {
		return nil, err
	}
	a.disabled.Store(generation.Disabled())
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
		return "", fleet.Errorf(fleet.Invalid, "password: %w", err).WithHint("set BASIC_AUTH_PASSWORD, or make DATA_DIR writable")
	}
	return password, nil
}

// checkPassword authenticates the admin. After too many wrong guesses it does not compare the password at all, so that the
// response cannot reveal a correct guess.
func (a *Access) checkPassword(r *http.Request, password string) (store.Generation, error) {
	generation, err := a.generation(r.Context())
	if err != nil {
		return "", err
	}
	result := a.limiter.checkGuess(a.rateLimitKey(r), a.now(), func() bool { return a.IsPassword(password) })
	if result != guessCorrect {
		a.auditWrongGuess(r, &rights.Caller{PersonID: rights.FirstAdministrator, Person: rights.FirstAdministrator, Login: rights.ByPassword}, "password")
	}
	switch result {
	case guessCorrect:
		return generation, nil
	case guessWrong:
		return "", fleet.Errorf(fleet.Unauthorized, "incorrect password").
			WithHint("it is set by BASIC_AUTH_PASSWORD, or stored in the file \"password\" in the data directory")
	}
	return "", fleet.Errorf(fleet.Exhausted, "too many failed attempts from this address").WithHint("wait a minute")
}

// rateLimitKey returns the source that guesses count against: an IPv4 address, or an IPv6 /64, which one customer controls entirely.
func (a *Access) rateLimitKey(r *http.Request) string {
	host := a.clientAddress(r)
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

func sha256Hex(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}
