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
	return p.newGroupCommand("user", "Manage users and roles (RBAC), such as read-only access",
		`Manage users and their roles (RBAC). A role is global or limited to clusters: reader, operator or administrator.
To give read-only access, run "user add NAME --role reader".`,
		p.personAdd(), personList.build(p), personShow.build(p), p.personUpdate(), p.personReset(), p.personRemove(),
		p.personDisableAdmin(), p.personEnableAdmin())
}

func personNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.People(ctx)
	return lists.Map(l.Items, func(v client.Person) string { return v.Name }), err
}

func (p *program) personAdd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "add NAME", Aliases: []string{"create"}, Short: "Add a user, and print an invitation link",
		Long:    "Add a user, and print a single-use link for setting a password. It expires in three days. NAME can be an email address.",
		Example: "  talos-manager user add anna --role reader\n  talos-manager user add ben@example.com --role operator --cluster staging", Args: expectArgs("NAME"),
	}
	flags := p.addRoleFlags(cmd, "no role")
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
	p.Notef("send them this single-use link, valid until %s:", i.ExpiresAt.Local().Format(term.LayoutWithZone))
	return p.show(i, func(t *term.Table) { fmt.Fprintln(t, i.Link) })
}

var personList = listCommand[client.Person]{
	Use:     "list",
	Short:   "List users",
	Example: "  talos-manager user list",
	List:    (*client.Client).People,
	Write: func(t *term.Table, all []client.Person) {
		t.Row("NAME", "LOGIN", "LAST LOGIN", "ROLES")
		for _, person := range all {
			t.Row(person.Name, string(person.Login), t.Age(person.LoginAt), rolesCell(t, person.AllRoles()))
		}
	},
}

var personShow = showCommand[client.Person]{
	Use:     "show USER",
	Short:   "Show a user's roles, login and tokens",
	Example: "  talos-manager user show anna",
	Names:   personNames,
	Get:     (*client.Client).Person,
	Write:   writePerson,
}

func writePerson(t *term.Table, person client.Person) {
	t.Field("name", person.Name)
	t.Field("roles", access.DescribeBindings(person.Roles))
	if len(person.GroupRoles) > 0 {
		t.Field("group roles", access.DescribeBindings(person.GroupRoles))
	}
	t.Field("login", string(person.Login))
	if person.Login == client.LoginInvited {
		t.Field("invitation expires", formatTimeLeft(t, person.InvitedUntil))
	}
	t.Field("last login", t.Ago(person.LoginAt))
	t.Field("tokens", strings.Join(person.Tokens, ", "))
}

func (p *program) personUpdate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "update USER", Short: "Grant or revoke a user's role",
		Long: `Set a user's role globally or, with --cluster, in specific clusters. Roles are additive, and other roles are
kept. "none" revokes a role. Changes take effect immediately, including for sessions and tokens.`,
		Example: "  talos-manager user update anna --role operator --cluster staging\n  talos-manager user update anna --role none --cluster staging",
		Args:    expectArgs("USER"), ValidArgsFunction: p.completeArgs(personNames, false),
	}
	flags := p.addRoleFlags(cmd, "")
	cmd.Flags().Lookup("role").Usage = "reader (read-only), operator, administrator or none"
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		roles, err := flags.bindings()
		if err != nil {
			return err
		}
		if roles == nil {
			return &term.UsageError{Text: "user update: --role is missing", Hint: "use --role reader, --role operator, --role administrator or --role none"}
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
		Use: "reset USER", Short: "Reset a user's password, and print a new invitation link",
		Long:    "Delete a user's password, log them out, and print a link for setting a new one. Their API tokens remain valid.",
		Example: "  talos-manager user reset anna\n  talos-manager user reset anna --2fa",
		Args:    expectArgs("USER"), ValidArgsFunction: p.completeArgs(personNames, false),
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
	cmd.Flags().BoolVar(&reset.SecondFactor, "2fa", false, "also reset two-factor authentication (2FA) and recovery codes")
	return cmd
}

func (p *program) personRemove() *cobra.Command {
	var confirmed bool
	cmd := &cobra.Command{
		Use: "remove USER", Aliases: []string{"rm", "delete"}, Short: "Remove a user, and revoke their sessions and tokens",
		Example: "  talos-manager user remove anna", Args: expectArgs("USER"), ValidArgsFunction: p.completeArgs(personNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			person, err := c.Person(ctx, args[0])
			if err != nil {
				return err
			}
			loss := "user " + person.Name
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
				t.Field("revoked tokens", cmp.Or(strings.Join(removed.Tokens, ", "), "none"))
			}); err != nil {
				return err
			}
			p.noteRemainingAccess(ctx, c, removed.Name)
			return nil
		}),
	}
	cmd.Flags().BoolVarP(&confirmed, "yes", "y", false, "skip the confirmation prompt")
	return cmd
}

func (p *program) personDisableAdmin() *cobra.Command {
	return &cobra.Command{
		Use: "disable-admin", Short: "Disable the built-in admin user and its password",
		Long: `Disable the built-in admin's password, sessions and login links. Its tokens keep working. Another global
administrator with permission to read secrets must have logged in first. To undo this, run "user enable-admin" on the
manager's host.`,
		Example: "  talos-manager user disable-admin", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			if err := c.DisableAdmin(ctx); err != nil {
				return err
			}
			p.Notef("admin is disabled; its tokens keep working")
			return nil
		}),
	}
}

func (p *program) personEnableAdmin() *cobra.Command {
	var config string
	cmd := &cobra.Command{
		Use: "enable-admin", Short: "Re-enable the built-in admin, from the manager's host",
		Long: `Re-enable the built-in admin, to recover from a lockout. This writes directly to the database and needs no
login: run it on the manager's host, with the same settings. The manager can keep running.`,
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
			p.Notef("admin is enabled")
		} else {
			p.Notef("admin is already enabled")
		}
		p.Notef("its password is BASIC_AUTH_PASSWORD, or in the file \"password\" in the data directory")
		return nil
	}
	return cmd
}

// rolesCell describes roles in a list. For scripts, a global role keeps its released word.
func rolesCell(t *term.Table, roles []client.RoleBinding) string {
	text := access.DescribeBindings(roles)
	return t.Label(strings.ReplaceAll(text, " globally", " everywhere"), text)
}
