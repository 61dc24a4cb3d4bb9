package signon_test

import (
	"cmp"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/signon"
	"github.com/talos-manager/talos-manager/internal/remote/signon/signontest"
)

const (
	redirectURL = "https://manager.example/login/oidc/callback"
	issuer      = "https://id.example"
)

type object = map[string]any

// stub is a provider that says what a test wants. It is its own transport, so no request leaves the process.
type stub struct {
	config    signon.Config
	discovery object // added to the discovery document
	claims    string // JSON, added to those of a valid ID token
	userinfo  string // JSON; "" if there is no such endpoint
	answer    url.Values
	token     http.HandlerFunc // replaces the token endpoint
	behind    time.Duration    // its clock
	wrongKey  bool

	asked url.Values // by the last login
}

var key = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

func (s *stub) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Date", time.Now().Add(-s.behind).UTC().Format(http.TimeFormat))
	switch path := r.URL.Path; {
	case path == "/keys":
		(&oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: oidc.EdDSA}}}).ServeHTTP(w, r)
	case path == "/userinfo":
		fmt.Fprint(w, s.userinfo)
	case path == "/token" && s.token != nil:
		s.token(w, r)
	case path == "/token":
		fmt.Fprintf(w, `{"access_token":"access","token_type":"Bearer","refresh_token":"rotated","id_token":%q}`, s.sign(object{"nonce": s.asked.Get("nonce")}))
	default:
		d := object{
			"issuer": s.config.Issuer, "authorization_endpoint": issuer + "/auth", "token_endpoint": issuer + "/token", "jwks_uri": issuer + "/keys",
			"id_token_signing_alg_values_supported": []string{oidc.EdDSA},
		}
		if s.userinfo != "" {
			d["userinfo_endpoint"] = issuer + "/userinfo"
		}
		maps.Copy(d, s.discovery)
		fmt.Fprint(w, toJSON(d))
	}
	return w.Result(), nil
}

func (s *stub) sign(c object) string {
	maps.Copy(c, object{"iss": s.config.Issuer, "aud": "manager", "sub": "1", "exp": time.Now().Add(time.Minute - s.behind).Unix()})
	if err := json.Unmarshal([]byte(cmp.Or(s.claims, "{}")), &c); err != nil {
		panic(err)
	}
	signer := key
	if s.wrongKey {
		signer = ed25519.NewKeyFromSeed([]byte(strings.Repeat("x", ed25519.SeedSize)))
	}
	return oidctest.SignIDToken(signer, "k", oidc.EdDSA, toJSON(c))
}

func toJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(text)
}

func (s *stub) provider() *signon.Provider {
	c := &s.config
	c.Issuer, c.GroupsClaim = cmp.Or(c.Issuer, issuer), cmp.Or(c.GroupsClaim, "groups")
	c.ClientID, c.ClientSecret, c.RedirectURL, c.Transport = "manager", "s3cret", redirectURL, s
	return signon.New(*c)
}

func (s *stub) logIn(t *testing.T) (signon.Identity, error) {
	p := s.provider()
	attempt, address, err := p.Begin(t.Context())
	if err != nil {
		return signon.Identity{}, err
	}
	_, query, _ := strings.Cut(address, "?")
	if s.asked, err = url.ParseQuery(query); err != nil {
		t.Fatal(err)
	}
	answer := url.Values{"state": {s.asked.Get("state")}, "code": {"c0de"}}
	maps.Copy(answer, s.answer)
	return p.Finish(t.Context(), attempt, answer)
}

func answerWith(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", issuer+"/elsewhere")
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func wantError(t *testing.T, err error, kind fleet.Kind, text string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error, want %q", text)
	}
	got := err.Error() + "; " + fleet.AdviceOf(err).Text
	if fleet.KindOf(err) != kind || !strings.Contains(got, text) {
		t.Errorf("got %s: %s\nwant %s: %s", fleet.KindOf(err), got, kind, text)
	}
	if len(got) > 500 || strings.Contains(got, "\n") || strings.Contains(got, "s3cret") || strings.Contains(got, "c0de") {
		t.Errorf("the error is long, has a line break or has a secret: %.600q", got)
	}
}

