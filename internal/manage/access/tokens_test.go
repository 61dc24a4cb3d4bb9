package access

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// tokenLab has the clusters prod and staging, and the people anna (operator everywhere) and ben (administrator without secrets).
type tokenLab struct {
	*lab
	t *testing.T
}

func newTokenLab(t *testing.T) tokenLab {
	l := tokenLab{newLab(t), t}
	for _, name := range []string{"prod", "staging"} {
		_, err := l.store.CreateCluster(t.Context(), fleet.Cluster{Name: name})
		l.check(err)
	}
	for name, role := range map[string]rights.Role{"anna": rights.Operator, "ben": rights.Administrator} {
		_, err := l.store.CreatePerson(t.Context(), store.Person{Name: name, Roles: rights.Set{{Level: rights.Level{Role: role}}}})
		l.check(err)
	}
	return l
}

func (l tokenLab) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l tokenLab) wantError(err error, kind fleet.Kind, text string) {
	l.t.Helper()
	if err == nil || fleet.KindOf(err) != kind || !strings.Contains(err.Error()+"\n"+fleet.HintOf(err), text) {
		l.t.Errorf("got %v (%s, hint %q), want %s with %q", err, fleet.KindOf(err), fleet.HintOf(err), kind, text)
	}
}

// inSession returns the context of a person's request from a browser.
func (l tokenLab) inSession(name string) context.Context {
	l.t.Helper()
	p, err := l.tokenOwner(l.t.Context(), name)
	l.check(err)
	caller := personCaller(p, rights.ByPassword)
	l.describeRequest(caller, requestFrom("203.0.113.8:1", nil))
	return rights.WithCaller(l.t.Context(), caller)
}

func (l tokenLab) authenticate(secret string) (*rights.Caller, error) {
	return l.Authenticate(requestFrom("203.0.113.8:1", withBearer(secret)))
}

// withToken returns the context of a request with a token.
func (l tokenLab) withToken(secret string) context.Context {
	l.t.Helper()
	caller, err := l.authenticate(secret)
	l.check(err)
	return rights.WithCaller(l.t.Context(), caller)
}

func (l tokenLab) create(ctx context.Context, n client.NewToken) (secret string) {
	l.t.Helper()
	created, err := l.CreateToken(ctx, n)
	l.check(err)
	return created.Token
}

func (l tokenLab) renew(ctx context.Context, name string, overlap time.Duration) client.CreatedToken {
	l.t.Helper()
	created, err := l.RenewToken(ctx, name, client.TokenRenewal{OverlapSeconds: int(overlap.Seconds())})
	l.check(err)
	return created
}

func (l tokenLab) wantRights(secret, want string) {
	l.t.Helper()
	me, err := l.Me(l.withToken(secret))
	l.check(err)
	if got := me.Person + ": " + DescribeBindings(me.Roles); got != want {
		l.t.Errorf("token %s stands for %q, want %q", me.Token.Name, got, want)
	}
}

func (l tokenLab) wantRefused(secret, text string) {
	l.t.Helper()
	_, err := l.authenticate(secret)
	l.wantError(err, fleet.Unauthorized, text)
}

func (l tokenLab) setRole(name string, role rights.Role) {
	l.t.Helper()
	p, err := l.store.Person(l.t.Context(), name)
	l.check(err)
	l.check(l.store.SetPersonRoles(l.t.Context(), p, rights.Set{{Level: rights.Level{Role: role}}}))
}

func TestATokenHasTheLowerOfItsOwnAndItsOwnersRights(t *testing.T) {
	l := newTokenLab(t)
	limited := l.create(l.inSession("anna"), client.NewToken{Name: "limited", Roles: client.BindRole("operator", false, "staging", "prod")})
	plain := l.create(l.inSession("anna"), client.NewToken{Name: "plain"})
	l.wantRights(limited, "anna: operator in prod, staging")
	l.wantRights(plain, "anna: operator globally")

	l.setRole("anna", rights.Reader)
	l.wantRights(limited, "anna: reader in prod, staging")
	l.setRole("anna", rights.Administrator)
	l.wantRights(plain, "anna: operator globally")

	for _, name := range []string{"prod", "staging"} {
		c, err := l.store.Cluster(t.Context(), name)
		l.check(err)
		l.check(l.store.RemoveCluster(t.Context(), c.ID))
	}
	_, err := l.store.CreateCluster(t.Context(), fleet.Cluster{Name: "prod"})
	l.check(err)
	l.wantRights(limited, "anna: no role")
}

