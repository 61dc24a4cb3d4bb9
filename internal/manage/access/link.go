package access

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"net/http"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

const loginCodeTTL = 15 * time.Minute

// loginCode is kept only in memory, so a restart revokes it and no backup contains it.
type loginCode struct {
	hash      [sha256.Size]byte
	expiresAt time.Time
}

// NewLoginCode returns a code that starts one session at this replica, and how long it is valid. It revokes the previous code.
func (a *Access) NewLoginCode() (code string, ttl time.Duration) {
	code = rand.Text()
	a.loginCode.Store(&loginCode{hash: sha256.Sum256([]byte(code)), expiresAt: a.now().Add(loginCodeTTL)})
	return code, loginCodeTTL
}

// LoginWithCode uses up the code and starts a session. A request that has a session succeeds with any code, so that a second
// click on the link works. Codes have 128 random bits, so guesses are not rate-limited.
func (a *Access) LoginWithCode(w http.ResponseWriter, r *http.Request, code string) error {
	caller, err := a.sessionCaller(r)
	if err != nil && !errors.Is(err, ErrNotConfirmed) {
		return err
	}
	valid := a.takeLoginCode(code)
	if caller != nil {
		return nil
	}
	if !valid {
		return fleet.Errorf(fleet.Unauthorized, "this link has been used or has expired").WithHint("log in with the password")
	}

	generation, err := a.generation(r.Context())
	if err != nil {
		return err
	}
	a.startSignedSession(w, r, generation)
	a.recordLogin(r, firstAdministrator(rights.ByPassword), "login.link", "logged in by link from "+a.rateLimitKey(r))
	return nil
}

// takeLoginCode reports whether code is valid, and revokes it. Of concurrent calls, only one succeeds.
func (a *Access) takeLoginCode(code string) bool {
	want, hash := a.loginCode.Load(), sha256.Sum256([]byte(code))
	if want == nil || subtle.ConstantTimeCompare(hash[:], want.hash[:]) != 1 {
		return false
	}
	return a.loginCode.CompareAndSwap(want, nil) && a.now().Round(0).Before(want.expiresAt) // by the wall clock: the monotonic one stops while a laptop sleeps
}
