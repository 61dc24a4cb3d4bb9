package store

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// Token is an API token. Only its hash is stored.
type Token struct {
	ID        string
	Name      string
	Hash      string     // sha256 of the token, hex
	Actor     string     // who created it
	OwnerID   string     // the person whose rights limit it; "" for a token with all rights, as earlier releases make them
	Roles     rights.Set // only with an OwnerID
	Login     bool       // the owner's login on the command line; only with an OwnerID
	CreatedAt time.Time  // of the current secret
	UsedAt    time.Time  // to the minute; zero: never
	ExpiresAt time.Time  // zero: never

	Previous PreviousSecret // zero unless the token was renewed
	Replaced bool           // only from UseToken: the hash was that of the previous secret
	Owner    Person         // only read; zero for the first administrator
}

// PreviousSecret is the secret that a renewal replaced. It works until ExpiresAt.
type PreviousSecret struct {
	Hash                         string
	CreatedAt, UsedAt, ExpiresAt time.Time
}

// previousSuffix ends the ID and the name of the row that holds a token's previous secret. The row is in the token's table, so the
// release before accepts both secrets of a token with all rights. No name of a token has a dot.
const previousSuffix = ".previous"

// maxTokensPerOwner keeps a person with the lowest role from filling the database.
const maxTokensPerOwner = 500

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
	return append(tokenColumns(token), column{"owner_id", &token.OwnerID}, column{"roles", jsonAdapter{&token.Roles}}, column{"login", &token.Login})
}

// table returns the table of a token, and its columns there.
func (t *Token) table() (string, columns) {
	if t.OwnerID == "" {
		return "tokens", tokenColumns(t)
	}
	return "role_tokens", roleTokenColumns(t)
}

// CreateToken inserts a token. The error is fleet.Conflict if a token or a person has the name.
func (s *Store) CreateToken(ctx context.Context, token Token) (Token, error) {
	s.fillIDAndTime(&token.ID, &token.CreatedAt)
	token.UsedAt = time.Time{}
	err := s.write(ctx, "create token "+token.Name, func(t *tx) error {
		if err := t.claimActorName(ctx, token.Name); err != nil {
			return err
		}
		if err := t.makeRoomForToken(ctx, token); err != nil {
			return err
		}
		return t.insertToken(ctx, token)
	})
	return token, wrapNameTaken(err, "token", token.Name)
}

// lockActors orders the writes of tokens and of people's names, until the commit.
func (t *tx) lockActors(ctx context.Context) error { return t.lockCounter(ctx, "actors") }

// claimActorName returns a fleet.Conflict error if a token or a person has the name. Events name both alike.
func (t *tx) claimActorName(ctx context.Context, name string) error {
	if err := t.lockActors(ctx); err != nil {
		return err
	}
	kinds, err := queryAll(ctx, t, scanText, `SELECT 'token' FROM tokens WHERE name = $1 UNION ALL SELECT 'token' FROM role_tokens WHERE name = $1
		UNION ALL SELECT 'person' FROM people WHERE LOWER(name) = $1`, strings.ToLower(name))
	if len(kinds) > 0 {
		return nameTakenError(kinds[0], name)
	}
	return err
}

// makeRoomForToken deletes the owner's logins that have ended, and refuses a token above the limit.
func (t *tx) makeRoomForToken(ctx context.Context, token Token) error {
	if _, err := t.ExecContext(ctx, `DELETE FROM role_tokens WHERE owner_id = $1 AND login AND expires_at <= $2`, token.OwnerID, toMicros(token.CreatedAt)); err != nil {
		return err
	}
	var n int
	if err := t.QueryRowContext(ctx, `SELECT COUNT(*) FROM role_tokens WHERE owner_id = $1`, token.OwnerID).Scan(&n); err != nil {
		return err
	}
	if n >= maxTokensPerOwner {
		return fleet.Errorf(fleet.Conflict, "its owner has reached the limit of %d tokens", n).WithHint("revoke unused tokens")
	}
	return nil
}

func (t *tx) insertToken(ctx context.Context, token Token) error {
	t.markChanged("tokens", token.ID)
	table, cols := token.table()
	if err := t.insert(ctx, table, cols); err != nil || token.Previous.Hash == "" {
		return err
	}

	p := token.Previous
	token.ID, token.Name = token.ID+previousSuffix, token.Name+previousSuffix
	token.Hash, token.CreatedAt, token.UsedAt, token.ExpiresAt = p.Hash, p.CreatedAt, p.UsedAt, p.ExpiresAt
	table, cols = token.table()
	return t.insert(ctx, table, cols)
}

// Tokens lists all tokens, sorted by name.
func (s *Store) Tokens(ctx context.Context) ([]Token, error) {
	all, err := s.readTokens(ctx, s.reader)
	return all, s.wrapError("list tokens", err)
}

