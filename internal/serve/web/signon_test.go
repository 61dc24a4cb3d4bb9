package web_test

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/remote/signon/signontest"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// newSignOnLab starts the program while its provider is away, and logs in with the password. The two have different host names,
// so that a browser applies its rules for other sites. The log is a file in the data folder.
func newSignOnLab(t *testing.T) (*lab, *signontest.Provider) {
	server, dir := httptest.NewUnstartedServer(nil), storetest.DataDir(t)
	origin := "http://" + strings.Replace(server.Listener.Addr().String(), "127.0.0.1", "localhost", 1)
	provider := signontest.Start(t, origin+access.SignOnCallbackPath)
	provider.Away.Store(true)
	provider.Set("1", "anna", "/firm/ops")
	settings, err := app.Read(map[string]string{
		"data-dir": dir, "password": password, "host": origin,
		"oidc-issuer": provider.Issuer, "oidc-client-id": signontest.ClientID, "oidc-client-secret": signontest.ClientSecret,
	}, func(string) string { return "" }, "")
	must(t, err)
	file, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	t.Cleanup(func() { file.Close() })
	log := slog.New(slog.NewTextHandler(file, &slog.HandlerOptions{Level: slog.LevelDebug}))

	a, err := app.New(t.Context(), settings, app.Options{Version: "test", Log: log})
	must(t, err)
	t.Cleanup(func() { a.Close() })
	server.Config.Handler = httpd.WithBrowserSecurity(a.Handler)
	server.Start()
	t.Cleanup(server.Close)
	server.URL = origin
	l := &lab{app: a, store: a.Store, server: server}
	l.browser = l.newBrowser(t)
	l.login(t, password)
	return l, provider
}

// signOn logs in at the provider with l's browser, and returns the page that it ends on.
func (l *lab) signOn(t *testing.T, provider *signontest.Provider, name, next string, want int) *parsedPage {
	t.Helper()
	stopping := *l.browser
	stopping.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	r, err := stopping.Get(l.server.URL + access.SignOnPath + "?next=" + url.QueryEscape(next))
	must(t, err)
	r.Body.Close()
	return l.get(t, provider.LogIn(t, r.Header.Get("Location"), name).RequestURI(), want)
}

// makeDue lets the provider's last word on a person grow old.
func (l *lab) makeDue(t *testing.T, name string) {
	t.Helper()
	i, err := l.store.IdentityOf(t.Context(), name)
	must(t, err)
	_, err = l.store.ChangeIdentity(t.Context(), i.ID, func(i *store.SignOnIdentity) { i.ConfirmBy = time.Now() })
	must(t, err)
}