func TestTheClaimsThatProvidersDocument(t *testing.T) {
	offers := func(scopes string) object { return object{"scopes_supported": strings.Fields(scopes)} }
	const usual = "openid profile email offline_access"
	for provider, c := range map[string]struct {
		stub
		name, groups, scopes string
	}{
		"Keycloak": {stub{
			config: signon.Config{Issuer: issuer + "/realms/firm"}, answer: url.Values{"iss": {issuer + "/realms/firm"}},
			discovery: object{"authorization_response_iss_parameter_supported": true, "scopes_supported": strings.Fields(usual + " roles")},
			claims:    `{"azp":"manager","typ":"ID","preferred_username":"anna","email":"anna@firm.example","groups":["/ops/night","/ops"]}`,
		}, "anna", "/ops /ops/night", usual},
		"Google": {stub{
			config: signon.Config{Issuer: signon.Google, Domain: "firm.example"}, discovery: offers("openid email profile"), userinfo: `{"sub":"1"}`,
			claims: `{"iss":"accounts.google.com","azp":"manager","hd":"firm.example","email":"anna@firm.example","email_verified":true}`,
		}, "anna@firm.example", "", "openid profile email"},
		"Entra with groups": {stub{
			discovery: offers(usual), claims: `{"oid":"o","tid":"t","ver":"2.0","preferred_username":"anna@firm.example","groups":["0760b6cf-170e-4a14-91b3-4b78e0739963"]}`,
		}, "anna@firm.example", "0760b6cf-170e-4a14-91b3-4b78e0739963", usual},
		"Entra with app roles, beside too many groups": {stub{
			config: signon.Config{GroupsClaim: "roles"}, discovery: offers(usual),
			claims: `{"preferred_username":"anna@firm.example","roles":["Operator"],"_claim_names":{"groups":"src1"},"_claim_sources":{"src1":{"endpoint":"https://graph.example"}}}`,
		}, "anna@firm.example", "Operator", usual},
		"Okta": {stub{
			discovery: offers(usual + " groups"), claims: `{"ver":1,"amr":["pwd"],"preferred_username":"anna@firm.example"}`, userinfo: `{"sub":"1","groups":["Everyone","ops"]}`,
		}, "anna@firm.example", "Everyone ops", usual + " groups"},
		"Authentik": {stub{
			config: signon.Config{Issuer: issuer + "/application/o/talos/"}, discovery: offers(usual),
			claims: `{"preferred_username":"anna","email":"anna@firm.example","email_verified":false,"groups":["authentik Admins"]}`,
		}, "anna", "authentik Admins", usual},
		"Zitadel": {stub{
			config: signon.Config{GroupsClaim: "urn:zitadel:iam:org:project:roles"}, discovery: offers(usual), claims: `{"aud":["manager","project"],"azp":"manager"}`,
			userinfo: `{"sub":"1","preferred_username":"anna@firm.example","urn:zitadel:iam:org:project:roles":{"ops":{"1":"firm.example"},"dev":{"1":"firm.example"}}}`,
		}, "anna@firm.example", "dev ops", usual},
		"GitLab": {stub{
			discovery: offers("api openid profile email"), claims: `{"preferred_username":"anna","groups_direct":["firm/ops"]}`, userinfo: `{"sub":"1","groups":["firm","firm/ops"]}`,
		}, "anna", "firm firm/ops", "openid profile email"},
		"Dex": {stub{
			discovery: offers(usual + " groups"), claims: `{"email":"anna@firm.example","email_verified":true,"name":"Anna","groups":["firm:ops"]}`,
		}, "anna@firm.example", "firm:ops", usual + " groups"},
		"one group as a text, own scopes, and no name": {stub{
			config: signon.Config{Scopes: []string{"teams"}}, claims: `{"groups":"ops"}`,
		}, "1", "ops", "openid teams"},
		"Entra with a verified domain": {stub{
			config: signon.Config{Domain: "firm.example"}, claims: `{"email":"anna@firm.example","xms_edov":true}`,
		}, "anna@firm.example", "", usual},
		"a verified address of the domain": {stub{
			config: signon.Config{Domain: "firm.example"}, claims: `{"email":"anna@Firm.example","email_verified":"true"}`,
		}, "anna@Firm.example", "", usual},
	} {
		t.Run(provider, func(t *testing.T) {
			id, err := c.logIn(t)
			if err != nil {
				t.Fatal(err)
			}
			got := []string{id.Issuer, id.Subject, id.Name, strings.Join(id.Groups, " "), c.asked.Get("scope"), c.asked.Get("code_challenge_method")}
			if want := []string{c.config.Issuer, "1", c.name, c.groups, c.scopes, "S256"}; !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
			if came := slices.Contains(id.Claims, c.config.GroupsClaim); came != (c.groups != "") {
				t.Errorf("the claims are %v", id.Claims)
			}
			if offline := c.asked.Get("access_type") == "offline" && c.asked.Get("prompt") == "consent"; offline != (provider == "Google") {
				t.Errorf("the login asked for %v", c.asked)
			}
		})
	}
}

