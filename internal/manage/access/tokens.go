package access

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// maxOverlap limits how long a renewed token's previous secret works.
const maxOverlap = 30 * 24 * time.Hour

// Tokens lists the tokens that the caller may see: their own, or all for an administrator everywhere.
func (a *Access) Tokens(ctx context.Context) ([]client.Token, error) {
	h, err := a.loadTokenHolder(ctx)
	if err != nil {
		return nil, err
	}
	names, err := a.store.ClusterNames(ctx)
	return lists.Map(h.tokens, func(t store.Token) client.Token { return a.describeToken(t, names) }), err
}

func (a *Access) describeToken(t store.Token, clusterNames map[string]string) client.Token {
	out := client.Token{
		ID: t.ID, Name: t.Name, Actor: t.Actor, CreatedAt: t.CreatedAt, UsedAt: t.UsedAt, ExpiresAt: t.ExpiresAt,
		Owner: ownerName(t), Roles: NameBindings(tokenRights(t), clusterNames), Login: t.Login,
	}
	if t.Previous.ExpiresAt.After(a.now()) {
		out.Previous = &client.PreviousSecret{UsedAt: t.Previous.UsedAt, ExpiresAt: t.Previous.ExpiresAt}
	}
	return out
}

func ownerName(t store.Token) string { return cmp.Or(t.Owner.Name, rights.FirstAdministrator) }

// Me describes the caller.
func (a *Access) Me(ctx context.Context) (client.Me, error) {
	h, err := a.loadTokenHolder(ctx)
	if err != nil {
		return client.Me{}, err
	}
	names, err := a.store.ClusterNames(ctx)
	me := client.Me{Person: h.Person, Roles: NameBindings(h.Rights, names), SSOExpiresAt: a.ssoExpiry(ctx, h.PersonID)}
	if h.Token != "" {
		me.Token = new(a.describeToken(h.own, names))
	}
	return me, err
}

// CreateToken creates a token that belongs to the caller. Without roles it gets the rights that the caller has now.
func (a *Access) CreateToken(ctx context.Context, n client.NewToken) (client.CreatedToken, error) {
	h, err := a.loadTokenHolder(ctx)
	if err != nil {
		return client.CreatedToken{}, err
	}
	t := store.Token{Name: h.storedName(ctx, n.Name), Actor: h.Actor(), OwnerID: h.PersonID, Roles: h.Rights, ExpiresAt: n.ExpiresAt}
	if n.Roles != nil {
		if t.Roles, err = a.ResolveBindings(ctx, n.Roles); err != nil {
			return client.CreatedToken{}, err
		}
	}
	if len(t.Roles) == 0 {
		return client.CreatedToken{}, fleet.Errorf(fleet.Invalid, "token %s would have no role", n.Name).WithHint("grant it one of your own roles")
	}
	if err := CheckCovers(ctx, t.Roles); err != nil {
		return client.CreatedToken{}, err
	}
	if err := h.checkEnd(t); err != nil {
		return client.CreatedToken{}, err
	}
	if err := a.checkRate(h); err != nil {
		return client.CreatedToken{}, err
	}

	names, err := a.store.ClusterNames(ctx)
	if err != nil {
		return client.CreatedToken{}, err
	}
	t, text, err := a.IssueToken(ctx, t)
	if err != nil {
		return client.CreatedToken{}, err
	}
	created := a.createdToken(ctx, t, text, NameBindings(tokenCeiling(t), names))
	event := fmt.Sprintf("created %s: %s, %s", t.Name, DescribeBindings(created.Roles), h.describeEnd(t))
	return created, a.store.Audit(ctx, h.Actor(), "token.create", "token", t.ID, event)
}

func (a *Access) createdToken(ctx context.Context, t store.Token, text string, roles []client.RoleBinding) client.CreatedToken {
	return client.CreatedToken{
		ID: t.ID, Name: t.Name, CreatedAt: t.CreatedAt, ExpiresAt: t.ExpiresAt, Token: text, Roles: roles,
		SSOExpiresAt: a.ssoExpiry(ctx, ownerID(t)),
	}
}

// RenewToken gives a token a new secret, also after its end.
func (a *Access) RenewToken(ctx context.Context, ref string, r client.TokenRenewal) (client.CreatedToken, error) {
	if r.OverlapSeconds < 0 || r.OverlapSeconds > int(maxOverlap.Seconds()) {
		return client.CreatedToken{}, fleet.Errorf(fleet.Invalid, "the overlap must be between 0 and %.0f days", maxOverlap.Hours()/24)
	}
	h, t, err := a.findToken(ctx, ref)
	if err != nil {
		return client.CreatedToken{}, err
	}
	if t.Login {
		return client.CreatedToken{}, fleet.Errorf(fleet.Invalid, "token %s is a login token and cannot be renewed", t.Name).WithHint("log in again: talos-manager login")
	}
	if err := a.checkRate(h); err != nil {
		return client.CreatedToken{}, err
	}
	if h.ForPrograms || ownerID(t) != h.PersonID { // a token never has more rights than its owner
		if err := CheckCovers(ctx, tokenCeiling(t)); err != nil {
			return client.CreatedToken{}, err
		}
	}
	names, err := a.store.ClusterNames(ctx)
	if err != nil {
		return client.CreatedToken{}, err
	}

	text := newSecret(t)
	renewed, err := a.store.ChangeToken(ctx, t.ID, func(stored *store.Token) error {
		if stored.Hash != t.Hash || stored.OwnerID != t.OwnerID {
			return fleet.Errorf(fleet.Conflict, "it was modified concurrently").WithHint("try again")
		}
		*stored = renew(*stored, sha256Hex(text), r, a.now())
		if err := a.checkEndIsAhead(*stored); err != nil {
			return err
		}
		return h.checkEnd(*stored)
	})
	if err != nil {
		return client.CreatedToken{}, err
	}
	created := a.createdToken(ctx, renewed, text, NameBindings(tokenRights(renewed), names))
	created.PreviousExpiresAt = renewed.Previous.ExpiresAt
	return created, a.store.Audit(ctx, h.Actor(), "token.renew", "token", t.ID, fmt.Sprintf("renewed %s of %s: %s", t.Name, ownerName(t), h.describeEnd(renewed)))
}

