package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/rights"
)

// Token is an API token. Only its hash is stored.
type Token struct {
	ID        string
	Name      string
	Hash      string     // sha256 of the token, hex
	Actor     string     // who created it
	OwnerID   string     // the person whose rights limit it; "" for a token with all rights, as earlier releases make them
	Roles     rights.Set // only with an OwnerID
	CreatedAt time.Time
	UsedAt    time.Time // to the minute; zero: never
	ExpiresAt time.Time // zero: never
}

// tokenUseResolution is the precision of UsedAt, so that not every request writes.
const tokenUseResolution = time.Minute

func tokenColumns(token *Token) columns {
	return columns{
		{"id", &token.ID},
		{"name", &token.Name},
		{"hash", &token.Hash},
		{"actor", &token.Actor},
		{"created_at", timeAdapter{&token.CreatedAt}},
		{"used_at", timeAdapter{&token.UsedAt}},
		{"expires_at", timeAdapter{&token.ExpiresAt}},
	}
}

func roleTokenColumns(token *Token) columns {
	return append(tokenColumns(token), column{"owner_id", &token.OwnerID}, column{"roles", jsonAdapter{&token.Roles}})
}

// table returns the table of a token, and its columns there.
func (t *Token) table() (string, columns) {
	if t.OwnerID == "" {
		return "tokens", tokenColumns(t)
	}
	return "role_tokens", roleTokenColumns(t)
}

// CreateToken inserts a token. The error is fleet.Conflict if the name is taken.
func (s *Store) CreateToken(ctx context.Context, token Token) (Token, error) {
	s.fillIDAndTime(&token.ID, &token.CreatedAt)
	token.UsedAt = time.Time{}
	err := s.write(ctx, "create token "+token.Name, func(t *tx) error {
		table, cols := token.table()
		err := t.insert(ctx, table, cols)
		t.markChanged("tokens", token.ID)
		return err
	})
	return token, wrapNameTaken(err, "token", token.Name)
}

// UseToken returns the token with this hash and records its use. The error is fleet.Unauthorized if it is unknown or expired. A
// failure to record the use is ignored, so that a full disk does not lock out the person who must fix it.
func (s *Store) UseToken(ctx context.Context, hash string, now time.Time) (Token, error) {
	all, err := selectAll(ctx, s.reader, tokenColumns, `tokens WHERE hash = $1`, hash)
	if err == nil && len(all) == 0 {
		all, err = selectAll(ctx, s.reader, roleTokenColumns, `role_tokens WHERE hash = $1`, hash)
	}
	if err != nil {
		return Token{}, s.wrapError("look for a token", err)
	}
	if len(all) == 0 {
		return Token{}, fleet.Errorf(fleet.Unauthorized, "unknown token; it may have been revoked")
	}
	token := all[0]
	if err := token.checkExpiry(now); err != nil || now.Sub(token.UsedAt).Abs() < tokenUseResolution {
		return token, err
	}
	err = s.write(ctx, "note the use of token "+token.Name, func(t *tx) error {
		table, _ := token.table()
		_, err := t.ExecContext(ctx, `UPDATE `+table+` SET used_at = $2 WHERE id = $1 AND used_at = $3`, token.ID, toMicros(now), toMicros(token.UsedAt))
		return err
	})
	if err != nil {
		s.log.Debug("the use of a token is not noted", "token", token.Name, "error", err)
	}
	token.UsedAt = now.UTC().Truncate(time.Microsecond)
	return token, nil
}

// checkExpiry rejects an expired token. It also rejects an expiring token that was created in the future, because after the
// clock is set back its real age is unknown.
func (t *Token) checkExpiry(now time.Time) error {
	const hint = "log in with the password: talos-manager context add NAME --url URL; or create another one: talos-manager token create NAME"
	switch {
	case t.ExpiresAt.IsZero():
		return nil
	case !t.ExpiresAt.After(now):
		return fleet.Errorf(fleet.Unauthorized, "token %s has expired: it was good until %s", t.Name, t.ExpiresAt.UTC().Format(utcLayout)).WithHint("%s", hint)
	case t.CreatedAt.After(now.Add(fleet.MaxClockSkew)):
		return fleet.Errorf(fleet.Unauthorized, "token %s was made at %s, and the manager's clock says %s: it does not know whether the token has expired",
			t.Name, t.CreatedAt.UTC().Format(utcLayout), now.UTC().Format(utcLayout)).WithHint("set the manager's clock; or %s", hint)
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
