package store

import (
	"context"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// tokenUseResolution is the precision of UsedAt, so that not every request writes.
const tokenUseResolution = time.Minute

// UseToken returns the token with this hash and records its use. The error is fleet.Unauthorized if it is unknown or expired. A
// failure to record the use is ignored, so that a full disk does not lock out the person who must fix it.
func (s *Store) UseToken(ctx context.Context, hash string, now time.Time) (Token, error) {
	found, err := selectAll(ctx, s.reader, tokenColumns, `tokens WHERE hash = $1`, hash)
	if err != nil {
		return Token{}, s.wrapError("look up a token", err)
	}
	if len(found) == 0 {
		return s.UseRoleToken(ctx, hash, now)
	}
	return s.useSecret(ctx, found[0], now)
}

// UseRoleToken is UseToken for a token that is known to have an owner. It saves a query.
func (s *Store) UseRoleToken(ctx context.Context, hash string, now time.Time) (Token, error) {
	found, err := s.selectRoleTokens(ctx, s.reader, `t.hash = $1`, hash)
	if err != nil {
		return Token{}, s.wrapError("look up a token", err)
	}
	if len(found) == 0 {
		return Token{}, unknownTokenError()
	}
	return s.useSecret(ctx, found[0], now)
}

func unknownTokenError() error {
	return fleet.Errorf(fleet.Unauthorized, "unknown token; it may have been revoked")
}

// useSecret returns the token that a row belongs to. The row holds the current or the previous secret.
func (s *Store) useSecret(ctx context.Context, secret Token, now time.Time) (Token, error) {
	token := secret
	if strings.HasSuffix(secret.ID, previousSuffix) {
		var err error
		if token, err = s.tokenOfPrevious(ctx, secret, now); err != nil {
			return Token{}, err
		}
	}
	if err := token.checkExpiry(now); err != nil || now.Sub(secret.UsedAt).Abs() < tokenUseResolution {
		return token, err
	}

	err := s.write(ctx, "record the use of token "+token.Name, func(t *tx) error {
		table, _ := secret.table()
		_, err := t.ExecContext(ctx, `UPDATE `+table+` SET used_at = $2 WHERE hash = $1 AND used_at = $3`, secret.Hash, toMicros(now), toMicros(secret.UsedAt))
		return err
	})
	if err != nil {
		s.log.Debug("cannot record a token's last use", "token", token.Name, "error", err)
	}
	token.UsedAt = now.UTC().Truncate(time.Microsecond)
	return token, nil
}

// tokenOfPrevious returns the token of a previous secret that still works. It looks the token up, because the release before
// revokes a token without its previous secret.
func (s *Store) tokenOfPrevious(ctx context.Context, previous Token, now time.Time) (Token, error) {
	id := strings.TrimSuffix(previous.ID, previousSuffix)
	var found []Token
	var err error
	if previous.OwnerID == "" {
		found, err = selectAll(ctx, s.reader, tokenColumns, `tokens WHERE id = $1`, id)
	} else {
		found, err = s.selectRoleTokens(ctx, s.reader, `t.id = $1`, id)
	}

	switch {
	case err != nil:
		return Token{}, s.wrapError("look up a token", err)
	case len(found) == 0:
		return Token{}, unknownTokenError()
	case !previous.ExpiresAt.After(now):
		return Token{}, fleet.Errorf(fleet.Unauthorized, "token %s was renewed, and this secret expired at %s", found[0].Name, previous.ExpiresAt.UTC().Format(utcLayout)).
			WithHint("use the new secret")
	}
	found[0].Replaced = true
	return found[0], nil
}

// checkExpiry rejects an expired token. It also rejects an expiring token that was created in the future, because after the
// clock is set back its real age is unknown.
func (t *Token) checkExpiry(now time.Time) error {
	switch {
	case t.ExpiresAt.IsZero():
		return nil
	case !t.ExpiresAt.After(now):
		return fleet.Errorf(fleet.Unauthorized, "token %s has expired: it was valid until %s", t.Name, t.ExpiresAt.UTC().Format(utcLayout)).WithHint("%s", t.renewalHint())
	case t.CreatedAt.After(now.Add(fleet.MaxClockSkew)):
		return fleet.Errorf(fleet.Unauthorized, "token %s was created at %s, but the manager's clock reads %s: cannot verify its expiry",
			t.Name, t.CreatedAt.UTC().Format(utcLayout), now.UTC().Format(utcLayout)).WithHint("correct the manager's clock, or %s", t.renewalHint())
	}
	return nil
}

func (t *Token) renewalHint() string {
	if t.Login {
		return "log in again: talos-manager login"
	}
	return "ask its owner to renew it: talos-manager token renew " + t.Name
}

const utcLayout = "2006-01-02 15:04 UTC"