func TestNobodyGivesATokenMoreThanTheyHave(t *testing.T) {
	l := newTokenLab(t)
	secret := l.create(l.inSession("admin"), client.NewToken{Name: "ci", Roles: client.BindRole("operator", false, "staging"), ExpiresAt: noon.Add(time.Hour)})
	soon := noon.Add(time.Minute)
	for _, c := range []struct {
		why   string
		roles []client.RoleBinding
		end   time.Time
		kind  fleet.Kind
		text  string
	}{
		{"a higher role", client.BindRole("administrator", false, "staging"), soon, fleet.Forbidden, "token ci is operator in staging"},
		{"secrets", client.BindRole("reader", true, "staging"), soon, fleet.Forbidden, "reader with secrets"},
		{"everywhere", client.BindRole("reader", false), soon, fleet.Forbidden, "reader globally"},
		{"a cluster that it cannot see", client.BindRole("reader", false, "prod"), soon, fleet.NotFound, "no cluster"},
		{"an empty list, which must not mean all", []client.RoleBinding{}, soon, fleet.Invalid, "no role"},
		{"no end", nil, time.Time{}, fleet.Forbidden, "ci expires at 2026-05-01 13:00 UTC"},
		{"a later end", nil, noon.Add(2 * time.Hour), fleet.Forbidden, "longer-lived"},
	} {
		t.Run(c.why, func(t *testing.T) {
			_, err := l.CreateToken(l.withToken(secret), client.NewToken{Name: "child", Roles: c.roles, ExpiresAt: c.end})
			tokenLab{l.lab, t}.wantError(err, c.kind, c.text)
		})
	}
	l.wantRights(l.create(l.withToken(secret), client.NewToken{Name: "child", ExpiresAt: soon}), "admin: operator in staging")

	l.time = soon
	_, err := l.RenewToken(l.withToken(secret), "ci", client.TokenRenewal{})
	l.wantError(err, fleet.Forbidden, "longer-lived")
	l.wantRights(secret, "admin: operator in staging")
}

// Scripts of earlier releases do this.
func TestATokenWithAllRightsThatEndsCanMakeAPermanentOne(t *testing.T) {
	l := newTokenLab(t)
	visitor := l.create(l.inSession("admin"), client.NewToken{Name: "visitor", ExpiresAt: noon.Add(time.Hour)})
	l.create(l.withToken(visitor), client.NewToken{Name: "forever"})
	events, err := l.store.Events(t.Context(), store.EventFilter{Limit: 1})
	l.check(err)
	if want := "never expires, although visitor expires at 2026-05-01 13:00 UTC"; !strings.HasSuffix(events[0].Text, want) {
		t.Errorf("the event is %q", events[0].Text)
	}
	if all, err := l.store.Tokens(t.Context()); err != nil || all[0].OwnerID != "" {
		t.Errorf("the release before would refuse %+v: %v", all[0], err)
	}
}