func TestOfflineAccessAsksForConsent(t *testing.T) {
	const entra = "https://login.microsoftonline.com/tenant/v2.0"
	for why, c := range map[string]struct {
		config signon.Config
		prompt string
	}{
		"the standard requires it":   {signon.Config{}, "consent"},
		"no offline access":          {signon.Config{Scopes: []string{"profile"}}, ""},
		"Entra would lock users out": {signon.Config{Issuer: entra}, ""},
		"always":                     {signon.Config{Issuer: entra, Consent: new(true)}, "consent"},
		"never":                      {signon.Config{Consent: new(false)}, ""},
	} {
		s := stub{config: c.config}
		if _, err := s.logIn(t); err != nil || s.asked.Get("prompt") != c.prompt {
			t.Errorf("%s: asked for %v: %v", why, s.asked, err)
		}
	}
}

func TestABadLoginIsRefusedWithItsReason(t *testing.T) {
	const refused, broken = fleet.Unauthorized, fleet.Unavailable
	google, firm := signon.Config{Issuer: signon.Google, Domain: "firm.example"}, signon.Config{Domain: "firm.example"}
	for _, c := range []struct {
		want string
		kind fleet.Kind
		stub
	}{
		{`reports "https://id.example/"; they must match exactly`, broken, stub{discovery: object{"issuer": issuer + "/"}}},
		{"Entra's multi-tenant URL", broken, stub{config: signon.Config{Issuer: issuer + "/common/v2.0"}, discovery: object{"issuer": issuer + "/{tenantid}/v2.0"}}},
		{"not an https URL", broken, stub{discovery: object{"token_endpoint": "http://id.example/token"}}},
		{"exceeds 512 KiB", broken, stub{discovery: object{"more": strings.Repeat("x", 1<<20)}}},
		{"clock is about 2h0m ahead of that of id.example", broken, stub{behind: 2 * time.Hour}},
		{"clock is about 3m ahead of", broken, stub{behind: 3 * time.Minute}},
		{"clock is about 10m behind", broken, stub{behind: -10 * time.Minute}},

		{"does not match the last login", refused, stub{answer: url.Values{"state": {"other"}}}},
		{`came from the issuer "https://other.example"`, refused, stub{answer: url.Values{"iss": {"https://other.example"}}}},
		{"has no issuer", refused, stub{discovery: object{"authorization_response_iss_parameter_supported": true}}},
		{"rejected the login: access_denied not assigned", refused, stub{answer: url.Values{"error": {"access_denied"}, "error_description": {"not\nassigned"}}}},
		{"more than 8 KiB", refused, stub{answer: url.Values{"code": {strings.Repeat("x", 1<<16)}}}},

		{"oidc-client-secret", broken, stub{token: answerWith(401, `{"error":"invalid_client","error_description":"s3cret is wrong"}`)}},
		{"refused: invalid_grant … was used", refused, stub{token: answerWith(400, `{"error":"invalid_grant","error_description":"c0de was used"}`)}},
		{"it redirects", broken, stub{token: answerWith(307, "")}},
		{"sent no ID token", broken, stub{token: answerWith(200, `{"access_token":"a"}`)}},
		{"exceeds 512 KiB", broken, stub{claims: toJSON(object{"more": strings.Repeat("x", 1<<20)})}},
		{"signature", broken, stub{wrongKey: true}},
		{"different provider", broken, stub{claims: `{"iss":"https://other.example"}`}},
		{"expected audience", broken, stub{claims: `{"aud":"other"}`}},
		{"token is expired", broken, stub{claims: `{"exp":1}`}},
		{`issued to the client "other"`, refused, stub{claims: `{"aud":["manager","other"],"azp":"other"}`}},
		{"ID token belongs to another login", refused, stub{claims: `{"nonce":null}`}},
		{"returned a different user", refused, stub{userinfo: `{"sub":"2","groups":["ops"]}`}},
		{"userinfo endpoint", broken, stub{userinfo: `<html>`}},

		{"sub is empty", refused, stub{claims: `{"sub":""}`}},
		{`the name "system:admin" begins with system:`, refused, stub{claims: `{"preferred_username":"system:admin"}`}},
		{`the name "anna\nadmin" has a line break`, refused, stub{claims: `{"preferred_username":"anna\nadmin"}`}},
		{`the group "system:masters" begins with system:`, refused, stub{claims: `{"groups":["ops","system:masters"]}`}},
		{"the group is empty", refused, stub{claims: `{"groups":[""]}`}},
		{"invisible character", refused, stub{claims: `{"groups":["ops\u202e"]}`}},
		{"has 65536 bytes, more than 255", refused, stub{claims: toJSON(object{"groups": strings.Repeat("x", 1<<16)})}},
		{"1001 groups", refused, stub{claims: toJSON(object{"groups": slices.Repeat([]string{"g"}, 1001)})}},
		{"something other than names", refused, stub{claims: `{"groups":[{"name":"ops"}]}`}},
		{"neither a name", refused, stub{claims: `{"groups":7}`}},
		{"more than 200; use app roles", refused, stub{claims: `{"_claim_names":{"groups":"src1"},"_claim_sources":{"src1":{"endpoint":"https://graph.example"}}}`}},
		{"more than 200; use app roles", refused, stub{claims: `{"hasgroups":true}`}},

		{"only users in firm.example", refused, stub{config: google, claims: `{"email":"anna@firm.example","email_verified":true}`}},
		{"only users in firm.example", refused, stub{config: firm, claims: `{"hd":"firm.example","email":"anna@other.example","email_verified":true}`}},
		{"xms_edov", refused, stub{config: firm, claims: `{"email":"anna@firm.example","email_verified":false,"xms_edov":true}`}},
		{"has not verified", refused, stub{config: firm, claims: `{"email":"anna@firm.example"}`, userinfo: `{"sub":"1","email":"anna@other.example","email_verified":true}`}},
	} {
		t.Run(c.want, func(t *testing.T) {
			_, err := c.logIn(t)
			wantError(t, err, c.kind, c.want)
		})
	}
}

