package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) sessionCommand() *cobra.Command {
	return p.newGroupCommand("session", "Logins of people in their browsers", "", p.sessionList(), p.sessionEnd())
}

func (p *program) sessionList() *cobra.Command {
	var person string
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List your sessions; for administrators, those of all people",
		Long:    "List your sessions. Administrators see those of all people. The sessions of admin are not stored, so they cannot be listed.",
		Example: "  talos-manager session list\n  talos-manager session list --user anna", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			l, err := c.Sessions(ctx, person)
			if err != nil {
				return err
			}
			p.NoteIfEmpty(len(l.Items), "sessions", "those of admin are never listed")
			return p.show(l, func(t *term.Table) {
				t.Header("ID", "PERSON", "BROWSER", "FROM", "AGE", "USED")
				for _, s := range l.Items {
					t.Row(s.ID, s.Person, s.Browser, s.Address, t.Age(s.StartedAt), t.Age(s.SeenAt))
				}
			})
		}),
	}
	cmd.Flags().StringVar(&person, "user", "", "only the sessions of this person")
	p.completeFlag(cmd, "user", personNames)
	return cmd
}

func (p *program) sessionEnd() *cobra.Command {
	var person string
	cmd := &cobra.Command{
		Use: "revoke [ID]", Short: "End a session, or all of a person",
		Example: "  talos-manager session revoke 3f2a9c01b7de\n  talos-manager session revoke --user anna", Args: expectArgs("[ID]"),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if (person == "") == (len(args) == 0) {
				return &term.UsageError{Text: "session revoke: which sessions?", Hint: "give either an ID, or --user NAME"}
			}
			if person != "" {
				if err := c.EndSessions(ctx, person); err != nil {
					return err
				}
				p.Notef("all sessions of %s ended", person)
				return nil
			}
			if err := c.EndSession(ctx, args[0]); err != nil {
				return err
			}
			p.Notef("session %s ended", args[0])
			return nil
		}),
	}
	cmd.Flags().StringVar(&person, "user", "", "end all sessions of this person, or of admin")
	p.completeFlag(cmd, "user", personNames)
	return cmd
}
