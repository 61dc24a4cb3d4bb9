package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// maxNamesInCell limits the people or groups in a cell of a table.
const maxNamesInCell = 3

func (p *program) ssoCommand() *cobra.Command {
	cmd := p.newGroupCommand("sso", "Set up single sign-on (SSO) and map groups to roles",
		`Single sign-on (SSO) lets users log in with an OpenID Connect (OIDC) provider.

To set up SSO, register a client at your provider, and start the manager with --oidc-issuer, --oidc-client-id and
--oidc-client-secret. Then give roles to the provider's groups. See docs/guides/sso.md.`,
		p.groupCommand(), p.identityCommand())
	cmd.Example = "  talos-manager sso group set platform --role administrator"
	return cmd
}

func (p *program) groupCommand() *cobra.Command {
	return p.newGroupCommand("group", "Map SSO groups to roles", `An SSO user has the roles of all their groups, plus any that an administrator granted directly.`,
		p.groupSet(), groupList.build(p), groupRemove.build(p))
}

func (p *program) groupSet() *cobra.Command {
	var change client.GroupChange
	cmd := &cobra.Command{
		Use: "set NAME --role ROLE", Short: "Grant a role to a group's members",
		Long: `Grant a role to a group's members, effective immediately. It replaces the group's global role, or its role
in the specified clusters; other roles are kept. "none" revokes a role. NAME must match exactly what the provider sends.
You cannot grant permissions that you do not have.`,
		Example: `  talos-manager sso group set developers --role reader
  talos-manager sso group set developers --role operator --cluster staging
  talos-manager sso group set /platform --role administrator --allow-secrets`,
		Args: expectArgs("NAME"), ValidArgsFunction: p.completeArgs(groupNames, false),
	}
	roles := p.addRoleFlags(cmd, "")
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) (err error) {
		change.Name = args[0]
		if change.Roles, err = roles.bindings(); err != nil {
			return err
		}
		if change.Roles == nil {
			return &term.UsageError{Text: "sso group set: --role is missing", Hint: "use --role reader, --role operator or --role administrator"}
		}
		g, err := c.SetGroup(ctx, change)
		if err != nil {
			return err
		}
		return groupList.showOne(p, g)
	})
	return cmd
}

var groupList = listCommand[client.Group]{
	Use:     "list",
	Short:   "List groups that have roles or were seen at login",
	Example: "  talos-manager sso group list",
	List:    (*client.Client).Groups,
	Noun:    "groups",
	Hint:    "talos-manager sso group set NAME --role reader",
	Write: func(t *term.Table, all []client.Group) {
		t.Header("NAME", "ROLES", "PEOPLE")
		for _, g := range all {
			t.Row(g.Name, rolesCell(t, g.Roles), fleet.JoinTruncated(g.People, maxNamesInCell))
		}
	},
}

var groupRemove = removeCommand{
	Use:     "remove NAME",
	Short:   "Revoke all of a group's roles",
	Example: "  talos-manager sso group remove developers",
	Names:   groupNames,
	Remove:  (*client.Client).RemoveGroup,
	Done:    "all roles of group %s revoked",
}

func groupNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.Groups(ctx)
	return lists.Map(l.Items, func(g client.Group) string { return g.Name }), err
}

func (p *program) identityCommand() *cobra.Command {
	return p.newGroupCommand("identity", "List and unblock SSO identities", `An identity's first login creates a user. If you remove that user, the identity stays blocked.`,
		p.identityList(), p.identityUnblock())
}

func (p *program) identityList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List SSO identities with their groups and claims", Args: expectArgs(),
		Example: "  talos-manager sso identity list\n  talos-manager sso identity list -o yaml",
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			l, err := c.Identities(ctx)
			if err != nil {
				return err
			}
			if len(l.Items) == 0 {
				p.Notef("no users have logged in with SSO")
			}
			return p.show(l, func(t *term.Table) {
				t.Header("PERSON", "GROUPS", "PROBLEM")
				for _, i := range l.Items {
					t.Row(i.Person, fleet.JoinTruncated(i.Groups, maxNamesInCell), identityProblem(i))
				}
			})
		}),
	}
}

func identityProblem(i client.Identity) string {
	switch {
	case i.Blocked:
		return "blocked"
	case i.Problem != "" && len(i.Groups) == 0 && !i.ConfirmedAt.IsZero():
		return i.Problem + "; claims: " + strings.Join(i.Claims, ", ")
	}
	return i.Problem
}

func (p *program) identityUnblock() *cobra.Command {
	return &cobra.Command{
		Use: "unblock USER", Short: "Allow a removed user to log in again", Example: "  talos-manager sso identity unblock anna", Args: expectArgs("USER"),
		Long:              `Allow a removed user to log in again. They regain their group roles, but not roles that were granted directly.`,
		ValidArgsFunction: p.completeArgs(blockedNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if err := c.UnblockIdentity(ctx, args[0]); err != nil {
				return err
			}
			p.Notef("%s can log in again", args[0])
			return nil
		}),
	}
}

func blockedNames(ctx context.Context, c *client.Client) (names []string, err error) {
	l, err := c.Identities(ctx)
	for _, i := range l.Items {
		if i.Blocked {
			names = append(names, i.Person)
		}
	}
	return names, err
}
