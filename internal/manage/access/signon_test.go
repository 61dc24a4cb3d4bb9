package access

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/signon"
	"github.com/talos-manager/talos-manager/internal/remote/signon/signontest"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// signOnLab is a lab with a real provider. It knows anna in the group ops, which gives the role operator.
type signOnLab struct {
	*lab
	t        *testing.T
	provider *signontest.Provider
	config   signon.Config
}

func newSignOnLab(t *testing.T, d storetest.Database) *signOnLab {
	const redirectURL = "https://manager.example" + SignOnCallbackPath
	l := &signOnLab{lab: &lab{store: d.Open(t), time: time.Now()}, t: t, provider: signontest.Start(t, redirectURL)}
	l.config = signon.Config{
		Issuer: l.provider.Issuer, ClientID: signontest.ClientID, ClientSecret: signontest.ClientSecret, RedirectURL: redirectURL, GroupsClaim: "groups",
	}
	l.Access = l.newAccess(t, password)
	l.SignOn = signon.New(l.config)
	l.provider.Set("1", "anna", "ops")
	l.setGroup("ops", "operator")
	return l
}

func (l *signOnLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *signOnLab) setGroup(name, role string) {
	l.t.Helper()
	_, err := l.SetGroup(l.t.Context(), client.GroupChange{Name: name, Roles: client.BindRole(role, false)})
	l.must(err)
}

// credentials add a cookie or a token to a request.
type credentials func(*http.Request)

func cookiesOf(w *httptest.ResponseRecorder) credentials {
	cookies := w.Result().Cookies()
	return func(r *http.Request) {
		for _, c := range cookies {
			if c.MaxAge > 0 {
				r.AddCookie(c)
			}
		}
	}
}

// begin returns the cookie of a new login, and the provider's address.
func (l *signOnLab) begin() (credentials, string) {
	l.t.Helper()
	w := httptest.NewRecorder()
	address, err := l.BeginSignOn(w, requestFrom("203.0.113.7:1", nil), "/")
	l.must(err)
	return cookiesOf(w), address
}

func (l *signOnLab) finish(cookie credentials, back *url.URL) (credentials, error) {
	w, r := httptest.NewRecorder(), requestFrom("203.0.113.7:1", cookie)
	r.URL = back
	_, err := l.FinishSignOn(w, r)
	return cookiesOf(w), err
}

func (l *signOnLab) tryLogIn(name string) (credentials, error) {
	cookie, address := l.begin()
	return l.finish(cookie, l.provider.LogIn(l.t, address, name))
}

func (l *signOnLab) logIn(name string) credentials {
	l.t.Helper()
	session, err := l.tryLogIn(name)
	l.must(err)
	return session
}

func (l *signOnLab) person(name string) store.Person {
	l.t.Helper()
	p, err := l.store.Person(l.t.Context(), name)
	l.must(err)
	return p
}

func (l *signOnLab) tokenOf(name string) credentials {
	l.t.Helper()
	_, text, err := l.IssueToken(l.t.Context(), store.Token{Name: name + "-laptop", OwnerID: l.person(name).ID, Roles: rights.All()})
	l.must(err)
	return withBearer(text)
}

// describeCaller returns "anna: operator", or why the request is refused.
func describeCaller(a *Access, with credentials) string {
	caller, err := a.Authenticate(requestFrom("203.0.113.7:1", with))
	if err != nil {
		return string(fleet.KindOf(err)) + ": " + err.Error()
	}
	return caller.Person + ": " + caller.Rights.In(rights.Everywhere).String()
}

func (l *signOnLab) want(with credentials, text string) {
	l.t.Helper()
	if got := describeCaller(l.Access, with); !strings.Contains(got, text) {
		l.t.Errorf("got %q, want %q", got, text)
	}
}

func (l *signOnLab) wantError(err error, kind fleet.Kind, text string) {
	l.t.Helper()
	if err == nil || fleet.KindOf(err) != kind || !strings.Contains(err.Error(), text) {
		l.t.Errorf("got %s %v, want %s %q", fleet.KindOf(err), err, kind, text)
	}
}