func (s *Store) readTokens(ctx context.Context, q queryer) ([]Token, error) {
	unlimited, err := selectAll(ctx, q, tokenColumns, `tokens`)
	if err != nil {
		return nil, err
	}
	limited, err := s.selectRoleTokens(ctx, q, `TRUE`)
	if err != nil {
		return nil, err
	}

	var all []Token
	previous := map[string]PreviousSecret{}
	for _, r := range slices.Concat(unlimited, limited) {
		if id, ok := strings.CutSuffix(r.ID, previousSuffix); ok {
			previous[id] = PreviousSecret{Hash: r.Hash, CreatedAt: r.CreatedAt, UsedAt: r.UsedAt, ExpiresAt: r.ExpiresAt}
		} else {
			all = append(all, r)
		}
	}
	for i := range all {
		all[i].Previous = previous[all[i].ID]
	}
	slices.SortFunc(all, func(a, b Token) int { return fleet.CompareNames(a.Name, b.Name) })
	return all, nil
}

// selectRoleTokens reads the rows of role_tokens, as t, that meet a condition, each with its owner. A token whose owner was removed
// is not found.
func (s *Store) selectRoleTokens(ctx context.Context, q queryer, condition string, args ...any) ([]Token, error) {
	var token Token
	own, owner := roleTokenColumns(&token), personColumns(&token.Owner)
	var names []string
	var withOwner, withoutOwner []any
	for _, c := range own {
		names, withOwner, withoutOwner = append(names, "t."+c.name), append(withOwner, c.value), append(withoutOwner, c.value)
	}
	for _, c := range owner {
		withOwner, withoutOwner = append(withOwner, c.value), append(withoutOwner, new(any))
	}

	scan := func(r row) (Token, error) {
		token = Token{}
		err := r.Scan(withoutOwner...) // the owner's columns are NULL for the first administrator
		if err == nil && token.OwnerID != rights.FirstAdministrator {
			err = r.Scan(withOwner...)
		}
		return token, err
	}
	return queryAll(ctx, q, scan, `SELECT `+strings.Join(names, ", ")+`, p.* FROM role_tokens t
		LEFT JOIN (SELECT `+owner.names()+` FROM people) p ON p.id = t.owner_id
		WHERE (p.id IS NOT NULL OR t.owner_id = '`+rights.FirstAdministrator+`') AND `+condition, args...)
}

// FindToken returns the token in all that has this ID, or else this name.
func FindToken(all []Token, ref string) (Token, error) {
	i := slices.IndexFunc(all, func(t Token) bool { return t.ID == ref })
	if i < 0 {
		i = slices.IndexFunc(all, func(t Token) bool { return t.Name == ref })
	}
	if i < 0 {
		return Token{}, notFoundError("token", ref)
	}
	return all[i], nil
}

// ChangeToken stores what change makes of the token with this ID or name. change may run more than once.
func (s *Store) ChangeToken(ctx context.Context, ref string, change func(*Token) error) (token Token, err error) {
	err = s.write(ctx, "change token "+ref, func(t *tx) (err error) {
		if token, err = s.takeToken(ctx, t, ref); err != nil { // a new owner can move it to the other table
			return err
		}
		before := token.heldRights()
		if err := change(&token); err != nil {
			return err
		}
		if err := s.noteLostRights(ctx, t, before, token.heldRights().Roles); err != nil {
			return err
		}
		return t.insertToken(ctx, token)
	})
	return token, err
}

// RemoveToken revokes the token with this ID or name.
func (s *Store) RemoveToken(ctx context.Context, ref string) error {
	return s.write(ctx, "remove token "+ref, func(t *tx) error {
		token, err := s.takeToken(ctx, t, ref)
		if err != nil {
			return err
		}
		return s.noteLostRights(ctx, t, token.heldRights(), nil)
	})
}

// takeToken deletes a token with its previous secret, and returns it.
func (s *Store) takeToken(ctx context.Context, t *tx, ref string) (Token, error) {
	if err := t.lockActors(ctx); err != nil {
		return Token{}, err
	}
	all, err := s.readTokens(ctx, t)
	if err != nil {
		return Token{}, err
	}
	token, err := FindToken(all, ref)
	if err != nil {
		return Token{}, err
	}

	t.markChanged("tokens", token.ID)
	table, _ := token.table()
	t.watch(ctx, table, token.ID)
	_, errPrevious := t.ExecContext(ctx, `DELETE FROM `+table+` WHERE name = $1`, token.Name+previousSuffix)
	n, err := rowsAffected(t.ExecContext(ctx, `DELETE FROM `+table+` WHERE id = $1`, token.ID))
	return token, requireRow(n, cmp.Or(errPrevious, err), "token", ref)
}

// removeTokensOf revokes a person's tokens, or only their logins on the command line, and returns the names.
func (t *tx) removeTokensOf(ctx context.Context, personID string, onlyLogins bool) ([]string, error) {
	if err := t.lockActors(ctx); err != nil {
		return nil, err
	}
	if _, err := t.ExecContext(ctx, `DELETE FROM command_logins WHERE person_id = $1`, personID); err != nil {
		return nil, err
	}
	names, err := queryAll(ctx, t, scanText, `DELETE FROM role_tokens WHERE owner_id = $1 AND (login OR NOT $2) RETURNING name`, personID, onlyLogins)
	t.markChanged("tokens", "")
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, previousSuffix) }), err
}
