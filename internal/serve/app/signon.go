package app

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/remote/signon"
)

// parseSignOn returns the settings of single sign-on, which are zero if it is off. managerURL is the setting host.
func (p *settingsParser) parseSignOn(managerURL string) signon.Config {
	c := signon.Config{
		Issuer: p.values["oidc-issuer"], ClientID: p.values["oidc-client-id"], ClientSecret: p.values["oidc-client-secret"],
		GroupsClaim: p.values["oidc-groups-claim"], Domain: p.values["oidc-domain"], RedirectURL: managerURL + access.SignOnCallbackPath,
		Scopes: slices.Collect(strings.FieldsSeq(strings.ReplaceAll(p.values["oidc-scopes"], ",", " "))),
	}
	if c.Issuer == "" && c.ClientID == "" {
		return signon.Config{}
	}

	switch consent := p.values["oidc-consent"]; consent {
	case "auto", "":
	case "always", "never":
		c.Consent = new(consent == "always")
	default:
		p.fail("oidc-consent", "%q is not auto, always or never", consent)
	}

	switch err := signon.CheckIssuer(c.Issuer); {
	case c.Issuer == "" || c.ClientID == "":
		p.fail("oidc-client-id", "oidc-issuer and oidc-client-id must be set together")
	case err != nil:
		p.fail("oidc-issuer", "%v", err)
	case managerURL == "":
		p.fail("host", "required for the SSO redirect URI")
	case c.Issuer == signon.Google && c.Domain == "":
		p.fail("oidc-domain", "required, or any Google account could log in")
	case strings.ContainsAny(c.Domain, "@, "):
		p.fail("oidc-domain", "%q is not a single domain", c.Domain)
	}
	return c
}

// newSignOn returns the provider of single sign-on, or nil if there is none.
func (a *App) newSignOn(o Options) *signon.Provider {
	c := a.Settings.SignOn
	if c.Issuer == "" {
		return nil
	}
	c.Transport = newTransport(o.Dial)
	return signon.New(c)
}
