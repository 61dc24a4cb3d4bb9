package cli

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/contexts"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

func (p *program) personCommand() *cobra.Command {
	return p.newGroupCommand("user", "People who log in, and their roles", "",
		p.personAdd(), personList.build(p), personShow.build(p), p.personUpdate(), p.personReset(), p.personRemove(),
		p.personDisableAdmin(), p.personEnableAdmin())
}

func personNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.People(ctx)
	return lists.Map(l.Items, func(v client.Person) string { return v.Name }), err
}

func (p *program) personAdd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "add NAME", Aliases: []string{"create"}, Short: "Add a person, and print their invitation",
		Long:    "Add a person, and print a link with which they choose their password. It works once, within three days. NAME can be an e-mail address.",
		Example: "  talos-manager user add anna --role reader\n  talos-manager user add ben@example.com --role operator --cluster staging", Args: expectArgs("NAME"),
	}
	flags := p.addRoleFlags(cmd, "no role yet")
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		roles, err := flags.bindings()
		if err != nil {
			return err
		}
		i, err := c.AddPerson(ctx, client.NewPerson{Name: args[0], Roles: roles})
		if err != nil {
			return err
		}
		p.Notef("added %s: %s", i.Person.Name, access.DescribeBindings(i.Person.Roles))
		return p.showInvitation(c, i)
	})
	return cmd
}

func (p *program) showInvitation(c *client.Client, i client.Invitation) error {
	if strings.HasPrefix(i.Link, "/") {
		i.Link = strings.TrimSuffix(c.URL(), "/") + i.Link
	}
	p.Notef("send them this link; it works once, until %s:", i.ExpiresAt.Local().Format(term.LayoutWithZone))
	return p.show(i, func(t *term.Table) { fmt.Fprintln(t, i.Link) })
}

var personList = listCommand[client.Person]{
	Use:     "list",
	Short:   "List the people",
	Example: "  talos-manager user list",
	List:    (*client.Client).People,
	Write: func(t *term.Table, all []client.Person) {
		t.Row("NAME", "LOGIN", "LAST LOGIN", "ROLES")
		for _, person := range all {
			t.Row(person.Name, string(person.Login), t.Age(person.LoginAt), access.DescribeBindings(person.AllRoles()))
		}
	},
}

var personShow = showCommand[client.Person]{
	Use:     "show PERSON",
	Short:   "Show a person's roles, login and tokens",
	Example: "  talos-manager user show anna",
	Names:   personNames,
	Get:     (*client.Client).Person,
	Write:   writePerson,
}

func writePerson(t *term.Table, person client.Person) {
	t.Field("name", person.Name)
	t.Field("roles", access.DescribeBindings(person.Roles))
	if len(person.GroupRoles) > 0 {
		t.Field("by groups", access.DescribeBindings(person.GroupRoles))
	}
	t.Field("login", string(person.Login))
	if person.Login == client.LoginInvited {
		t.Field("link ends", formatTimeLeft(t, person.InvitedUntil))
	}
	t.Field("last login", t.Ago(person.LoginAt))
	t.Field("tokens", strings.Join(person.Tokens, ", "))
}

func (p *program) personUpdate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "update PERSON", Short: "Give a person a role, or take one away",
		Long: `Set a person's role everywhere, or with --cluster their role in some clusters. Their other roles stay, and all add up. The role
"none" takes a role away. The change counts at once, also for their sessions and tokens.`,
		Example: "  talos-manager user update anna --role operator --cluster staging\n  talos-manager user update anna --role none --cluster staging",
		Args:    expectArgs("PERSON"), ValidArgsFunction: p.completeArgs(personNames, false),
	}
	flags := p.addRoleFlags(cmd, "")
	cmd.Flags().Lookup("role").Usage = "reader, operator, administrator or none"
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		roles, err := flags.bindings()
		if err != nil {
			return err
		}
		if roles == nil {
			return &term.UsageError{Text: "user update: which role?", Hint: "write --role reader, --role operator, --role administrator or --role none"}
		}
		person, err := c.UpdatePerson(ctx, args[0], client.PersonUpdate{Roles: roles})
		if err != nil {
			return err
		}
		return p.show(person, func(t *term.Table) { writePerson(t, person) })
	})
	return cmd
}