func TestWhoSeesAndRevokesATokenAndWhoGetsItsSecret(t *testing.T) {
	l := newTokenLab(t)
	reader := client.BindRole("reader", false)
	l.create(l.inSession("admin"), client.NewToken{Name: "full"})
	l.create(l.inSession("admin"), client.NewToken{Name: "grafana", Roles: reader})
	prometheus := l.create(l.inSession("admin"), client.NewToken{Name: "prometheus", Roles: reader})
	l.create(l.withToken(prometheus), client.NewToken{Name: "child"})
	l.create(l.inSession("anna"), client.NewToken{Name: "of-anna"})

	for ctx, want := range map[context.Context]string{
		l.inSession("anna"):     "of-anna",
		l.inSession("ben"):      "child full grafana of-anna prometheus",
		l.withToken(prometheus): "child prometheus",
	} {
		all, err := l.Tokens(ctx)
		l.check(err)
		var names []string
		for _, token := range all {
			names = append(names, token.Name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s sees %q, want %q", Actor(ctx), got, want)
		}
	}

	l.wantError(l.RevokeToken(l.withToken(prometheus), "grafana"), fleet.NotFound, "no token")
	_, err := l.RenewToken(l.inSession("anna"), "grafana", client.TokenRenewal{})
	l.wantError(err, fleet.NotFound, "no token")
	_, err = l.RenewToken(l.inSession("ben"), "full", client.TokenRenewal{})
	l.wantError(err, fleet.Forbidden, "administrator with secrets globally")
	_, err = l.HandOverToken(l.inSession("ben"), "full", "ben")
	l.wantError(err, fleet.Forbidden, "administrator with secrets globally")
	l.renew(l.inSession("ben"), "grafana", 0)
	l.check(l.RevokeToken(l.inSession("ben"), "full"))
	l.check(l.RevokeToken(l.inSession("anna"), "of-anna"))
}

func TestARenewalLeavesNoGap(t *testing.T) {
	for _, owner := range []string{"admin", "anna"} { // one for each table
		t.Run(owner, func(t *testing.T) {
			l := newTokenLab(t)
			ctx, day := l.inSession(owner), 24*time.Hour
			first := l.create(ctx, client.NewToken{Name: "ci", ExpiresAt: noon.Add(10 * day)})
			l.time = noon.Add(day)
			lost := l.renew(ctx, "ci", day)
			if !lost.ExpiresAt.Equal(noon.Add(11*day)) || !lost.PreviousExpiresAt.Equal(noon.Add(2*day)) {
				t.Errorf("it ends at %s, and the previous secret at %s", lost.ExpiresAt, lost.PreviousExpiresAt)
			}

			l.time = l.time.Add(time.Hour)
			me, err := l.Me(l.withToken(first))
			l.check(err)
			if k := me.Token; k.Name != "ci" || !k.UsedAt.IsZero() || !k.Previous.UsedAt.Equal(l.time) {
				t.Errorf("after a use of the previous secret: %+v, %+v", k, k.Previous)
			}

			third := l.renew(ctx, "ci", day).Token // the program still has the first secret
			l.wantRefused(lost.Token, "unknown token")
			l.withToken(first)
			l.time = noon.Add(2 * day)
			l.wantRefused(first, "token ci was renewed, and this secret expired at 2026-05-03 12:00 UTC")

			fourth := l.renew(ctx, "ci", 0).Token
			l.wantRefused(third, "unknown token")
			l.time = noon.Add(12 * day)
			l.wantRefused(fourth, "token ci has expired: it was valid until 2026-05-13 12:00 UTC\nask its owner to renew it: talos-manager token renew ci")
			fifth := l.renew(ctx, "ci", day).Token
			l.wantRefused(fourth, "unknown token")

			sixth := l.renew(ctx, "ci", day).Token
			l.withToken(fifth)
			l.check(l.RevokeToken(ctx, "ci"))
			l.wantRefused(fifth, "unknown token")
			l.wantRefused(sixth, "unknown token")
		})
	}
}

func TestATokenThatWasHandedOverOutlastsItsOwner(t *testing.T) {
	l := newTokenLab(t)
	kept := l.create(l.inSession("ben"), client.NewToken{Name: "kept"})
	other := l.create(l.inSession("ben"), client.NewToken{Name: "other"})
	_, err := l.HandOverToken(l.inSession("admin"), "kept", "anna")
	l.wantError(err, fleet.Invalid, "would lose permissions that anna lacks")

	l.setRole("ben", rights.Reader)
	_, err = l.HandOverToken(l.inSession("admin"), "kept", "anna")
	l.check(err)
	_, _, err = l.RemovePerson(l.inSession("admin"), "ben")
	l.check(err)
	l.wantRights(kept, "anna: reader globally")
	l.wantRefused(other, "unknown token")
}

func TestASecretThatEndsGetsNoAccessThatLasts(t *testing.T) {
	l := newTokenLab(t)
	replaced := l.create(l.inSession("ben"), client.NewToken{Name: "ci"})
	current := l.renew(l.inSession("ben"), "ci", time.Hour).Token
	ending := l.create(l.inSession("ben"), client.NewToken{Name: "visitor", ExpiresAt: l.now().Add(time.Hour)})
	for name, secret := range map[string]string{"ci": replaced, "visitor": ending} {
		ctx := l.withToken(secret)
		_, created := l.CreateToken(ctx, client.NewToken{Name: "lasting"})
		_, renewed := l.RenewToken(ctx, name, client.TokenRenewal{ExpiresAt: l.now().Add(48 * time.Hour)})
		_, handed := l.HandOverToken(ctx, name, "admin")
		_, added := l.AddPerson(ctx, client.NewPerson{Name: "carl"})
		_, reset := l.ResetPerson(ctx, "anna", client.PersonReset{})
		for _, err := range []error{created, renewed, handed, added, reset} {
			l.wantError(err, fleet.Forbidden, "token "+name)
		}
	}
	l.create(l.withToken(current), client.NewToken{Name: "lasting"})
}

func TestRenewalsCannotFillTheAuditLog(t *testing.T) {
	l := newTokenLab(t)
	l.create(l.inSession("anna"), client.NewToken{Name: "ci"})
	for range refusalBurst - 1 {
		l.renew(l.inSession("anna"), "ci", 0)
	}
	_, err := l.RenewToken(l.inSession("anna"), "ci", client.TokenRenewal{})
	l.wantError(err, fleet.Exhausted, "wait a minute")
	l.time = l.time.Add(time.Minute)
	l.renew(l.inSession("anna"), "ci", 0)
}

func TestRefusedTokensDoNotCountTowardTheRateLimit(t *testing.T) {
	l := newTokenLab(t)
	expiring := l.create(l.inSession("anna"), client.NewToken{Name: "visitor", ExpiresAt: l.now().Add(time.Hour)})
	for range refusalBurst {
		_, err := l.CreateToken(l.withToken(expiring), client.NewToken{Name: "permanent"})
		l.wantError(err, fleet.Forbidden, "token visitor")
	}
	l.create(l.inSession("anna"), client.NewToken{Name: "permanent"})
}

func TestBadTokensAreRefusedWithoutAQuery(t *testing.T) {
	l := newTokenLab(t)
	secret := l.create(l.inSession("anna"), client.NewToken{Name: "ci"})
	l.check(l.store.Close())
	l.wantRefused("tm_0"+secret[4:], "checksum mismatch")
	l.wantRefused(secret[:len(secret)-1], "checksum mismatch")
	l.wantRefused(strings.Repeat(secret, 200), "longer than 4 KiB")
}

// loginQuery returns the query of the link that an OAuth client makes.
func (l tokenLab) loginQuery(verifier string) url.Values {
	config := oauth2.Config{ClientID: client.LoginClientID, RedirectURL: "http://127.0.0.1:4711"}
	link, err := url.Parse(config.AuthCodeURL("state", oauth2.S256ChallengeOption(verifier), oauth2.SetAuthURLParam("computer", "Anna's <b>Laptop")))
	l.check(err)
	return link.Query()
}

func (l tokenLab) confirmLogin(ctx context.Context, verifier string) (code string, err error) {
	login, err := ParseCommandLogin(l.loginQuery(verifier))
	l.check(err)
	return l.ConfirmCommandLogin(ctx, login)
}

func (l tokenLab) finishLogin(code, verifier string) (secret string, err error) {
	replica := l.newAccess(l.t, password)
	_, secret, err = replica.FinishCommandLogin(requestFrom("203.0.113.9:1", nil), code, verifier)
	return secret, err
}

func (l tokenLab) loginCommand(person string) (secret string) {
	l.t.Helper()
	code, err := l.confirmLogin(l.inSession(person), "verifier")
	l.check(err)
	secret, err = l.finishLogin(code, "verifier")
	l.check(err)
	return secret
}

func TestALoginOnTheCommandLineStandsForItsPerson(t *testing.T) {
	l := newTokenLab(t)
	l.create(l.inSession("anna"), client.NewToken{Name: "from-page"})
	secret := l.loginCommand("anna")
	l.wantRights(secret, "anna: operator globally")
	l.setRole("anna", rights.Administrator)
	l.wantRights(secret, "anna: administrator globally")
	l.setRole("anna", rights.Reader)
	l.create(l.withToken(secret), client.NewToken{Name: "without-end"})
	l.check(l.RevokeToken(l.withToken(secret), "from-page"))

	name := Actor(l.withToken(secret))
	if !strings.HasPrefix(name, "anna-anna-s-b-laptop-") {
		t.Errorf("its name is %q", name)
	}
	_, err := l.RenewToken(l.withToken(secret), name, client.TokenRenewal{})
	l.wantError(err, fleet.Invalid, "cannot be renewed")
	l.time = noon.AddDate(0, 0, CommandLoginDays)
	l.wantRefused(secret, "log in again: talos-manager login")
}

func TestLoginsOnTheCommandLineEndWithSessionsAndOtherTokensStay(t *testing.T) {
	l := newTokenLab(t)
	anna, err := l.store.Person(t.Context(), "anna")
	l.check(err)
	_, err = l.store.CreatePerson(t.Context(), store.Person{Name: "carla", Roles: rights.All(), LoginAt: noon})
	l.check(err)
	for _, c := range []struct {
		token, person string
		end           func(context.Context) error
	}{
		{"sessions-of-anna", "anna", func(ctx context.Context) error { return l.store.RemoveSessions(ctx, anna, "") }},
		{"sessions-of-admin", "admin", l.store.EndSignedSessions},
		{"admin-off", "admin", l.store.DisableFirstAdministrator},
	} {
		login := l.loginCommand(c.person)
		token := l.create(l.inSession(c.person), client.NewToken{Name: c.token, Roles: client.BindRole("reader", false)})
		code, err := l.confirmLogin(l.inSession(c.person), "verifier")
		l.check(err)

		l.check(c.end(t.Context()))
		l.wantRefused(login, "unknown token")
		_, err = l.finishLogin(code, "verifier")
		l.wantError(err, fleet.Unauthorized, "the code is incorrect")
		l.wantRights(token, c.person+": reader globally")
	}
}

func TestTheCodeOfALoginWorksOnceAndOnlyForItsCommand(t *testing.T) {
	l := newTokenLab(t)
	confirm := func() string {
		code, err := l.confirmLogin(l.inSession("anna"), "verifier")
		l.check(err)
		return code
	}

	code := confirm()
	_, err := l.finishLogin(code, "another")
	l.wantError(err, fleet.Unauthorized, "different login link")
	_, err = l.finishLogin(code, "verifier")
	l.wantError(err, fleet.Unauthorized, "already used")

	code = confirm()
	l.time = noon.Add(commandCodeTTL)
	_, err = l.finishLogin(code, "verifier")
	l.wantError(err, fleet.Unauthorized, "older than 10 minutes")

	reader := l.create(l.inSession("admin"), client.NewToken{Name: "ci", Roles: client.BindRole("reader", false)})
	_, err = l.confirmLogin(l.withToken(reader), "verifier")
	l.wantError(err, fleet.Forbidden, "token ci cannot confirm")
}

func TestTheLinkOfALoginLeadsOnlyToTheLoopbackAddress(t *testing.T) {
	l := newTokenLab(t)
	for name, values := range map[string][]string{
		"redirect_uri": {
			"https://example.com", "http://localhost:1", "http://127.0.0.1:1@example.com", "http://127.0.0.1.example.com:1", "http://127.0.0.1:1/path",
			"http://192.0.2.1:1", "127.0.0.1:1", "javascript:alert(1)",
		},
		"code_challenge_method": {"", "plain"},
		"code_challenge":        {"", "short"},
		"state":                 {strings.Repeat("x", 1000)},
		"response_type":         {"token"},
	} {
		for _, value := range values {
			query := l.loginQuery("verifier")
			query.Set(name, value)
			if _, err := ParseCommandLogin(query); fleet.KindOf(err) != fleet.Invalid {
				t.Errorf("%s=%s: %v", name, value, err)
			}
		}
	}
}
