package access

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A token is tokenPrefix and 26 random characters. A token with an owner also has a checksum, so that a mistyped one is refused
// without a query, and secret scanners can tell it from similar text.
const (
	tokenPrefix    = "tm_"
	plainTokenSize = len(tokenPrefix) + 26
	checksumSize   = 6
)

// maxAuthorizationSize limits the Authorization header, in bytes.
const maxAuthorizationSize = 4 << 10

// reservedActors cannot be token names, so that no token can impersonate them in the audit log.
var reservedActors = []string{"admin", "machine", "talos-manager"}

// NewToken creates an API token with all rights that expires at expiresAt, or never if that is zero.
func (a *Access) NewToken(ctx context.Context, actor, name string, expiresAt time.Time) (store.Token, string, error) {
	return a.IssueToken(ctx, store.Token{Name: name, Actor: actor, ExpiresAt: expiresAt})
}

// IssueToken gives t a secret and stores it. It returns the secret, which cannot be read again. It checks no rights: requests
// go through CreateToken.
func (a *Access) IssueToken(ctx context.Context, t store.Token) (store.Token, string, error) {
	if err := fleet.CheckName("token", t.Name); err != nil {
		return store.Token{}, "", err
	}
	if slices.Contains(reservedActors, t.Name) {
		return store.Token{}, "", fleet.Errorf(fleet.Invalid, "token %s could be confused with another actor in events", t.Name).WithHint("choose another name")
	}
	if err := a.checkEndIsAhead(t); err != nil {
		return store.Token{}, "", err
	}
	if t.OwnerID == rights.FirstAdministrator && t.Roles.Covers(rights.All()) && !t.Login {
		t.OwnerID, t.Roles = "", nil // replicas of the release before accept it too
	}

	text := newSecret(t)
	t.ID, t.Hash, t.CreatedAt = fleet.NewID(), sha256Hex(text), a.now()
	t, err := a.store.CreateToken(ctx, t)
	return t, text, err
}

func (a *Access) checkEndIsAhead(t store.Token) error {
	if t.ExpiresAt.IsZero() || t.ExpiresAt.After(a.now()) {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "the expiry of token %s is in the past: %s", t.Name, t.ExpiresAt.UTC().Format(time.DateTime)).
		WithHint("choose a later expiry, or none")
}

func newSecret(t store.Token) string {
	text := tokenPrefix + rand.Text()[:plainTokenSize-len(tokenPrefix)]
	if t.OwnerID == "" {
		return text
	}
	return text + checksum(text)
}

// checksum returns the CRC-32 of text in base 62.
func checksum(text string) string {
	return fmt.Sprintf("%0*s", checksumSize, big.NewInt(int64(crc32.ChecksumIEEE([]byte(text)))).Text(62))
}

// checkToken returns the caller that a valid token stands for. Tokens have 128 random bits, so guesses are not rate-limited.
func (a *Access) checkToken(ctx context.Context, text string) (*rights.Caller, error) {
	t, err := a.useToken(ctx, text)
	if err != nil {
		return nil, err
	}

	caller := firstAdministrator(rights.ByToken)
	if ownerID(t) != rights.FirstAdministrator {
		if t.Owner, err = a.confirm(ctx, t.Owner); err != nil {
			return nil, err
		}
		caller = personCaller(t.Owner, rights.ByToken)
	}
	caller.Token, caller.Rights, caller.ForPrograms, caller.Replaced = t.Name, tokenRights(t), !t.Login, t.Replaced
	return caller, nil
}

func (a *Access) useToken(ctx context.Context, text string) (store.Token, error) {
	use := a.store.UseToken
	switch {
	case !strings.HasPrefix(text, tokenPrefix):
		return store.Token{}, fleet.Errorf(fleet.Unauthorized, "not an API token: tokens start with %s", tokenPrefix)
	case len(text) <= plainTokenSize:
	case text[plainTokenSize:] != checksum(text[:plainTokenSize]):
		return store.Token{}, fleet.Errorf(fleet.Unauthorized, "the API token is not valid: checksum mismatch, so it was mistyped or truncated")
	default:
		use = a.store.UseRoleToken
	}

	t, err := use(ctx, sha256Hex(text), a.now())
	if fleet.KindOf(err) == fleet.Unauthorized {
		return t, fleet.Errorf(fleet.Unauthorized, "the API token is not valid: %w", err).WithHint("%s", fleet.AdviceOf(err))
	}
	return t, err
}

func ownerID(t store.Token) string { return cmp.Or(t.OwnerID, rights.FirstAdministrator) }

// tokenRights returns what a token may do now: the lower of its own rights and its owner's.
func tokenRights(t store.Token) rights.Set {
	if ownerID(t) == rights.FirstAdministrator {
		return tokenCeiling(t)
	}
	return t.Owner.Rights().Intersect(t.Roles)
}

// tokenCeiling returns what a token may do if its owner has all rights.
func tokenCeiling(t store.Token) rights.Set {
	if t.OwnerID == "" {
		return rights.All()
	}
	return t.Roles
}
