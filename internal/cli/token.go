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
	return p.newGroupCommand("token", "API tokens", "",
		p.tokenCreate(), p.tokenList(), p.tokenRenew(), p.tokenUpdate(), tokenDelete.build(p))
}

const expiresUsage = "when it expires: after a time (12h, 90d, 4w) or on a day (2027-01-31); empty: "

func (p *program) tokenCreate() *cobra.Command {
	var expires string
	var role *roleFlags
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create an API token; it is shown only once",
		Long: `Create an API token. It is shown only now. It belongs to you: it never has more rights than you, and ends when you are
removed.`,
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
	role = p.addRoleFlags(cmd, "your rights")
	cmd.Flags().StringVar(&expires, "expires", "", expiresUsage+"never")

	return cmd
}

func (p *program) showSecret(t client.CreatedToken) error {
	if len(t.Roles) > 0 { // earlier releases have none
		p.Notef("rights: %s", access.DescribeBindings(t.Roles))
	}
	p.warnOfSSOExpiry(t.SSOExpiresAt)
	until := ""
	if end := fleet.Earliest(t.ExpiresAt, t.SSOExpiresAt); !end.IsZero() {
		until = ", good until " + end.Local().Format(term.LayoutWithZone)
	}
	p.Notef("token %s%s; it is not shown again:", t.Name, until)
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
		return end, &term.UsageError{Text: fmt.Sprintf("--expires: %q is not a time", text), Hint: "write 12h, 90d, 4w or 2027-01-31"}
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
		Use: "list", Aliases: []string{"ls"}, Short: "List the API tokens", Example: "  talos-manager token list", Args: expectArgs(),
		Long: "List your API tokens. An administrator everywhere sees those of all people.",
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
					t.Row(k.Name, k.Actor, t.Age(k.CreatedAt), formatLastUse(t, k), formatTimeLeft(t, k.ExpiresAt), k.Owner, access.DescribeBindings(k.Roles))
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
			p.Notef("the previous secret of %s works for %s more", t.Name, term.FormatDuration(t.Previous.ExpiresAt.Sub(now)))
		}
		if t.EndsSoon(now) {
			p.Notef("warning: %s ends in %s; renew it: talos-manager token renew %s", t.Name, term.FormatDuration(t.ExpiresAt.Sub(now)), t.Name)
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
		Use: "renew TOKEN", Short: "Give an API token a new secret, without a gap",
		Long: `Give an API token a new secret, also after its end. During the overlap both secrets work, and "token list" says which was
used last. If the secret has leaked, give --overlap 0.`,
		Example: "  talos-manager token renew ci > token\n  talos-manager token renew ci --overlap 0 --expires 30d", Args: expectArgs("TOKEN"),
		ValidArgsFunction: p.completeArgs(tokenNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			both, ok := parseLifetime(overlap)
			if !ok && overlap != "0" {
				return &term.UsageError{Text: fmt.Sprintf("--overlap: %q is not a time", overlap), Hint: "write 24h, 7d, or 0 to end the previous secret at once"}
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
				p.Notef("the previous secret has ended")
			} else {
				p.Notef("the previous secret works until %s", t.PreviousExpiresAt.Local().Format(term.LayoutWithZone))
			}
			return p.showSecret(t)
		}),
	}
	cmd.Flags().StringVar(&overlap, "overlap", "24h", "how long the previous secret still works: 0, 24h, 7d; at most 30d")
	cmd.Flags().StringVar(&expires, "expires", "", expiresUsage+"it lasts as long as before")

	return cmd
}

func (p *program) tokenUpdate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "update TOKEN --owner PERSON", Short: "Hand an API token over to another person",
		Long:    "Hand an API token over, so that it does not end when its owner is removed. Its secret and its rights stay.",
		Example: "  talos-manager token update ci --owner admin", Args: expectArgs("TOKEN"),
		ValidArgsFunction: p.completeArgs(tokenNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			change := requestFromFlags[client.TokenChange](p.cmd)
			t, err := c.UpdateToken(ctx, args[0], change)
			if err != nil {
				return err
			}
			p.Notef("token %s belongs to %s", t.Name, t.Owner)
			p.Notef("hint: to change its secret too: talos-manager token renew %s", t.Name)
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