func TestARefreshTellsARefusalFromSilenceAndKeepsTheToken(t *testing.T) {
	for _, c := range []struct {
		want, keep string
		kind       fleet.Kind
		stub
	}{
		{"invalid_grant", "old", fleet.Unauthorized, stub{token: answerWith(400, `{"error":"invalid_grant"}`)}},
		{"invalid_request", "old", fleet.Unauthorized, stub{token: answerWith(400, `{"error":"invalid_request"}`)}},
		{"a different user", "rotated", fleet.Unauthorized, stub{claims: `{"sub":"2"}`}},
		{"502", "old", fleet.Unavailable, stub{token: answerWith(502, "<html>")}},
		{"429", "old", fleet.Unavailable, stub{token: answerWith(429, `{"error":"slow_down"}`)}},
		{"client credentials", "old", fleet.Unavailable, stub{token: answerWith(401, `{"error":"invalid_client"}`)}},
		{"userinfo", "rotated", fleet.Unavailable, stub{userinfo: "<html>"}},
	} {
		t.Run(c.want, func(t *testing.T) {
			id, err := c.provider().Refresh(t.Context(), "1", "old")
			wantError(t, err, c.kind, c.want)
			if id.RefreshToken != c.keep {
				t.Errorf("keeps %q, want %q", id.RefreshToken, c.keep)
			}
		})
	}

	bare := stub{token: answerWith(200, `{"access_token":"a"}`), userinfo: `{"sub":"1","groups":["ops"]}`}
	if id, err := bare.provider().Refresh(t.Context(), "1", "old"); err != nil || id.RefreshToken != "old" || !slices.Equal(id.Groups, []string{"ops"}) {
		t.Errorf("without an ID token: %+v, %v", id, err)
	}
}

