package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) sessionCommand() *cobra.Command {
	return p.newGroupCommand("session", "List and revoke console sessions", "", p.sessionList(), p.sessionEnd())
}

func (p *program) sessionList() *cobra.Command {
	var person string
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List your sessions; administrators see all",
		Long:    "List your sessions. Administrators see all users' sessions. The built-in admin's sessions are not stored, so they are not listed.",
		Example: "  talos-manager session list\n  talos-manager session list --user anna", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			l, err := c.Sessions(ctx, person)
			if err != nil {
				return err
			}
			p.NoteIfEmpty(len(l.Items), "sessions", "the built-in admin's sessions are never listed")
			return p.show(l, func(t *term.Table) {
				t.Header("ID", "PERSON", "BROWSER", "FROM", "AGE", "USED")
				for _, s := range l.Items {
					t.Row(s.ID, s.Person, s.Browser, s.Address, t.Age(s.StartedAt), t.Age(s.SeenAt))
				}
			})
		}),
	}
	cmd.Flags().StringVar(&person, "user", "", "filter by user")
	p.completeFlag(cmd, "user", personNames)
	return cmd
}

func (p *program) sessionEnd() *cobra.Command {
	var person string
	cmd := &cobra.Command{
		Use: "revoke [ID]", Short: "Revoke a session, or all of a user's sessions",
		Example: "  talos-manager session revoke 3f2a9c01b7de\n  talos-manager session revoke --user anna", Args: expectArgs("[ID]"),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if (person == "") == (len(args) == 0) {
				return &term.UsageError{Text: "session revoke: specify which sessions to revoke", Hint: "pass either an ID or --user NAME"}
			}
			if person != "" {
				if err := c.EndSessions(ctx, person); err != nil {
					return err
				}
				p.Notef("all sessions of %s revoked", person)
				return nil
			}
			if err := c.EndSession(ctx, args[0]); err != nil {
				return err
			}
			p.Notef("session %s revoked", args[0])
			return nil
		}),
	}
	cmd.Flags().StringVar(&person, "user", "", "revoke all sessions of this user, or of admin")
	p.completeFlag(cmd, "user", personNames)
	return cmd
}
