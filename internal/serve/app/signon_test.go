package app

import (
	"maps"
	"strings"
	"testing"
)

func TestUnusableSettingsOfSingleSignOnAreRefused(t *testing.T) {
	for want, change := range map[string]map[string]string{
		"":                                 {"oidc-issuer": "https://id.example/with/slash/"},
		"must be set together":             {"oidc-client-id": ""},
		"must be an https URL":             {"oidc-issuer": "http://id.example"},
		"the issuer is https://id.example": {"oidc-issuer": "https://id.example/.well-known/openid-configuration"},
		"required for the SSO redirect":    {"host": ""},
		"any Google account":               {"oidc-issuer": "https://accounts.google.com"},
		"is not a single domain":           {"oidc-domain": "@firm.example"},
	} {
		flags := map[string]string{"host": "manager.example", "oidc-issuer": "https://id.example", "oidc-client-id": "manager"}
		maps.Copy(flags, change)
		s, err := Read(flags, func(string) string { return "" }, "")
		switch {
		case want == "" && (err != nil || s.SignOn.Issuer != flags["oidc-issuer"] || s.SignOn.RedirectURL != "https://manager.example/login/oidc/callback"):
			t.Errorf("%v: got %+v, %v", change, s.SignOn, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("%v: got %v, want %q", change, err, want)
		}
	}
}