// renew returns t with a new secret. Of two working secrets, the one that was used last overlaps with the new one, because a
// program still has it.
func renew(t store.Token, hash string, r client.TokenRenewal, now time.Time) store.Token {
	previous := store.PreviousSecret{Hash: t.Hash, CreatedAt: t.CreatedAt, UsedAt: t.UsedAt, ExpiresAt: t.ExpiresAt}
	if t.Previous.ExpiresAt.After(now) && t.Previous.UsedAt.After(t.UsedAt) {
		previous = t.Previous
	}
	if end := now.Add(time.Duration(r.OverlapSeconds) * time.Second); previous.ExpiresAt.IsZero() || end.Before(previous.ExpiresAt) {
		previous.ExpiresAt = end
	}
	if !previous.ExpiresAt.After(now) {
		previous = store.PreviousSecret{}
	}

	switch {
	case !r.ExpiresAt.IsZero():
		t.ExpiresAt = r.ExpiresAt
	case !t.ExpiresAt.IsZero():
		t.ExpiresAt = now.Add(t.ExpiresAt.Sub(t.CreatedAt))
	}
	t.Hash, t.CreatedAt, t.UsedAt, t.Previous = hash, now, time.Time{}, previous
	return t
}

// HandOverToken gives a token another owner, so that it outlasts the first. Its secret and its rights stay as they are now.
func (a *Access) HandOverToken(ctx context.Context, ref, person string) (client.Token, error) {
	h, t, err := a.findToken(ctx, ref)
	if err != nil {
		return client.Token{}, err
	}
	if t.Login {
		return client.Token{}, fleet.Errorf(fleet.Invalid, "token %s is a login token and cannot be transferred", t.Name)
	}
	if h.Replaced || h.ForPrograms && h.own.OwnerID != "" { // it could free itself from its owner
		return client.Token{}, fleet.Errorf(fleet.Forbidden, "token %s is for automation; only a user can transfer tokens", h.Token).WithHint("ask %s", h.Person)
	}
	roles := tokenRights(t)
	if err := CheckCovers(ctx, roles); err != nil {
		return client.Token{}, err
	}
	names, err := a.store.ClusterNames(ctx)
	if err != nil {
		return client.Token{}, err
	}
	owner, err := a.tokenOwner(ctx, person)
	if err != nil {
		return client.Token{}, err
	}
	if !owner.Rights().Covers(roles) {
		return client.Token{}, fleet.Errorf(fleet.Invalid, "token %s is %s, and would lose permissions that %s lacks", t.Name, roles.Describe(names), owner.Name).
			WithHint("choose another owner")
	}
	if owner.ID == ownerID(t) {
		return a.describeToken(t, names), nil
	}

	changed, err := a.store.ChangeToken(ctx, t.ID, func(stored *store.Token) error {
		stored.OwnerID, stored.Owner, stored.Roles = owner.ID, owner, roles
		return nil
	})
	if err != nil {
		return client.Token{}, err
	}
	event := fmt.Sprintf("transferred %s from %s to %s", t.Name, ownerName(t), owner.Name)
	return a.describeToken(changed, names), a.store.Audit(ctx, h.Actor(), "token.update", "token", t.ID, event)
}

// tokenOwner returns the person with this ID or name, who may be the first administrator.
func (a *Access) tokenOwner(ctx context.Context, ref string) (store.Person, error) {
	if ref == rights.FirstAdministrator {
		return store.Person{ID: ref, Name: ref, Roles: rights.All()}, nil
	}
	return a.store.Person(ctx, ref)
}

// RevokeToken ends a token with both its secrets.
func (a *Access) RevokeToken(ctx context.Context, ref string) error {
	h, t, err := a.findToken(ctx, ref)
	if err != nil {
		return err
	}
	if err := a.store.RemoveToken(ctx, t.ID); err != nil {
		return err
	}
	return a.store.Audit(ctx, h.Actor(), "token.delete", "token", t.ID, "revoked "+t.Name)
}

// findToken returns the token with this ID or name, if the caller may see it.
func (a *Access) findToken(ctx context.Context, ref string) (tokenHolder, store.Token, error) {
	h, err := a.loadTokenHolder(ctx)
	if err != nil {
		return h, store.Token{}, err
	}
	t, err := store.FindToken(h.tokens, h.storedName(ctx, ref))
	return h, t, err
}

// storedName returns ref as rights.ScopedName stores it, unless it is invalid or already identifies one of the caller's tokens.
func (h tokenHolder) storedName(ctx context.Context, ref string) string {
	if _, err := store.FindToken(h.tokens, ref); err == nil || fleet.CheckName("token", ref) != nil {
		return ref
	}
	return rights.ScopedName(ctx, ref, h.PersonID)
}