// silence is a provider that accepts requests and never answers.
type silence struct{}

func (silence) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestASilentProviderCostsOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		id, err := signon.New(signon.Config{Issuer: issuer, Transport: silence{}}).Refresh(t.Context(), "1", "old")
		wantError(t, err, fleet.Unavailable, "does not respond")
		if waited := time.Since(start); waited != signon.Timeout || id.RefreshToken != "old" {
			t.Errorf("waited %s, and keeps %q", waited, id.RefreshToken)
		}
	})
}

func TestOnlyALogoutTokenLogsOut(t *testing.T) {
	logout := func() object {
		return object{"jti": "j", "sid": "s", "events": object{"http://schemas.openid.net/event/backchannel-logout": object{}}}
	}
	for want, s := range map[string]*stub{
		"signature": {wrongKey: true}, "audience": {claims: `{"aud":"other"}`}, "missing required": {claims: `{"events":null}`},
		"no sub claim": {claims: `{"sub":null}`}, "exceeds 16 KiB": {claims: toJSON(object{"more": strings.Repeat("x", 1<<16)})},
	} {
		_, err := s.provider().VerifyLogout(t.Context(), s.sign(logout()))
		wantError(t, err, fleet.Invalid, want)
	}
}

func TestTheWholeFlowAtARealProvider(t *testing.T) {
	ctx, op := t.Context(), signontest.Start(t, redirectURL)
	op.Set("1", "anna", "ops")
	p := signon.New(signon.Config{Issuer: op.Issuer, ClientID: signontest.ClientID, ClientSecret: signontest.ClientSecret, RedirectURL: redirectURL, GroupsClaim: "groups"})

	op.Away.Store(true)
	_, _, err := p.Begin(ctx)
	wantError(t, err, fleet.Unavailable, "503")
	op.Away.Store(false)
	attempt, address, err := p.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}

	answer, stolen := op.LogIn(t, address, "anna").Query(), attempt
	stolen.Verifier = strings.Repeat("x", 43)
	_, err = p.Finish(ctx, stolen, answer)
	wantError(t, err, fleet.Unauthorized, "invalid_grant")
	first, err := p.Finish(ctx, attempt, answer)
	if err != nil || first.Name != "anna" || !slices.Equal(first.Groups, []string{"ops"}) {
		t.Fatalf("login: %+v, %v", first, err)
	}

	op.Set("1", "anna", "dev")
	second, err := p.Refresh(ctx, "1", first.RefreshToken)
	if err != nil || !slices.Equal(second.Groups, []string{"dev"}) {
		t.Fatalf("refresh: %+v, %v", second, err)
	}
	if logout, err := p.VerifyLogout(ctx, op.LogoutToken(t, "1")); err != nil || logout.Subject != "1" {
		t.Errorf("logout: %+v, %v", logout, err)
	}
	op.Remove(t, "1")
	_, err = p.Refresh(ctx, "1", second.RefreshToken)
	wantError(t, err, fleet.Unauthorized, "invalid_grant")
}
