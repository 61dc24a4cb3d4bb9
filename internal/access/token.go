package access

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// tokenPrefix makes tokens recognisable to people and to secret scanners.
const tokenPrefix = "tm_"

// reservedActors cannot be token names, so that no token can impersonate them in the audit log.
var reservedActors = []string{"admin", "machine", "talos-manager"}

// NewToken creates an API token that expires at expiresAt, or never if that is zero.
func (a *Access) NewToken(ctx context.Context, actor, name string, expiresAt time.Time) (store.Token, string, error) {
	return a.IssueToken(ctx, store.Token{Name: name, Actor: actor, ExpiresAt: expiresAt})
}

// IssueToken gives t a secret and stores it. It returns the secret, which cannot be read again.
func (a *Access) IssueToken(ctx context.Context, t store.Token) (store.Token, string, error) {
	name, expiresAt := t.Name, t.ExpiresAt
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
	t.ID, t.Hash, t.CreatedAt = fleet.NewID(), sha256Hex(text), now
	t, err := a.store.CreateToken(ctx, t)
	return t, text, err
}

// checkToken returns the caller that a valid token stands for. Tokens have 128 random bits, so guesses are not rate-limited.
func (a *Access) checkToken(ctx context.Context, text string) (*rights.Caller, error) {
	if !strings.HasPrefix(text, tokenPrefix) {
		return nil, fleet.Errorf(fleet.Unauthorized, "that is no API token: they begin with %s", tokenPrefix)
	}
	t, err := a.store.UseToken(ctx, sha256Hex(text), a.now())
	if fleet.KindOf(err) == fleet.Unauthorized {
		return nil, fleet.Errorf(fleet.Unauthorized, "the API token is not valid: %w", err).WithHint("%s", fleet.AdviceOf(err))
	}
	if err != nil {
		return nil, err
	}

	caller := firstAdministrator(rights.ByToken)
	if t.OwnerID != "" && t.OwnerID != rights.FirstAdministrator {
		owner, err := a.store.Person(ctx, t.OwnerID)
		if err != nil {
			return nil, err
		}
		if owner, err = a.confirm(ctx, owner); err != nil {
			return nil, err
		}
		caller = personCaller(owner, rights.ByToken)
	}
	caller.Token = t.Name
	if t.OwnerID != "" {
		caller.Rights = caller.Rights.Intersect(t.Roles)
	}
	return caller, nil
}
