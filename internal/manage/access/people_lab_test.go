package access

import (
	"context"
	"encoding/base32"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

const ownPassword = "plum tractor violin 7"

var (
	allRights     = client.BindRole("administrator", true)
	administrator = client.BindRole("administrator", false)
	reader        = client.BindRole("reader", false)
)

// eachLab runs a test on SQLite and on Postgres.
func eachLab(t *testing.T, run func(t *testing.T, l *lab)) {
	t.Helper()
	t.Parallel()
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		l := &lab{store: s, time: noon}
		l.Access = l.replica(t)
		run(t, l)
	})
}

// replica starts another program on the lab's database.
func (l *lab) replica(t *testing.T) *Access {
	t.Helper()
	a := l.newAccess(t, password)
	a.CheapHashes = true
	return a
}

// browser keeps cookies. It sends all of them with each request.
type browser struct {
	address string
	https   bool
	cookies map[string]*http.Cookie
}

func newBrowser(address string) *browser {
	return &browser{address: address, cookies: map[string]*http.Cookie{}}
}

func (b *browser) request() *http.Request {
	return requestFrom(b.address+":1", func(r *http.Request) {
		r.Header.Set("User-Agent", "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0")
		if b.https {
			r.Header.Set("X-Forwarded-Proto", "https")
		}
		for _, c := range b.cookies {
			r.AddCookie(c)
		}
	})
}

// send calls f with a request that has the browser's caller, if it is logged in, and keeps the cookies of the response.
func (b *browser) send(a *Access, f func(http.ResponseWriter, *http.Request) error) error {
	w, r := httptest.NewRecorder(), b.request()
	if caller, err := a.Authenticate(r); err == nil {
		r = r.WithContext(rights.WithCaller(r.Context(), caller))
	}
	err := f(w, r)
	for _, c := range w.Result().Cookies() {
		if b.cookies[c.Name] = c; c.MaxAge < 0 {
			delete(b.cookies, c.Name)
		}
	}
	return err
}

func (b *browser) givePassword(a *Access, name, password string) error {
	return b.send(a, func(w http.ResponseWriter, r *http.Request) error {
		_, err := a.LoginPerson(w, r, name, password)
		return err
	})
}

func (b *browser) giveCode(a *Access, code string) error {
	return b.send(a, func(w http.ResponseWriter, r *http.Request) error { return a.LoginSecondFactor(w, r, code) })
}

func (b *browser) accept(a *Access, i client.Invitation, password string) error {
	link, err := url.Parse(i.Link)
	if err != nil {
		return err
	}
	return b.send(a, func(w http.ResponseWriter, r *http.Request) error {
		_, err := a.AcceptInvitation(w, r, link.Query().Get("code"), password)
		return err
	})
}

// person returns the name that the browser is logged in with, or "".
func (b *browser) person(a *Access) string {
	caller, err := a.Authenticate(b.request())
	if err != nil {
		return ""
	}
	return caller.Person
}

func (b *browser) context(t *testing.T, a *Access) context.Context {
	t.Helper()
	caller, err := a.Authenticate(b.request())
	mustSucceed(t, err)
	return rights.WithCaller(t.Context(), caller)
}

// join adds a person, and returns the browser in which they accepted the invitation.
func (l *lab) join(t *testing.T, name string, roles []client.RoleBinding) *browser {
	t.Helper()
	i, err := l.AddPerson(t.Context(), client.NewPerson{Name: name, Roles: roles})
	mustSucceed(t, err)
	b := newBrowser("203.0.113.7")
	mustSucceed(t, b.accept(l.Access, i, ownPassword))
	return b
}

// addFactor sets up a second factor, and lets its first code pass. It returns the app, and the recovery codes.
func (l *lab) addFactor(t *testing.T, b *browser) (app func() string, recovery []string) {
	t.Helper()
	secret := NewFactorSecret()
	key, err := base32.StdEncoding.DecodeString(secret)
	mustSucceed(t, err)
	app = func() string { return totpCode(key, l.time.Unix()/30) }
	mustSucceed(t, b.send(l.Access, func(w http.ResponseWriter, r *http.Request) (err error) {
		recovery, err = l.AddFactor(w, r, ownPassword, secret, app())
		return err
	}))
	l.time = l.time.Add(30 * time.Second)
	return app, recovery
}

func (l *lab) issueTokenOf(t *testing.T, person, name string) string {
	t.Helper()
	p, err := l.store.Person(t.Context(), person)
	mustSucceed(t, err)
	_, text, err := l.IssueToken(t.Context(), store.Token{Name: name, OwnerID: p.ID, Roles: p.Roles})
	mustSucceed(t, err)
	return text
}

// commandLoginOf returns a request with a person's login on the command line.
func (l *lab) commandLoginOf(t *testing.T, person string) *http.Request {
	t.Helper()
	p, err := l.store.Person(t.Context(), person)
	mustSucceed(t, err)
	_, text, err := l.IssueToken(t.Context(), store.Token{Name: "login-" + person, OwnerID: p.ID, Roles: rights.All(), Login: true})
	mustSucceed(t, err)
	r := requestFrom("", withBearer(text))
	mustSucceed(t, errorOf(l.Authenticate(r)))
	return r
}

// eventTexts returns "actor verb: text" of all events, a line each.
func (l *lab) eventTexts(t *testing.T) string {
	t.Helper()
	events, err := l.store.Events(t.Context(), store.EventFilter{})
	mustSucceed(t, err)
	var out strings.Builder
	for _, e := range events {
		out.WriteString(e.Actor + " " + e.Verb + ": " + e.Text + "\n")
	}
	return out.String()
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantKind(t *testing.T, what string, err error, kind fleet.Kind) {
	t.Helper()
	if err == nil || fleet.KindOf(err) != kind {
		t.Errorf("%s: %v, want %v", what, err, kind)
	}
}

func errorOf[T any](_ T, err error) error { return err }
