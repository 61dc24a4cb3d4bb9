package cli

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
)

func (p *program) tokenCommand() *cobra.Command {
	return p.newGroupCommand("token", "API tokens", "", p.tokenCreate(), p.tokenList(), p.tokenDelete())
}

func (p *program) tokenCreate() *cobra.Command {
	var expires string
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create an API token; it is shown only once",
		Long:    "Create an API token. It is shown only now. A program with it can do everything, until it expires or you delete it.",
		Example: "  talos-manager token create ci > token\n  talos-manager token create visitor --expires 90d", Args: expectArgs("NAME"),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			end, err := parseExpiry(expires, p.now())
			if err != nil {
				return err
			}
			t, err := c.CreateToken(ctx, client.NewToken{Name: args[0], ExpiresAt: end})
			if err != nil {
				return err
			}
			until := ""
			if !t.ExpiresAt.IsZero() {
				until = ", good until " + t.ExpiresAt.Local().Format(layoutWithZone)
			}
			p.notef("token %s%s; it is not shown again:", t.Name, until)
			return p.show(t, func(out *table) { fmt.Fprintln(out.w, t.Token) })
		}),
	}
	cmd.Flags().StringVar(&expires, "expires", "", "when it expires: after a time (12h, 90d, 4w) or on a day (2027-01-31); empty: never")

	return cmd
}

// parseExpiry parses a duration from now, or a date, which means the end of that day. An empty text yields the zero time.
func parseExpiry(text string, now time.Time) (end time.Time, err error) {
	if text == "" {
		return end, nil
	}
	if day, err := time.ParseInLocation(time.DateOnly, text, time.Local); err == nil {
		return day.AddDate(0, 0, 1), nil
	}
	n, err := strconv.Atoi(text[:len(text)-1])
	unit := map[byte]time.Duration{'h': time.Hour, 'd': 24 * time.Hour, 'w': 7 * 24 * time.Hour}[text[len(text)-1]]
	if err != nil || n < 1 || n > 100_000 || unit == 0 {
		return end, &usageError{text: fmt.Sprintf("--expires: %q is not a time", text), hint: "write 12h, 90d, 4w or 2027-01-31"}
	}
	return now.Add(time.Duration(n) * unit), nil
}

func (p *program) tokenList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the API tokens", Example: "  talos-manager token list", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			l, err := c.Tokens(ctx)
			if err != nil {
				return err
			}
			p.noteIfEmpty(len(l.Items), "tokens", "talos-manager token create NAME")
			return p.show(l, func(t *table) {
				for i, k := range l.Items {
					if i == 0 {
						t.row("NAME", "MADE BY", "AGE", "USED", "ENDS")
					}
					t.row(k.Name, k.Actor, t.age(k.CreatedAt), cmp.Or(t.age(k.UsedAt), "never"), t.formatTimeLeft(k.ExpiresAt))
				}
			})
		}),
	}
}

// formatTimeLeft formats the time left until at, or "never" or "expired".
func (t *table) formatTimeLeft(at time.Time) string {
	switch {
	case at.IsZero():
		return "never"
	case !at.After(t.now):
		return "expired"
	}
	return "in " + formatDuration(at.Sub(t.now))
}

func (p *program) tokenDelete() *cobra.Command {
	return &cobra.Command{
		Use: "delete TOKEN", Aliases: []string{"rm", "remove"}, Short: "Revoke an API token", Example: "  talos-manager token delete ci", Args: expectArgs("TOKEN"),
		ValidArgsFunction: p.completeArgs(tokenNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if err := c.DeleteToken(ctx, args[0]); err != nil {
				return err
			}
			p.notef("token %s revoked", args[0])
			return nil
		}),
	}
}