func (p *program) personReset() *cobra.Command {
	var reset client.PersonReset
	cmd := &cobra.Command{
		Use: "reset PERSON", Short: "Delete a person's password, and print a new invitation",
		Long:    "Delete a person's password, log them out, and print a link with which they choose a new one. Their tokens for programs stay.",
		Example: "  talos-manager user reset anna\n  talos-manager user reset anna --2fa",
		Args:    expectArgs("PERSON"), ValidArgsFunction: p.completeArgs(personNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			i, err := c.ResetPerson(ctx, args[0], reset)
			if err != nil {
				return err
			}
			p.Notef("%s is logged out, and has no password", i.Person.Name)
			if len(i.Person.Tokens) > 0 {
				p.Notef("these tokens still work: %s", strings.Join(i.Person.Tokens, ", "))
			}
			return p.showInvitation(c, i)
		}),
	}
	cmd.Flags().BoolVar(&reset.SecondFactor, "2fa", false, "also delete the second factor and the recovery codes")
	return cmd
}

func (p *program) personRemove() *cobra.Command {
	var confirmed bool
	cmd := &cobra.Command{
		Use: "remove PERSON", Aliases: []string{"rm", "delete"}, Short: "Remove a person, with their sessions and tokens",
		Example: "  talos-manager user remove anna", Args: expectArgs("PERSON"), ValidArgsFunction: p.completeArgs(personNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			person, err := c.Person(ctx, args[0])
			if err != nil {
				return err
			}
			loss := "person " + person.Name
			if len(person.Tokens) > 0 {
				loss += " with the tokens " + strings.Join(person.Tokens, ", ")
			}
			if err := p.ConfirmLoss(ctx, confirmed, loss, func(typed string) error { return term.CheckTypedName(typed, person.Name) }); err != nil {
				return err
			}

			removed, err := c.RemovePerson(ctx, person.ID)
			if err != nil {
				return err
			}
			if err := p.show(removed, func(t *term.Table) {
				t.Field("removed", removed.Name)
				t.Field("ended tokens", cmp.Or(strings.Join(removed.Tokens, ", "), "none"))
			}); err != nil {
				return err
			}
			p.noteRemainingAccess(ctx, c, removed.Name)
			return nil
		}),
	}
	cmd.Flags().BoolVarP(&confirmed, "yes", "y", false, "do not ask")
	return cmd
}

func (p *program) personDisableAdmin() *cobra.Command {
	return &cobra.Command{
		Use: "disable-admin", Short: "Switch off admin and the manager's own password",
		Long: `Switch off the first administrator: its password, sessions and login links. Its tokens keep working. Another administrator with
secrets everywhere must have logged in before. Only "user enable-admin", on the manager's host, undoes this.`,
		Example: "  talos-manager user disable-admin", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			if err := c.DisableAdmin(ctx); err != nil {
				return err
			}
			p.Notef("admin is switched off; its tokens keep working")
			return nil
		}),
	}
}

func (p *program) personEnableAdmin() *cobra.Command {
	var config string
	cmd := &cobra.Command{
		Use: "enable-admin", Short: "Switch admin on again, from the manager's host",
		Long: `Switch the first administrator on again. This is the way back in when nobody can log in. It needs no login, because it writes to the
database: run it where the manager runs, with the same settings. The manager can keep running.`,
		Example: "  talos-manager user enable-admin --data-dir /var/lib/talos-manager\n  kubectl exec deploy/talos-manager -- /talos-manager user enable-admin",
		Args:    expectArgs(),
	}
	addSettingFlags(cmd, &config, "data-dir", "database-url", "db-adapter", "seal-key", "seal-key-file", "seal-key-command")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		settings, err := app.Read(givenSettingFlags(cmd.Flags()), os.Getenv, config)
		if err != nil {
			return err
		}
		if settings.DatabaseURL == "" {
			settings.DataDir = contexts.ExistingDataDir(&p.Terminal, p.context, settings)
		}
		wasOff, err := app.EnableFirstAdministrator(cmd.Context(), settings)
		if err != nil {
			return err
		}
		if wasOff {
			p.Notef("admin is switched on")
		} else {
			p.Notef("admin was not switched off")
		}
		p.Notef("its password is BASIC_AUTH_PASSWORD, or in the data folder's file \"password\"")
		return nil
	}
	return cmd
}