func (l *signOnLab) countEvents(verb, text string) (n int) {
	l.t.Helper()
	events, err := l.store.Events(l.t.Context(), store.EventFilter{})
	l.must(err)
	for _, e := range events {
		if e.Verb == verb && strings.Contains(e.Text, text) {
			n++
		}
	}
	return n
}

func (l *signOnLab) advance(d time.Duration) { l.time = l.time.Add(d) }

func TestRolesByGroupAndByHandAddUpAndChangeAtOnce(t *testing.T) {
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		l := newSignOnLab(t, d)
		anna := l.logIn("anna")
		l.want(anna, "anna: operator")

		l.must(l.store.SetPersonRoles(t.Context(), l.person("anna"), rights.Set{{Level: rights.Level{Role: rights.Reader, Secrets: true}}}))
		l.setGroup("ops", "administrator")
		l.want(anna, "anna: administrator with secrets")
		l.must(l.RemoveGroup(t.Context(), "ops"))
		l.want(anna, "anna: reader with secrets")

		l.setGroup("night", "operator")
		l.provider.Set("1", "anna-renamed", "night")
		l.want(l.logIn("anna-renamed"), "anna: operator with secrets")
		if l.provider.Refreshes.Load() != 0 || l.countEvents("person.groups", "anna now has the groups night") != 1 {
			t.Error("the provider was asked early, or the new groups were not recorded")
		}
	})
}

func TestWhoIsRemovedAtTheProviderIsOutAfter15Minutes(t *testing.T) {
	for _, way := range []string{"session", "token"} {
		t.Run(way, func(t *testing.T) {
			l := newSignOnLab(t, storetest.SQLite(t))
			session := l.logIn("anna")
			token := l.tokenOf("anna")
			used := map[string]credentials{"session": session, "token": token}[way]

			l.provider.Set("1", "anna")
			l.advance(15*time.Minute - time.Second)
			l.want(used, "anna: operator")
			l.advance(time.Second)
			l.want(used, "anna: no role")

			l.provider.Remove(t, "1")
			l.advance(15 * time.Minute)
			l.want(used, "unauthorized: the SSO session has ended for anna")

			l.provider.Set("1", "anna", "ops")
			l.want(l.logIn("anna"), "anna: operator")
			l.want(session, "unauthorized")
			l.want(token, "unauthorized")
			if l.countEvents("person.end-access", "invalid_grant") != 1 {
				t.Error("the end was not recorded")
			}
		})
	}
}

func TestWhileTheProviderIsAwayPeopleStayInForAnHour(t *testing.T) {
	l := newSignOnLab(t, storetest.SQLite(t))
	l.logIn("anna")
	anna := l.tokenOf("anna")
	l.provider.Away.Store(true)

	before := l.provider.Requests.Load()
	for _, d := range []time.Duration{20 * time.Minute, 0, 59 * time.Second, 39 * time.Minute} {
		l.advance(d)
		l.want(anna, "anna: operator")
	}
	if asked, recorded := l.provider.Requests.Load()-before, l.countEvents("login.unconfirmed", "503"); asked != 2 || recorded != 2 {
		t.Errorf("the provider was asked %d times with %d events, want it at most once a minute", asked, recorded)
	}
	l.advance(time.Second)
	l.want(anna, "the provider has not confirmed it for an hour: "+l.SignOn.Host()+" returned an error: 503")
	l.want(withBasicAuth(password), "admin: administrator")

	l.provider.Away.Store(false)
	l.advance(time.Minute)
	l.want(anna, "anna: operator")
}

// gate holds back requests to the token endpoint until it is opened.
type gate struct {
	reached, open chan struct{}
}

func (g gate) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPost {
		g.reached <- struct{}{}
		<-g.open
	}
	return http.DefaultTransport.RoundTrip(r)
}

