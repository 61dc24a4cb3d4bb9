package cli

import (
	"cmp"
	"context"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/contexts"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (p *program) loginCommand() *cobra.Command {
	var noBrowser bool
	cmd := &cobra.Command{
		Use: "login", Short: "Log in to a manager in your browser",
		Long: `Log in to a manager in your browser, and make it the current context. If no browser is available, as over
SSH, open the printed link on any machine and paste the code that it shows.

The login token follows your current permissions, and expires after 30 days. Without --url, the current context is
renewed. --context names a new context. BROWSER sets the command that opens links.`,
		Example: "  talos-manager login --url https://manager.example.com\n  talos-manager login --no-browser",
		Args:    expectArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return clierr.AddHint(p.loginAsPerson(cmd.Context(), noBrowser))
		},
	}
	cmd.Flags().BoolVar(&noBrowser, "no-browser", false, "print a link and prompt for the code instead")

	return cmd
}

func (p *program) loginAsPerson(ctx context.Context, noBrowser bool) error {
	name, m, err := p.contextToLogIn()
	if err != nil {
		return err
	}
	c, err := p.connect(client.Options{URL: m.URL})
	if err != nil {
		return &term.UsageError{Text: "--url: " + err.Error(), Hint: hintOf(err)}
	}
	if _, err := c.Version(ctx); err != nil && !clierr.HasKind(err, client.Unauthorized) { // a browser would explain a wrong address less well
		return err
	}

	if m.Token, err = p.authorizeInBrowser(ctx, m.URL, noBrowser); err != nil {
		return err
	}
	me, err := p.whoIs(ctx, m)
	if err != nil {
		return err
	}
	m.LoginID = me.Token.ID
	p.Notef("logged in as %s until %s", term.StripControlChars(me.Person), fleet.Earliest(me.Token.ExpiresAt, me.SSOExpiresAt).Local().Format(term.LayoutWithZone))
	p.warnOfSSOExpiry(me.SSOExpiresAt)
	p.Notef("roles: %s", term.StripControlChars(access.DescribeBindings(me.Roles)))
	if err := p.useContext(ctx, name, m); err != nil {
		return err
	}
	if os.Getenv("TALOS_MANAGER_TOKEN") != "" {
		p.Notef("warning: commands use TALOS_MANAGER_TOKEN instead of this login, until you unset it")
	}
	return nil
}

// contextToLogIn returns the context that login replaces or adds, without a token.
func (p *program) contextToLogIn() (name string, _ contexts.Manager, err error) {
	all, err := contexts.Read()
	if err != nil {
		return "", contexts.Manager{}, err
	}
	name = cmp.Or(p.context, all.Context)
	address := p.url
	if all.Contexts[p.context].URL == "" { // as in newClient, --context wins over the environment
		address = cmp.Or(address, os.Getenv("TALOS_MANAGER_URL"))
	}
	m := contexts.Manager{URL: strings.TrimRight(cmp.Or(address, all.Contexts[name].URL), "/")}
	if m.URL == "" {
		return "", m, &term.UsageError{Text: "login: no manager specified", Hint: "add --url https://manager.example.com"}
	}
	if p.context != "" || contexts.SameAddress(all.Contexts[name].URL, m.URL) {
		return name, m, nil
	}

	for _, name := range p.contextNames() {
		if contexts.SameAddress(all.Contexts[name].URL, m.URL) {
			return name, m, nil
		}
	}
	host := "manager"
	if u, err := url.Parse(m.URL); err == nil {
		host = u.Hostname()
	}
	return contexts.FirstUsableName(host, func(name string) bool { return all.Contexts[name].URL == "" }), m, nil
}

// whoIs describes the token of a context.
func (p *program) whoIs(ctx context.Context, m contexts.Manager) (client.Me, error) {
	c, err := p.connect(client.Options{URL: m.URL, Token: m.Token})
	if err != nil {
		return client.Me{}, err
	}
	me, err := c.Me(ctx)
	if err == nil && me.Token == nil {
		err = fleet.Errorf(fleet.Unauthorized, "the manager at %s did not receive the token", m.URL).WithHint("configure your proxy to forward the Authorization header")
	}
	return me, err
}

// revokeLogin revokes the token of a context if login made it. Other tokens may be in use elsewhere.
func (p *program) revokeLogin(ctx context.Context, m contexts.Manager) error {
	if m.LoginID == "" {
		return nil
	}
	c, err := p.connect(client.Options{URL: m.URL, Token: m.Token})
	if err != nil {
		return err
	}
	if err := c.DeleteToken(ctx, m.LoginID); !clierr.HasKind(err, client.Unauthorized) { // then it has ended already
		return err
	}
	return nil
}

func (p *program) logoutCommand() *cobra.Command {
	return &cobra.Command{
		Use: "logout", Short: "Log out and revoke your login token",
		Long: `Log out of the current context and revoke its login token. The context keeps its URL. A token saved by
"context add" is only removed locally, because it may be in use elsewhere.`,
		Example: "  talos-manager logout\n  talos-manager logout --context staging", Args: expectArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return clierr.AddHint(p.logout(cmd.Context()))
		},
	}
}

func (p *program) logout(ctx context.Context) error {
	all, err := contexts.Read()
	if err != nil {
		return err
	}
	name := cmp.Or(p.context, all.Context)
	if p.url != "" {
		if name, _, err = p.contextToLogIn(); err != nil {
			return err
		}
	}
	m, err := all.Find(name)
	if p.context != "" && err != nil {
		return err
	}
	if m.Token == "" {
		p.Notef("you are not logged in")
		return nil
	}

	if err := p.revokeLogin(ctx, m); err != nil {
		return err
	}
	err = contexts.Update(ctx, func(all *contexts.File) error {
		if all.Contexts[name] == m {
			all.Contexts[name] = contexts.Manager{URL: m.URL, DataDir: m.DataDir}
		}
		return nil
	})
	if err != nil {
		return err
	}
	p.Notef("logged out of %s", m.URL)
	if m.LoginID == "" {
		p.Notef("the API token was removed locally, and remains valid until it is revoked")
	}
	return nil
}

func (p *program) whoamiCommand() *cobra.Command {
	return &cobra.Command{
		Use: "whoami", Short: "Show the current user and roles", Example: "  talos-manager whoami", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			me, err := c.Me(ctx)
			if err != nil {
				return err
			}
			if me.Token != nil {
				defer p.noteTokenEnds(*me.Token)
			}
			defer p.warnOfSSOExpiry(me.SSOExpiresAt)
			return p.show(me, func(t *term.Table) {
				t.Field("Manager", c.URL())
				t.Field("User", me.Person)
				t.Field("Roles", access.DescribeBindings(me.Roles))
				if me.Token != nil {
					t.Field("Token", me.Token.Name)
					t.Field("Expires", formatTimeLeft(t, fleet.Earliest(me.Token.ExpiresAt, me.SSOExpiresAt)))
				}
			})
		}),
	}
}
