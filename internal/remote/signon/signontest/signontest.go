// Package signontest starts a real OpenID provider for tests: the example server of github.com/zitadel/oidc, with people and
// groups that a test can change. Its refresh tokens work once.
package signontest

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/zitadel/oidc/v3/example/server/exampleop"
	"github.com/zitadel/oidc/v3/example/server/storage"
	"github.com/zitadel/oidc/v3/pkg/crypto"
	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"
)

const (
	ClientID     = "talos-manager"
	ClientSecret = "client-secret-of-the-test"
	Password     = "password-at-the-provider" // of every person
)

// Provider is a running provider.
type Provider struct {
	Issuer    string
	Away      atomic.Bool  // it answers everything with 503
	Requests  atomic.Int64 // all, also while it is away
	Refreshes atomic.Int64 // attempts to use a refresh token

	storage *storage.Storage
	mu      sync.Mutex
	people  map[string]person // by subject
	issued  []string
}

type person struct {
	name   string
	groups []string
}

// Start starts a provider that has one client, and stops it when the test ends.
func Start(t testing.TB, redirectURL string) *Provider {
	server := httptest.NewUnstartedServer(nil)
	p := &Provider{Issuer: "http://" + server.Listener.Addr().String(), people: map[string]person{}}
	p.storage = storage.NewStorageWithClients(users{p}, map[string]*storage.Client{ClientID: storage.WebClient(ClientID, ClientSecret, redirectURL)})
	quiet := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})) // it becomes the default, and would log every request
	router := exampleop.SetupServer(p.Issuer, withGroups{p.storage, p}, quiet, false)
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.Requests.Add(1)
		if p.Away.Load() {
			http.Error(w, "down for maintenance", http.StatusServiceUnavailable)
			return
		}
		if r.PostFormValue("grant_type") == "refresh_token" {
			p.Refreshes.Add(1)
		}
		router.ServeHTTP(w, r)
	})
	server.Start()
	t.Cleanup(server.Close)
	return p
}

// Set adds or changes a person.
func (p *Provider) Set(subject, name string, groups ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.people[subject] = person{name, groups}
}

// Remove removes a person, and revokes their tokens.
func (p *Provider) Remove(t testing.TB, subject string) {
	t.Helper()
	if err := p.storage.TerminateSession(t.Context(), subject, ClientID); err != nil {
		t.Fatal(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.people, subject)
}

// RefreshTokens returns all refresh tokens that the provider has issued.
func (p *Provider) RefreshTokens() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.issued)
}

// LogIn opens the address that begins a login, and fills in the form. It returns the address that the browser is sent back to.
func (p *Provider) LogIn(t testing.TB, address, name string) *url.URL {
	t.Helper()
	browser := &http.Client{CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		if !strings.HasPrefix(r.URL.String(), p.Issuer+"/") {
			return http.ErrUseLastResponse
		}
		return nil
	}}
	form, err := browser.Get(address) //nolint:noctx // a server of the test
	if err != nil {
		t.Fatal(err)
	}
	defer form.Body.Close()

	values := url.Values{"id": {form.Request.URL.Query().Get("authRequestID")}, "username": {name}, "password": {Password}}
	answer, err := browser.PostForm(p.Issuer+"/login/username", values) //nolint:noctx // a server of the test
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	back, err := answer.Location()
	if err != nil {
		t.Fatalf("the provider answered %s to the form and %s to the login of %s", form.Status, answer.Status, name)
	}
	return back
}

// LogoutToken returns the token with which the provider announces that a person has logged out.
func (p *Provider) LogoutToken(t testing.TB, subject string) string {
	t.Helper()
	key, err := p.storage.SigningKey(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	signer, err := op.SignerFromKey(key)
	if err != nil {
		t.Fatal(err)
	}
	token, err := crypto.Sign(oidc.NewLogoutTokenClaims(p.Issuer, subject, oidc.Audience{ClientID}, time.Now().Add(time.Minute), rand.Text(), "", 0), signer)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// users implements storage.UserStore.
type users struct{ p *Provider }

func (users) ExampleClientID() string { return storage.ServiceUserID }

func (u users) GetUserByID(subject string) *storage.User {
	return u.find(func(s string, _ person) bool { return s == subject })
}

func (u users) GetUserByUsername(name string) *storage.User {
	return u.find(func(_ string, p person) bool { return p.name == name })
}

func (u users) find(match func(subject string, p person) bool) *storage.User {
	u.p.mu.Lock()
	defer u.p.mu.Unlock()
	for subject, p := range u.p.people {
		if match(subject, p) {
			return &storage.User{ID: subject, Username: p.name, Password: Password}
		}
	}
	return nil
}

// withGroups adds the claim groups to the example's userinfo, and notes its refresh tokens.
type withGroups struct {
	*storage.Storage
	p *Provider
}

func (s withGroups) SetUserinfoFromToken(ctx context.Context, info *oidc.UserInfo, tokenID, subject, origin string) error {
	s.p.mu.Lock()
	groups := s.p.people[subject].groups
	s.p.mu.Unlock()
	if groups != nil {
		info.AppendClaims("groups", groups)
	}
	return s.Storage.SetUserinfoFromToken(ctx, info, tokenID, subject, origin)
}

func (s withGroups) CreateAccessAndRefreshTokens(ctx context.Context, r op.TokenRequest, current string) (string, string, time.Time, error) {
	id, refreshToken, end, err := s.Storage.CreateAccessAndRefreshTokens(ctx, r, current)
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	if err == nil {
		s.p.issued = append(s.p.issued, refreshToken)
	}
	return id, refreshToken, end, err
}