// holdRefresh sends a request that refreshes, and holds that back until release is called.
func (l *signOnLab) holdRefresh(with credentials) (release func()) {
	config, g := l.config, gate{make(chan struct{}, 100), make(chan struct{})}
	config.Transport = g
	l.SignOn = signon.New(config)
	ctx, hangUp := context.WithCancel(l.t.Context())
	var request sync.WaitGroup
	request.Go(func() { _, _ = l.Authenticate(requestFrom("203.0.113.7:1", with).WithContext(ctx)) })
	<-g.reached
	hangUp()
	return func() { close(g.open); request.Wait() }
}

func TestOnlyOneRequestWaitsForASilentProvider(t *testing.T) {
	l := newSignOnLab(t, storetest.SQLite(t))
	anna := l.logIn("anna")
	l.provider.Away.Store(true)
	l.advance(20 * time.Minute)
	l.want(anna, "anna: operator")

	l.provider.Away.Store(false)
	l.advance(time.Minute)
	release, start := l.holdRefresh(anna), time.Now()
	l.want(anna, "anna: operator")
	if time.Since(start) >= signon.Timeout {
		t.Error("the second request waited too")
	}
	release()

	l.advance(15 * time.Minute) // the client had hung up, and the new refresh token was still kept
	l.provider.Set("1", "anna")
	l.want(anna, "anna: no role")
}

func TestReplicasUseARefreshTokenOnceAndShareTheAnswer(t *testing.T) {
	d := storetest.Postgres(t)
	l := newSignOnLab(t, d)
	other := l.newAccess(t, password)
	other.store, other.SignOn = d.Open(t), signon.New(l.config)
	l.setGroup("guests", "reader")
	anna := l.logIn("anna")

	for round, group := range []string{"guests", "ops", "guests"} {
		l.provider.Set("1", "anna", group)
		l.advance(15 * time.Minute)
		want := map[string]string{"guests": "anna: reader", "ops": "anna: operator"}[group]
		var requests sync.WaitGroup
		for _, replica := range []*Access{l.Access, other, l.Access, other, l.Access, other} {
			requests.Go(func() {
				if got := describeCaller(replica, anna); got != want {
					t.Errorf("round %d: got %q, want %q", round, got, want)
				}
			})
		}
		requests.Wait()
		if n := l.provider.Refreshes.Load(); n != int64(round+1) {
			t.Fatalf("round %d: %d refreshes", round, n)
		}
	}
}

func TestALoginThatCannotBeConfirmedLasts15Minutes(t *testing.T) {
	l := newSignOnLab(t, storetest.SQLite(t))
	l.config.Scopes = []string{"profile"}
	l.SignOn = signon.New(l.config)
	anna := l.logIn("anna")
	ctx := rights.WithCaller(t.Context(), personCaller(l.person("anna"), rights.BySingleSignOn))
	me, err := l.Me(ctx)
	l.must(err)
	token, err := l.CreateToken(ctx, client.NewToken{Name: "ci"})
	l.must(err)
	if left := me.SSOExpiresAt.Sub(l.now()).Round(time.Second); left != 15*time.Minute || !token.SSOExpiresAt.Equal(me.SSOExpiresAt) {
		t.Errorf("the login expires in %s, and the token at %s", left, token.SSOExpiresAt)
	}
	l.advance(14 * time.Minute)
	l.want(anna, "anna: operator")
	l.advance(time.Minute)
	l.want(anna, "the provider issued no refresh token")
	if all, err := l.Identities(t.Context()); err != nil || !strings.Contains(all[0].Problem, "offline_access") {
		t.Errorf("administrators see %+v, %v", all, err)
	}

	anna = l.logIn("anna")
	l.SignOn = nil
	l.advance(15 * time.Minute)
	l.want(anna, "no longer uses the provider")
	if _, err := l.Authenticate(requestFrom("203.0.113.7:1", anna)); !errors.Is(err, ErrNotConfirmed) {
		t.Errorf("got %v", err)
	}

	code, _ := l.NewLoginCode()
	w := httptest.NewRecorder()
	l.must(l.LoginWithCode(w, requestFrom("203.0.113.7:1", anna), code))
	l.want(cookiesOf(w), "admin: administrator")
}

