package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Token is an API token. Only its hash is stored.
type Token struct {
	ID        string
	Name      string
	Hash      string // sha256 of the token, hex
	Actor     string // its owner
	CreatedAt time.Time
	UsedAt    time.Time // to the minute; zero: never
	ExpiresAt time.Time // zero: never
}

// tokenUseResolution is the precision of UsedAt, so that not every request writes.
const tokenUseResolution = time.Minute

func tokenColumns(k *Token) columns {
	return columns{
		{"id", &k.ID},
		{"name", &k.Name},
		{"hash", &k.Hash},
		{"actor", &k.Actor},
		{"created_at", timeScanner{&k.CreatedAt}},
		{"used_at", timeScanner{&k.UsedAt}},
		{"expires_at", timeScanner{&k.ExpiresAt}},
	}
}

// CreateToken inserts a token. The error is fleet.Conflict if the name is taken.
func (s *Store) CreateToken(ctx context.Context, k Token) (Token, error) {
	s.fillIDAndTime(&k.ID, &k.CreatedAt)
	k.UsedAt = time.Time{}
	err := s.write(ctx, "create token "+k.Name, func(t *tx) error {
		err := t.insert(ctx, "tokens", tokenColumns(&k))
		t.markChanged("tokens", k.ID)
		return err
	})
	return k, wrapNameTaken(err, "token", k.Name)
}

// UseToken returns the token with this hash and records its use. The error is fleet.Unauthorized if it is unknown or expired. A
// failure to record the use is ignored, so that a full disk does not lock out the person who must fix it.
func (s *Store) UseToken(ctx context.Context, hash string, now time.Time) (Token, error) {
	all, err := selectAll(ctx, s.reader, tokenColumns, `tokens WHERE hash = $1`, hash)
	if err != nil {
		return Token{}, s.wrapError("look for a token", err)
	}
	if len(all) == 0 {
		return Token{}, fleet.Errorf(fleet.Unauthorized, "unknown token; it may have been revoked")
	}
	k := all[0]
	if err := k.checkExpiry(now); err != nil || now.Sub(k.UsedAt).Abs() < tokenUseResolution {
		return k, err
	}
	err = s.write(ctx, "note the use of token "+k.Name, func(t *tx) error {
		_, err := t.ExecContext(ctx, `UPDATE tokens SET used_at = $2 WHERE id = $1 AND used_at = $3`, k.ID, toMicros(now), toMicros(k.UsedAt))
		return err
	})
	if err != nil {
		s.log.Debug("the use of a token is not noted", "token", k.Name, "error", err)
	}
	k.UsedAt = now.UTC().Truncate(time.Microsecond)
	return k, nil
}

// checkExpiry rejects an expired token. It also rejects an expiring token that was created in the future, because after the
// clock is set back its real age is unknown.
func (k *Token) checkExpiry(now time.Time) error {
	const hint = "log in with the password: talos-manager context add NAME --url URL; or create another one: talos-manager token create NAME"
	switch {
	case k.ExpiresAt.IsZero():
		return nil
	case !k.ExpiresAt.After(now):
		return fleet.Errorf(fleet.Unauthorized, "token %s has expired: it was good until %s", k.Name, k.ExpiresAt.UTC().Format(utcLayout)).WithHint("%s", hint)
	case k.CreatedAt.After(now.Add(fleet.MaxClockSkew)):
		return fleet.Errorf(fleet.Unauthorized, "token %s was made at %s, and the manager's clock says %s: it does not know whether the token has expired",
			k.Name, k.CreatedAt.UTC().Format(utcLayout), now.UTC().Format(utcLayout)).WithHint("set the manager's clock; or %s", hint)
	}
	return nil
}

const utcLayout = "2006-01-02 15:04 UTC"

// Tokens lists all tokens, sorted by name.
func (s *Store) Tokens(ctx context.Context) ([]Token, error) {
	all, err := selectAll(ctx, s.reader, tokenColumns, `tokens ORDER BY `+s.sortKeySQL("name"))
	return all, s.wrapError("list tokens", err)
}

// RemoveToken revokes the token with this ID or name.
func (s *Store) RemoveToken(ctx context.Context, ref string) error {
	return s.write(ctx, "remove token "+ref, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `DELETE FROM tokens WHERE id = $1 OR name = $1`, ref))
		t.markChanged("tokens", ref)
		return requireRow(n, err, "token", ref)
	})
}
