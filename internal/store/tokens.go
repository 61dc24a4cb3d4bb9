package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Token is an API token. Only its hash is kept.
type Token struct {
	ID        string
	Name      string
	Hash      string // sha256 of the token, hex
	Actor     string // whose it is
	CreatedAt time.Time
	UsedAt    time.Time // to the minute; zero: never
	ExpiresAt time.Time // zero: never
}

// tokenUse is how exact UsedAt is: a request does not write every time.
const tokenUse = time.Minute

func tokenColumns(k *Token) columns {
	return columns{
		{"id", &k.ID},
		{"name", &k.Name},
		{"hash", &k.Hash},
		{"actor", &k.Actor},
		{"created_at", moment{&k.CreatedAt}},
		{"used_at", moment{&k.UsedAt}},
		{"expires_at", moment{&k.ExpiresAt}},
	}
}

// CreateToken writes a new token. fleet.Conflict when the name is taken.
func (s *Store) CreateToken(ctx context.Context, k Token) (Token, error) {
	s.stamp(&k.ID, &k.CreatedAt)
	k.UsedAt = time.Time{}
	err := s.write(ctx, "create token "+k.Name, func(t *tx) error {
		err := t.insert(ctx, "tokens", tokenColumns(&k))
		t.changed("tokens", k.ID)
		return err
	})
	return k, taken(err, "token", k.Name)
}

// UseToken finds the token of the hash and notes its use. fleet.Unauthorized when there is none, or its end has come. That a
// use cannot be noted, since the disk is full, keeps nobody from looking after that.
func (s *Store) UseToken(ctx context.Context, hash string, now time.Time) (Token, error) {
	all, err := selectAll(ctx, s.reader, tokenColumns, `tokens WHERE hash = $1`, hash)
	if err != nil {
		return Token{}, s.explain("look for a token", err)
	}
	if len(all) == 0 {
		return Token{}, fleet.Errorf(fleet.Unauthorized, "unknown token; it may have been revoked")
	}
	k := all[0]
	if err := k.good(now); err != nil || now.Sub(k.UsedAt).Abs() < tokenUse {
		return k, err
	}
	err = s.write(ctx, "note the use of token "+k.Name, func(t *tx) error {
		_, err := t.ExecContext(ctx, `UPDATE tokens SET used_at = $2 WHERE id = $1 AND used_at = $3`, k.ID, micros(now), micros(k.UsedAt))
		return err
	})
	if err != nil {
		s.log.Debug("the use of a token is not noted", "token", k.Name, "error", err)
	}
	k.UsedAt = now.UTC().Truncate(time.Microsecond)
	return k, nil
}

// good refuses a token whose end has come, or would come too late: after the clock was set back, nobody knows when that is.
func (k *Token) good(now time.Time) error {
	const hint = "log in with the password: talos-manager context add NAME --url URL; or create another one: talos-manager token create NAME"
	switch {
	case k.ExpiresAt.IsZero():
		return nil
	case !k.ExpiresAt.After(now):
		return fleet.Errorf(fleet.Unauthorized, "token %s has expired: it was good until %s", k.Name, k.ExpiresAt.UTC().Format(inUTC)).WithHint("%s", hint)
	case k.CreatedAt.After(now.Add(skew)):
		return fleet.Errorf(fleet.Unauthorized, "token %s was made at %s, and the manager's clock says %s: it does not know whether the token has expired",
			k.Name, k.CreatedAt.UTC().Format(inUTC), now.UTC().Format(inUTC)).WithHint("set the manager's clock; or %s", hint)
	}
	return nil
}

// inUTC is a time for people, wherever they are.
const inUTC = "2006-01-02 15:04 UTC"

// Tokens lists all by name.
func (s *Store) Tokens(ctx context.Context) ([]Token, error) {
	all, err := selectAll(ctx, s.reader, tokenColumns, `tokens ORDER BY `+s.byName("name"))
	return all, s.explain("list tokens", err)
}

// RemoveToken removes one by id or name: from now on it opens nothing.
func (s *Store) RemoveToken(ctx context.Context, ref string) error {
	return s.write(ctx, "remove token "+ref, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `DELETE FROM tokens WHERE id = $1 OR name = $1`, ref))
		t.changed("tokens", ref)
		return one(n, err, "token", ref)
	})
}
