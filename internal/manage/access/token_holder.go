package access

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// tokenHolder is a caller who manages tokens.
type tokenHolder struct {
	*rights.Caller
	own    store.Token   // the token of the request; zero if there is none
	tokens []store.Token // the tokens that the caller may see and revoke
}

func (a *Access) loadTokenHolder(ctx context.Context) (h tokenHolder, err error) {
	h.Caller = rights.CallerOf(ctx)
	all, err := a.store.Tokens(ctx)
	if err != nil {
		return h, err
	}
	if h.Token != "" {
		i := slices.IndexFunc(all, func(t store.Token) bool { return t.Name == h.Token && ownerID(t) == h.PersonID })
		if i < 0 {
			return h, fleet.Errorf(fleet.Unauthorized, "token %s has just been revoked", h.Token)
		}
		h.own = all[i]
	}
	h.tokens = slices.DeleteFunc(all, func(t store.Token) bool { return !h.sees(t) })
	return h, nil
}

// sees reports whether the caller may see and revoke t. A program does not stand for its owner here: a leaked token of a reader
// must not revoke the owner's other tokens.
func (h tokenHolder) sees(t store.Token) bool {
	switch {
	case h.Rights.Allows(rights.Level{Role: rights.Administrator}, rights.Everywhere):
		return true
	case ownerID(t) != h.PersonID:
		return false
	}
	return !h.ForPrograms || t.ID == h.own.ID || t.Actor == h.Token && h.Rights.Covers(tokenCeiling(t)) // a name can be used again
}

// checkEnd refuses a token that would outlive the program's own, which would make a temporary access permanent. Tokens with all
// rights could always do that, and scripts rely on it.
func (h tokenHolder) checkEnd(t store.Token) error {
	if h.Replaced {
		return fleet.Errorf(fleet.Forbidden, "this secret of token %s has been replaced, so it cannot issue another", h.Token).WithHint("use the new secret")
	}
	if !h.ForPrograms || h.own.OwnerID == "" || !h.isOutlivedBy(t) {
		return nil
	}
	return fleet.Errorf(fleet.Forbidden, "token %s expires at %s, so it cannot issue a longer-lived secret", h.Token, formatEnd(h.own.ExpiresAt)).
		WithHint("ask %s, or choose an earlier token expiry", h.Person)
}

// checkRate slows down those who make or renew tokens without being administrators everywhere. Each stays in the audit log.
func (a *Access) checkRate(h tokenHolder) error {
	if h.Rights.Allows(rights.Level{Role: rights.Administrator}, rights.Everywhere) {
		return nil
	}
	if allowed, _ := a.newSecrets.allow(h.PersonID, a.now()); !allowed {
		return fleet.Errorf(fleet.Exhausted, "%s has created or renewed more than %d tokens in a short time", h.Person, refusalBurst).WithHint("wait a minute")
	}
	return nil
}

// checkMayInvite refuses a program whose secret ends. An invitation leads to a login without an end.
func (a *Access) checkMayInvite(ctx context.Context) error {
	if caller := rights.CallerOf(ctx); caller == nil || !caller.ForPrograms {
		return nil
	}
	h, err := a.loadTokenHolder(ctx)
	if err != nil {
		return err
	}
	return h.checkEnd(store.Token{})
}

func (h tokenHolder) isOutlivedBy(t store.Token) bool {
	return !h.own.ExpiresAt.IsZero() && (t.ExpiresAt.IsZero() || t.ExpiresAt.After(h.own.ExpiresAt))
}

// describeEnd returns the end of a new secret, for its event.
func (h tokenHolder) describeEnd(t store.Token) string {
	text := "never expires"
	if !t.ExpiresAt.IsZero() {
		text = "expires " + formatEnd(t.ExpiresAt)
	}
	if h.ForPrograms && h.isOutlivedBy(t) {
		text += ", although " + h.Token + " expires at " + formatEnd(h.own.ExpiresAt)
	}
	return text
}

func formatEnd(at time.Time) string { return at.UTC().Format("2006-01-02 15:04 UTC") }