func TestANameAtTheProviderNeverTakesOverAPerson(t *testing.T) {
	l := newSignOnLab(t, storetest.SQLite(t))
	boss, err := l.store.CreatePerson(t.Context(), store.Person{Name: "boss@firm.example", Roles: rights.All()})
	l.must(err)
	for name, want := range map[string]string{
		"admin": "admin-", "talos-manager": "talos-manager-", "Boss@firm.example": "boss@firm.example-", boss.ID: boss.ID + "-",
		"admin@firm.example": "admin@firm.example:", "Jo Doe": "jo-doe:", "安娜": "person-", strings.Repeat("x", 65): "person-",
	} {
		l.provider.Set("sub of "+name, name)
		if got := describeCaller(l.Access, l.logIn(name)); !strings.HasPrefix(got, want) || !strings.HasSuffix(got, ": no role") {
			t.Errorf("%s became %s, want %s… without a role", name, got, want)
		}
	}
}

func TestWhoWasRemovedHereStaysOutUntilUnblocked(t *testing.T) {
	l := newSignOnLab(t, storetest.SQLite(t))
	anna := l.logIn("anna")
	l.wantError(l.UnblockIdentity(t.Context(), "anna"), fleet.Conflict, "not blocked")
	_, _, err := l.RemovePerson(t.Context(), "anna")
	l.must(err)
	l.want(anna, "unauthorized")
	if i, err := l.store.IdentityOf(t.Context(), "anna"); err != nil || i.RefreshToken != "" {
		t.Errorf("the refresh token was kept, or %v", err)
	}

	_, err = l.tryLogIn("anna")
	l.wantError(err, fleet.Forbidden, "an administrator removed anna")
	l.must(l.UnblockIdentity(t.Context(), "anna"))
	l.want(l.logIn("anna"), "anna: operator")
}

func TestNobodyMapsMoreThanTheyHaveOrTheLastAdministratorAway(t *testing.T) {
	l := newSignOnLab(t, storetest.SQLite(t))
	all := client.GroupChange{Name: "ops", Roles: client.BindRole("administrator", true)}
	limited := rights.WithCaller(t.Context(), &rights.Caller{Person: "ben", Rights: rights.Set{{Level: rights.Level{Role: rights.Administrator}}}})
	_, err := l.SetGroup(limited, all)
	l.wantError(err, fleet.Forbidden, "with secrets")
	_, err = l.SetGroup(t.Context(), all)
	l.must(err)
	l.wantError(l.RemoveGroup(limited, "ops"), fleet.Forbidden, "with secrets")

	l.provider.Set("2", "carl", "ops")
	l.logIn("carl")
	_, _, err = l.RemovePerson(t.Context(), "carl")
	l.must(err)
	l.wantError(l.UnblockIdentity(limited, "carl"), fleet.Forbidden, "with secrets")

	l.wantError(l.DisableFirstAdministrator(t.Context()), fleet.Refused, "you would be locked out")
	anna := l.logIn("anna")
	l.must(l.DisableFirstAdministrator(t.Context()))
	l.wantError(l.RemoveGroup(t.Context(), "ops"), fleet.Refused, "you would be locked out")
	l.want(anna, "anna: administrator with secrets")
}

func TestTheStateOfALoginWorksOnceInItsBrowserForTenMinutes(t *testing.T) {
	l := newSignOnLab(t, storetest.SQLite(t))
	cookie, address := l.begin()
	otherCookie, _ := l.begin()
	back := l.provider.LogIn(t, address, "anna")
	changed := func(r *http.Request) {
		r.AddCookie(&http.Cookie{Name: l.signOnCookieName(r), Value: strings.Repeat("A", 300)})
	}
	for _, wrong := range []credentials{nil, otherCookie, changed} {
		_, err := l.finish(wrong, back)
		l.wantError(err, fleet.Unauthorized, "started in")
	}
	if n := l.countEvents("login.refused", "SSO login from 203.0.113.7"); n != 1 {
		t.Errorf("%d events for the refusals of one address, want 1", n)
	}

	_, err := l.finish(cookie, back)
	l.must(err)
	_, err = l.finish(cookie, l.provider.LogIn(t, address, "anna")) // a new code for the same state
	l.wantError(err, fleet.Unauthorized, "already used")

	cookie, address = l.begin()
	l.advance(10 * time.Minute)
	_, err = l.finish(cookie, l.provider.LogIn(t, address, "anna"))
	l.wantError(err, fleet.Unauthorized, "older than 10 minutes")
}