func TestSingleSignOnFromTheFirstLoginToTheRemoval(t *testing.T) {
	t.Parallel()
	admin, provider := newSignOnLab(t)
	anna := &lab{server: admin.server, browser: admin.newBrowser(t)}
	down := anna.get(t, access.SignOnPath, http.StatusServiceUnavailable)
	down.assertText(t, "does not respond as an OpenID provider", "Password")
	provider.Away.Store(false)
	byOtherName := httptest.NewRecorder()
	admin.app.Handler.ServeHTTP(byOtherName, httptest.NewRequest(http.MethodGet, "http://other-name.example/login", nil))
	if !strings.Contains(byOtherName.Body.String(), `href="`+admin.server.URL+access.SignOnPath) {
		t.Error("a login that begins under another name would lose its cookie")
	}

	anna.signOn(t, provider, "anna", "/servers", http.StatusForbidden).assertText(t, "anna has no role", "a user with that role: admin")
	p := admin.get(t, "/single-sign-on", http.StatusOK)
	p.assertText(t, "/firm/ops", "preferred_username")
	p.assertNoText(t, signontest.ClientSecret)
	admin.submit(t, p, "/single-sign-on/groups", url.Values{"name": {"/firm/ops"}, "role": {"reader"}}, http.StatusOK).assertText(t, "are now reader globally")
	anna.get(t, "/servers", http.StatusOK)
	anna.get(t, "/single-sign-on", http.StatusForbidden)
	for _, foreign := range []string{"//other.example", `/\other.example`, "https://other.example"} {
		w := httptest.NewRecorder() // no client follows it
		admin.app.Handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, access.SignOnPath+"?next="+url.QueryEscape(foreign), nil))
		back := httptest.NewRequest(http.MethodGet, provider.LogIn(t, w.Header().Get("Location"), "anna").RequestURI(), nil)
		back.AddCookie(w.Result().Cookies()[0])
		w = httptest.NewRecorder()
		admin.app.Handler.ServeHTTP(w, back)
		if to := w.Header().Get("Location"); to != "/" {
			t.Errorf("next=%s leads to %s", foreign, to)
		}
	}

	for token, want := range map[string]int{"wrong": http.StatusBadRequest, strings.Repeat("x", 40<<10): http.StatusBadRequest, provider.LogoutToken(t, "1"): http.StatusOK} {
		r, err := admin.newBrowser(t).PostForm(admin.server.URL+access.SignOnLogoutPath, url.Values{"logout_token": {token}})
		admin.readPage(t, r, err, want)
	}
	anna.get(t, "/servers", http.StatusOK).assertText(t, "Log in with 127.0.0.1")

	_, _, err := admin.app.Access.RemovePerson(t.Context(), "anna")
	must(t, err)
	anna.signOn(t, provider, "anna", "/servers", http.StatusForbidden).assertText(t, "removed anna")
	admin.submit(t, admin.get(t, "/single-sign-on", http.StatusOK), "/single-sign-on/identities/anna/unblock", nil, http.StatusOK)
	anna.signOn(t, provider, "anna", "/servers", http.StatusOK)

	provider.Set("1", "anna", "/firm/sales")
	admin.makeDue(t, "anna")
	anna.get(t, "/servers", http.StatusForbidden)
	provider.Remove(t, "1")
	admin.makeDue(t, "anna")
	anna.get(t, "/servers", http.StatusUnauthorized).assertText(t, "has ended for anna", "invalid_grant")
	p = admin.submit(t, admin.get(t, "/single-sign-on", http.StatusOK), "/single-sign-on/groups/remove", nil, http.StatusOK)
	p.assertText(t, "/firm/ops no longer grants a role", "Revoked by the provider")

	files, err := filepath.Glob(filepath.Join(admin.app.Settings.DataDir, "*"))
	must(t, err)
	var written []byte
	for _, file := range files {
		content, _ := os.ReadFile(file) // some are folders
		written = append(written, content...)
	}
	for _, secret := range append(provider.RefreshTokens(), signontest.ClientSecret) {
		if bytes.Contains(written, []byte(secret)) || !bytes.Contains(written, []byte("/firm/sales")) {
			t.Errorf("%s is in the database or the log, or these were not read", secret)
		}
	}
}

func TestSingleSignOnWorksInABrowser(t *testing.T) {
	t.Parallel()
	l, provider := newSignOnLab(t)
	provider.Away.Store(false)
	provider.Set("2", "mallory", "system:masters")
	_, err := l.app.Access.SetGroup(t.Context(), client.GroupChange{Name: "/firm/ops", Roles: client.BindRole("administrator", false)})
	must(t, err)

	b := webtest.Open(t, l.server.URL, webtest.Options{})
	defer b.IgnoreErrors("a request to " + provider.Issuer)
	logIn := func(name string) {
		b.ClickText("Log in with 127.0.0.1")
		b.WaitForText("Username:")
		b.Type("#username", name)
		b.Type("#password", signontest.Password)
		b.Click("button")
	}
	b.Navigate("/single-sign-on")
	logIn("mallory")
	b.WaitForText("which Kubernetes reserves")
	logIn("anna")
	b.WaitForText("Identities", "Confirmed")
	b.CheckAccessibility()
}

func (l *lab) seedSignOnPage(t testing.TB) []string {
	t.Helper()
	group := "/firm/" + strings.Repeat("platform-", 12) + "ops"
	_, err := l.app.Access.SetGroup(t.Context(), client.GroupChange{Name: group, Roles: client.BindRole("operator", false, "prod")})
	must(t, err)
	for _, name := range []string{"carla@a-rather-long-name-of-a-firm.example", "dan"} {
		_, err = l.store.CreateIdentity(t.Context(), store.SignOnIdentity{
			Issuer: "https://id.example.com", Subject: name, Name: name, Groups: []string{"everybody", group},
			Claims: []string{"aud", "email", "exp", "groups", "iss", "sub"}, ConfirmedAt: time.Now(), ConfirmBy: time.Now(),
		})
		must(t, err)
	}
	_, _, err = l.app.Access.RemovePerson(t.Context(), "dan")
	must(t, err)
	return []string{"/single-sign-on"}
}
