package access

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// The command line logs in by OAuth's authorization code flow with PKCE (RFC 8252). A person confirms on a page, and the code goes
// from their browser to the command: by a redirect to the loopback address, or by hand over SSH. So a person who is tricked into
// confirming a stranger's link gives nothing away, unlike with a device code (RFC 8628, section 5.4).

const (
	commandCodeTTL = 10 * time.Minute
	// CommandLoginDays is how long a login on the command line lasts.
	CommandLoginDays = 30
)

// CommandLogin is a command's request to log in.
type CommandLogin struct {
	Computer  string // the name that the command gives for its computer
	Redirect  string // a loopback address; "" if the person copies the code
	State     string
	challenge string
}

var challengePattern = regexp.MustCompile(`^[A-Za-z0-9_-]{43}$`)

const maxStateSize = 128

// ParseCommandLogin reads the query of an authorization request.
func ParseCommandLogin(query url.Values) (CommandLogin, error) {
	l := CommandLogin{Computer: labelOf(query.Get("computer"), "computer"), Redirect: query.Get("redirect_uri"), State: query.Get("state"), challenge: query.Get("code_challenge")}
	const hint = "open the full link that the command printed"
	switch {
	case query.Get("response_type") != "code" || query.Get("client_id") != client.LoginClientID || len(l.State) > maxStateSize,
		query.Get("code_challenge_method") != "S256" || !challengePattern.MatchString(l.challenge):
		return l, fleet.Errorf(fleet.Invalid, "this CLI login link is incomplete").WithHint(hint)
	case l.Redirect != "" && !isLoopbackURL(l.Redirect):
		return l, fleet.Errorf(fleet.Invalid, "this link would send your login to another machine").WithHint("use only a link that your own command printed")
	}
	return l, nil
}

// isLoopbackURL reports whether text is exactly http://127.0.0.1:PORT.
func isLoopbackURL(text string) bool {
	address, err := netip.ParseAddrPort(strings.TrimPrefix(text, "http://"))
	return err == nil && text == fmt.Sprintf("http://127.0.0.1:%d", address.Port())
}

var notLabelPattern = regexp.MustCompile(`[^a-z0-9]+`)

// labelOf turns the first part of a host name or an e-mail address into a part of a token's name.
func labelOf(text, ifEmpty string) string {
	text, _, _ = strings.Cut(strings.ToLower(text), "@")
	text = strings.Trim(notLabelPattern.ReplaceAllString(text, "-"), "-")
	return cmp.Or(strings.TrimRight(fmt.Sprintf("%.24s", text), "-"), ifEmpty)
}

// ConfirmCommandLogin returns the code with which the command logs in as the caller.
func (a *Access) ConfirmCommandLogin(ctx context.Context, l CommandLogin) (code string, err error) {
	caller := rights.CallerOf(ctx)
	if caller.Token != "" { // it would get all rights of its owner
		return "", fleet.Errorf(fleet.Forbidden, "token %s cannot confirm a login", caller.Token).WithHint("open the link in a browser")
	}
	code, now := rand.Text(), a.now()
	login := store.CommandLogin{Hash: sha256Hex(code), PersonID: caller.PersonID, Challenge: l.challenge, Computer: l.Computer, ExpiresAt: now.Add(commandCodeTTL)}
	if err := a.store.AddCommandLogin(ctx, login, now); err != nil {
		return "", err
	}
	return code, a.store.Audit(ctx, caller.Actor(), "login.confirm", "login", "", "confirmed a CLI login on "+l.Computer)
}

// FinishCommandLogin uses up a code, and returns a token that has its person's rights as they change. Codes have 128 random bits,
// so guesses are not rate-limited.
func (a *Access) FinishCommandLogin(r *http.Request, code, verifier string) (store.Token, string, error) {
	ctx, now := r.Context(), a.now()
	login, err := a.store.TakeCommandLogin(ctx, sha256Hex(code), now)
	if fleet.KindOf(err) == fleet.NotFound {
		return store.Token{}, "", fleet.Errorf(fleet.Unauthorized, "the code is incorrect, already used, or older than %.0f minutes", commandCodeTTL.Minutes())
	}
	if err != nil {
		return store.Token{}, "", err
	}
	if sum := sha256.Sum256([]byte(verifier)); base64.RawURLEncoding.EncodeToString(sum[:]) != login.Challenge {
		return store.Token{}, "", fleet.Errorf(fleet.Unauthorized, "the code belongs to a different login link")
	}
	owner, err := a.tokenOwner(ctx, login.PersonID)
	if err != nil {
		return store.Token{}, "", err
	}

	t, text, err := a.IssueToken(ctx, store.Token{
		Name:  labelOf(owner.Name, "person") + "-" + login.Computer + "-" + strings.ToLower(rand.Text()[:4]),
		Actor: owner.Name, OwnerID: owner.ID, Roles: rights.All(), Login: true, ExpiresAt: now.AddDate(0, 0, CommandLoginDays),
	})
	if err != nil {
		return store.Token{}, "", err
	}
	caller := personCaller(owner, rights.ByToken)
	a.describeRequest(caller, r)
	caller.Way = rights.Command
	event := fmt.Sprintf("logged in with the CLI from %s: token %s, expires %s", caller.Address, t.Name, formatEnd(t.ExpiresAt))
	return t, text, a.store.Audit(rights.WithCaller(ctx, caller), owner.Name, "token.create", "token", t.ID, event)
}
