package web_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

func TestSettingsShowNothingSecret(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	p := l.get(t, "/settings", http.StatusOK)
	p.assertText(t, "https://manager.example.com", "ssh-ed25519", "SHA256:", "SQLite", "factory.sim", "seal.key", "admin", "test", "Providers", "Alert channels", "API tokens", "Events")
	if strings.Contains(p.source, password) {
		t.Error("the password is shown")
	}
}

// The address is tested only on request, and problems are shown.
func TestThePublicAddressIsTestedOnRequest(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.app.Operations.URL = l.server.URL
	p := l.get(t, "/settings", http.StatusOK)
	p.assertNoText(t, "It cannot tell whether")
	p = l.submit(t, p, "/settings", nil, http.StatusOK)
	p.assertText(t, "/healthz is reachable", "which serves machine configs, is reachable", "It uses plain HTTP", "It cannot tell whether")
	p.assertNoText(t, "Failed")
	l.app.Operations.URL = ""
	l.submit(t, p, "/settings", nil, http.StatusOK).assertText(t, "Failed", "Installs work without it")
}

// A token's text appears only on the page that created it. It grants API access until it is revoked.
func TestATokenIsShownOnce(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	p := l.submit(t, l.get(t, "/tokens", http.StatusOK), "/tokens", url.Values{"name": {"CI job"}}, http.StatusUnprocessableEntity)
	p.assertText(t, "is not a DNS label")
	p = l.submit(t, p, "/tokens", url.Values{"name": {"ci"}}, http.StatusOK)
	text := textOf(p.byID("made-token"))
	if !strings.HasPrefix(text, "tm_") {
		t.Fatalf("the token is %q", text)
	}

	l.submit(t, p, "/tokens", url.Values{"name": {"visitor"}, "days": {"90"}}, http.StatusOK).assertText(t, "visitor", time.Now().UTC().AddDate(0, 0, 90).Format(time.DateOnly))
	must(t, l.store.RemoveToken(t.Context(), "visitor"))
	use := func() int {
		req, err := http.NewRequest(http.MethodGet, l.server.URL+"/api/v1/version", nil)
		must(t, err)
		req.Header.Set("Authorization", "Bearer "+text)
		r, err := http.DefaultClient.Do(req)
		must(t, err)
		r.Body.Close()
		return r.StatusCode
	}
	if got := use(); got != http.StatusOK {
		t.Errorf("the token opens nothing: %d", got)
	}

	p = l.get(t, "/tokens", http.StatusOK)
	if p.assertText(t, "ci", "Reader globally"); strings.Contains(p.source, text) {
		t.Error("the token is shown again")
	}
	tokens, err := l.store.Tokens(t.Context())
	must(t, err)
	p = l.submit(t, p, "/tokens/"+tokens[0].ID+"/renew", nil, http.StatusOK)
	if p.assertText(t, "Previous secret"); textOf(p.byID("made-token")) == text {
		t.Error("the renewal made no new secret")
	}

	at := "/tokens/" + tokens[0].ID + "/revoke"
	l.submit(t, p, at, oneValue("confirm", "wrong"), http.StatusUnprocessableEntity).assertText(t, "confirmation required")

	if got := use(); got != http.StatusOK {
		t.Errorf("revoked without its name: %d", got)
	}
	l.submit(t, p, at, oneValue("confirm", "ci"), http.StatusOK).assertText(t, "Revoked ci")
	if got := use(); got != http.StatusUnauthorized {
		t.Errorf("a revoked token: %d", got)
	}
	l.get(t, "/events", http.StatusOK).assertText(t, "revoked ci")
}

// seedTokenPages adds a token of each kind.
func (l *lab) seedTokenPages(t testing.TB) []string {
	t.Helper()
	prod, err := l.store.Cluster(t.Context(), "prod")
	must(t, err)
	owner, err := l.store.CreatePerson(t.Context(), store.Person{Name: "token-owner", Roles: rights.All()})
	must(t, err)
	operator := rights.Set{{Level: rights.Level{Role: rights.Operator}, ClusterID: prod.ID}}
	for _, token := range []store.Token{
		{Name: "ci", Actor: "admin"},
		{Name: strings.Repeat("deploy-", 8) + "prod", Actor: "ci", OwnerID: "admin", Roles: operator, ExpiresAt: time.Now().AddDate(0, 0, 3)},
		{Name: "token-owner-laptop-x3kq", Actor: owner.Name, OwnerID: owner.ID, Roles: rights.All(), Login: true, ExpiresAt: time.Now().AddDate(0, 0, 30)},
		{Name: "renewed", Actor: "admin", Previous: store.PreviousSecret{Hash: "previous", UsedAt: time.Now(), ExpiresAt: time.Now().Add(time.Hour)}},
	} {
		_, _, err := l.app.Access.IssueToken(t.Context(), token)
		must(t, err)
	}
	return []string{"/tokens"}
}
