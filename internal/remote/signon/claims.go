package signon

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/oauth2"
)

const (
	maxNameBytes = 255 // the standard's limit for sub; also for names and groups
	maxGroups    = 1000
	maxClaims    = 200
)

// Identity is what the provider says about a person. Only Issuer and Subject identify the person: names and addresses change
// hands. With an error, Name and Subject are set if they are known and fit to show.
type Identity struct {
	Issuer, Subject string
	Name            string   // the user name, else the e-mail address, else Subject
	Groups          []string // sorted
	Claims          []string // the names of the claims that came, sorted; they tell absent groups from none
	RefreshToken    string   // "" if the provider gives none
}

type claims map[string]any

func (c claims) text(name string) string {
	text, _ := c[name].(string)
	return text
}

func (c claims) name() string { return cmp.Or(c.text("preferred_username"), c.text("email")) }

// identify returns the identity in the claims of an ID token. It takes what they lack from the userinfo endpoint.
func (p *Provider) identify(ctx context.Context, d *discovery, token *oauth2.Token, c claims) (id Identity, err error) {
	if err := checkName("the claim sub", c.text("sub")); err != nil {
		return id, err
	}
	id.Issuer, id.Subject = p.config.Issuer, c.text("sub")
	incomplete := c[p.config.GroupsClaim] == nil || c.name() == "" || p.checkDomain(c) != nil
	if incomplete && d.provider.UserInfoEndpoint() != "" {
		if err := p.addUserInfo(ctx, d, token, c); err != nil {
			return id, err
		}
	}

	name := cmp.Or(c.name(), id.Subject)
	if err := checkName("the name", name); err != nil {
		return id, err
	}
	id.Name, id.Claims = name, slices.Sorted(maps.Keys(c))
	if len(id.Claims) > maxClaims || slices.ContainsFunc(id.Claims, func(claim string) bool { return len(claim) > maxNameBytes }) {
		return id, refuse("%s sent more than %d claims, or one with a name of more than %d bytes", p.Host(), maxClaims, maxNameBytes)
	}
	if err := p.checkDomain(c); err != nil {
		return id, err
	}
	id.Groups, err = c.groups(p.config.GroupsClaim)
	return id, err
}

func (p *Provider) addUserInfo(ctx context.Context, d *discovery, token *oauth2.Token, c claims) error {
	var more claims
	info, err := d.provider.UserInfo(ctx, oauth2.StaticTokenSource(token))
	if err == nil {
		err = info.Claims(&more)
	}
	if err != nil {
		return p.unavailable("does not respond at its userinfo endpoint", err, token.AccessToken)
	}
	if info.Subject != c.text("sub") {
		return refuse("the userinfo endpoint of %s returned a different user", p.Host())
	}

	if c["email"] != nil && c.text("email") != more.text("email") {
		delete(more, "email_verified") // they are about another address
		delete(more, "xms_edov")
	}
	for name, value := range more {
		if c[name] == nil {
			c[name] = value
		}
	}
	return nil
}

// checkDomain refuses a person of another domain. A private Google account can have any verified address, so there only the
// claim hd counts.
func (p *Provider) checkDomain(c claims) error {
	if p.config.Domain == "" {
		return nil
	}
	domain := c.text("hd")
	if p.config.Issuer != Google {
		verified := c["email_verified"]
		if verified == nil { // Entra never sends it, but can say that the owner of the address's domain is verified
			verified = c["xms_edov"]
		}
		if fmt.Sprint(verified) != "true" { // some providers send it as text
			return refuse("only users in %s may log in, and %s has not verified this email address", p.config.Domain, p.Host()).
				WithHint("the provider must send the claim email_verified; for Entra, add the optional claims email and xms_edov")
		}
		_, domain, _ = strings.Cut(c.text("email"), "@")
	}
	if !strings.EqualFold(domain, p.config.Domain) || len(domain) != len(p.config.Domain) { // EqualFold alone takes the Kelvin sign for k
		return refuse("only users in %s may log in", p.config.Domain).WithHint("choose your account in that domain at %s", p.Host())
	}
	return nil
}

// groups returns the groups in a claim, which is a text, a list of texts, or an object with the groups as its keys.
func (c claims) groups(claim string) (groups []string, err error) {
	switch value := c[claim].(type) {
	case nil:
		if elsewhere, _ := c["_claim_names"].(map[string]any); elsewhere[claim] != nil || claim == "groups" && c["hasgroups"] != nil {
			return nil, refuse("the provider omitted the groups, as Entra does for a user with more than 200").
				WithHint("use app roles, and set oidc-groups-claim to roles")
		}
	case string:
		groups = []string{value}
	case map[string]any:
		groups = slices.Collect(maps.Keys(value))
	case []any:
		for _, item := range value {
			group, ok := item.(string)
			if !ok {
				return nil, refuse("the claim %s lists something other than names", claim)
			}
			groups = append(groups, group)
		}
	default:
		return nil, refuse("the claim %s is neither a name, a list nor an object", claim)
	}

	if len(groups) > maxGroups {
		return nil, refuse("the claim %s has %d groups, more than %d", claim, len(groups), maxGroups).WithHint("filter the groups at the provider")
	}
	slices.Sort(groups)
	for _, group := range groups {
		if err := CheckGroup(group); err != nil {
			return nil, err
		}
	}
	return slices.Compact(groups), nil
}

// CheckGroup refuses a name that no group may have.
func CheckGroup(name string) error { return checkName("the group", name) }

// checkName refuses a name from outside that could pass for something else. It is never cut to fit, because the rest might be
// somebody else's name.
func checkName(what, name string) error {
	switch {
	case strings.TrimSpace(name) == "":
		return refuse("%s is empty", what)
	case len(name) > maxNameBytes:
		return refuse("%s that begins with %.40q has %d bytes, more than %d", what, name, len(name), maxNameBytes)
	case strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsGraphic(r) || r == unicode.ReplacementChar }):
		return refuse("%s %q has a line break or another invisible character", what, name)
	case strings.HasPrefix(strings.ToLower(strings.TrimSpace(name)), "system:"):
		return refuse("%s %q begins with system:, which Kubernetes reserves", what, name)
	}
	return nil
}