func TestABadGroupIsNamedInTheEventsAndAddsNobody(t *testing.T) {
	l := newSignOnLab(t, storetest.SQLite(t))
	l.provider.Set("1", "anna", "ops", "system:masters")
	_, err := l.tryLogIn("anna")
	l.wantError(err, fleet.Unauthorized, "system:masters")
	people, err := l.store.People(t.Context())
	if err != nil || len(people) != 0 || l.countEvents("login.refused", `of "anna" (sub "1") from 203.0.113.7 was refused: the group "system:masters"`) != 1 {
		t.Errorf("the refusal was not recorded, or there are the people %v: %v", people, err)
	}
}

func TestALogoutAtTheProviderEndsSessionsOnceAndChecksTokens(t *testing.T) {
	l := newSignOnLab(t, storetest.SQLite(t))
	session := l.logIn("anna")
	token, logout := l.tokenOf("anna"), l.provider.LogoutToken(t, "1")
	l.must(l.LogoutByProvider(t.Context(), logout))
	l.want(session, "unauthorized")
	l.want(token, "anna: operator")

	session = l.logIn("anna")
	l.must(l.LogoutByProvider(t.Context(), logout))
	l.want(session, "anna: operator")

	l.provider.Remove(t, "1")
	l.must(l.LogoutByProvider(t.Context(), l.provider.LogoutToken(t, "1")))
	l.want(token, "the SSO session has ended")
}

func TestAnAdministratorWhomTheProviderRefusesDoesNotCountAsTheLast(t *testing.T) {
	l := newSignOnLab(t, storetest.SQLite(t))
	anna := l.logIn("anna")
	_, err := l.UpdatePerson(t.Context(), "anna", client.PersonUpdate{Roles: client.BindRole("administrator", true)})
	l.must(err)
	l.provider.Remove(t, "1")
	l.advance(15 * time.Minute)
	l.want(anna, "unauthorized: the SSO session has ended for anna")
	l.wantError(l.DisableFirstAdministrator(t.Context()), fleet.Refused, "you would be locked out")
}

func TestTheProviderCanRetryAFailedLogout(t *testing.T) {
	l := newSignOnLab(t, storetest.SQLite(t))
	session, logout := l.logIn("anna"), l.provider.LogoutToken(t, "1")
	_, err := l.store.SQLite().ExecContext(t.Context(), `CREATE TRIGGER fail BEFORE DELETE ON sessions BEGIN SELECT RAISE(ABORT, 'disk error'); END`)
	l.must(err)
	l.wantError(l.LogoutByProvider(t.Context(), logout), fleet.Internal, "disk error")

	_, err = l.store.SQLite().ExecContext(t.Context(), `DROP TRIGGER fail`)
	l.must(err)
	l.must(l.LogoutByProvider(t.Context(), logout))
	l.want(session, "unauthorized")
}

// failingDex answers a refresh as Dex does when its connector fails.
type failingDex struct{}

func (failingDex) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPost {
		return http.DefaultTransport.RoundTrip(r)
	}
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusInternalServerError)
	_, err := w.WriteString(`{"error":"invalid_request"}`)
	return w.Result(), err
}

func TestAFailedRefreshAtDexSuspendsAccessWithoutDeletingTokens(t *testing.T) {
	l := newSignOnLab(t, storetest.SQLite(t))
	session, token, working := l.logIn("anna"), l.tokenOf("anna"), l.SignOn
	l.config.Transport = failingDex{}
	l.SignOn = signon.New(l.config)
	l.advance(15 * time.Minute)
	l.want(session, "has either removed the user")
	l.want(token, "has either removed the user")

	l.SignOn = working
	l.advance(time.Minute)
	l.want(token, "anna: operator")
}
