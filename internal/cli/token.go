package cli

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (p *program) tokenCommand() *cobra.Command {
	return p.newGroupCommand("token", "Create, renew and revoke API tokens", "",
		p.tokenCreate(), p.tokenList(), p.tokenRenew(), p.tokenUpdate(), tokenDelete.build(p))
}

const expiresUsage = "expiry as a duration (12h, 90d, 4w) or a date (2027-01-31); default: "

func (p *program) tokenCreate() *cobra.Command {
	var expires string
	var role *roleFlags
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create an API token; it is shown only once",
		Long: `Create an API token, which is shown only once. You own the token: it never has more permissions than you,
and is revoked if your user is removed.`,
		Example: `  talos-manager token create prometheus --role reader > token
  talos-manager token create ci --role operator --cluster staging --expires 90d`,
		Args: expectArgs("NAME"),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) (err error) {
			n := client.NewToken{Name: args[0]}
			if n.ExpiresAt, err = parseExpiry(expires, p.Now()); err != nil {
				return err
			}
			if n.Roles, err = role.bindings(); err != nil {
				return err
			}
			t, err := c.CreateToken(ctx, n)
			if err != nil {
				return err
			}
			return p.showSecret(t)
		}),
	}
	role = p.addRoleFlags(cmd, "your roles")
	cmd.Flags().StringVar(&expires, "expires", "", expiresUsage+"never")

	return cmd
}

func (p *program) showSecret(t client.CreatedToken) error {
	if len(t.Roles) > 0 { // earlier releases have none
		p.Notef("roles: %s", access.DescribeBindings(t.Roles))
	}
	p.warnOfSSOExpiry(t.SSOExpiresAt)
	until := ""
	if end := fleet.Earliest(t.ExpiresAt, t.SSOExpiresAt); !end.IsZero() {
		until = ", valid until " + end.Local().Format(term.LayoutWithZone)
	}
	p.Notef("token %s%s; it will not be shown again:", t.Name, until)
	return p.show(t, func(out *term.Table) { fmt.Fprintln(out, t.Token) })
}

func (p *program) warnOfSSOExpiry(expiry time.Time) {
	if !expiry.IsZero() {
		p.Notef("warning: the SSO provider issued no refresh token, so this works for only 15 minutes after each SSO login")
	}
}

// parseExpiry parses a duration from now, or a date, which means the end of that day. An empty text yields the zero time.
func parseExpiry(text string, now time.Time) (end time.Time, err error) {
	if text == "" {
		return end, nil
	}
	if day, err := time.ParseInLocation(time.DateOnly, text, time.Local); err == nil {
		return day.AddDate(0, 0, 1), nil
	}
	lifetime, ok := parseLifetime(text)
	if !ok {
		return end, &term.UsageError{Text: fmt.Sprintf("--expires: %q is not a duration or date", text), Hint: "use 12h, 90d, 4w or 2027-01-31"}
	}
	return now.Add(lifetime), nil
}

// parseLifetime parses a positive duration.
func parseLifetime(text string) (_ time.Duration, ok bool) {
	d, err := fleet.ParseSpan(text)
	return d, err == nil && d > 0
}

func (p *program) tokenList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List API tokens", Example: "  talos-manager token list", Args: expectArgs(),
		Long: "List your API tokens. Global administrators see all users' tokens.",
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			l, err := c.Tokens(ctx)
			if err != nil {
				return err
			}
			p.NoteIfEmpty(len(l.Items), "tokens", "talos-manager token create NAME")
			defer p.noteTokenEnds(l.Items...)
			return p.show(l, func(t *term.Table) {
				t.Header("NAME", "MADE BY", "AGE", "USED", "ENDS", "OWNER", "RIGHTS")
				for _, k := range l.Items {
					t.Row(k.Name, k.Actor, t.Age(k.CreatedAt), formatLastUse(t, k), formatTimeLeft(t, k.ExpiresAt), k.Owner, rolesCell(t, k.Roles))
				}
			})
		}),
	}
}

// noteTokenEnds warns of the secrets that are about to end.
func (p *program) noteTokenEnds(tokens ...client.Token) {
	if p.Output != "table" || p.watch != nil {
		return
	}
	now := p.Now()
	for _, t := range tokens {
		if t.Previous != nil {
			p.Notef("the previous secret of %s expires in %s", t.Name, term.FormatDuration(t.Previous.ExpiresAt.Sub(now)))
		}
		if t.EndsSoon(now) {
			p.Notef("warning: %s expires in %s; renew it: talos-manager token renew %s", t.Name, term.FormatDuration(t.ExpiresAt.Sub(now)), t.Name)
		}
	}
}

// formatLastUse says when a token was last used, and whether that was with its previous secret.
func formatLastUse(t *term.Table, k client.Token) string {
	if k.Previous != nil && k.Previous.UsedAt.After(k.UsedAt) {
		return t.Age(k.Previous.UsedAt) + " (previous)"
	}
	return cmp.Or(t.Age(k.UsedAt), "never")
}

// formatTimeLeft formats the time left until at, or "never" or "expired".
func formatTimeLeft(t *term.Table, at time.Time) string {
	switch {
	case at.IsZero():
		return "never"
	case !at.After(t.Now):
		return "expired"
	}
	return "in " + term.FormatDuration(at.Sub(t.Now))
}

func (p *program) tokenRenew() *cobra.Command {
	var overlap, expires string
	cmd := &cobra.Command{
		Use: "renew TOKEN", Short: "Rotate an API token's secret without downtime",
		Long: `Rotate an API token's secret, even after it has expired. During the overlap both secrets are valid, and
"token list" shows which was used last. If the secret has leaked, pass --overlap 0.`,
		Example: "  talos-manager token renew ci > token\n  talos-manager token renew ci --overlap 0 --expires 30d", Args: expectArgs("TOKEN"),
		ValidArgsFunction: p.completeArgs(tokenNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			both, ok := parseLifetime(overlap)
			if !ok && overlap != "0" {
				return &term.UsageError{Text: fmt.Sprintf("--overlap: %q is not a duration", overlap), Hint: "use 24h, 7d, or 0 to revoke the previous secret immediately"}
			}
			end, err := parseExpiry(expires, p.Now())
			if err != nil {
				return err
			}
			t, err := c.RenewToken(ctx, args[0], client.TokenRenewal{OverlapSeconds: int(both.Seconds()), ExpiresAt: end})
			if err != nil {
				return err
			}

			if t.PreviousExpiresAt.IsZero() {
				p.Notef("the previous secret is no longer valid")
			} else {
				p.Notef("the previous secret is valid until %s", t.PreviousExpiresAt.Local().Format(term.LayoutWithZone))
			}
			return p.showSecret(t)
		}),
	}
	cmd.Flags().StringVar(&overlap, "overlap", "24h", "how long the previous secret remains valid: 0, 24h, 7d; at most 30d")
	cmd.Flags().StringVar(&expires, "expires", "", expiresUsage+"the same lifetime as before")

	return cmd
}

func (p *program) tokenUpdate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "update TOKEN --owner USER", Short: "Transfer an API token to another user",
		Long:    "Transfer an API token, so that it is not revoked when its owner is removed. Its secret and roles are unchanged.",
		Example: "  talos-manager token update ci --owner admin", Args: expectArgs("TOKEN"),
		ValidArgsFunction: p.completeArgs(tokenNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			change := requestFromFlags[client.TokenChange](p.cmd)
			t, err := c.UpdateToken(ctx, args[0], change)
			if err != nil {
				return err
			}
			p.Notef("token %s belongs to %s", t.Name, t.Owner)
			p.Notef("hint: to also rotate its secret: talos-manager token renew %s", t.Name)
			return p.show(t, func(*term.Table) {})
		}),
	}
	addStructFlags(cmd, client.TokenChange{})
	must(cmd.MarkFlagRequired("owner"))

	return cmd
}

var tokenDelete = removeCommand{
	Use:     "delete TOKEN",
	Short:   "Revoke an API token",
	Example: "  talos-manager token delete ci",
	Names:   tokenNames,
	Remove:  (*client.Client).DeleteToken,
	Done:    "token %s revoked",
}
