package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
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
	return p.newGroupCommand("group", "Roles for the groups of single sign-on", `A person who logs in by single sign-on has the roles of all their groups, and those that an administrator gave them.`,
		p.groupSet(), groupList.build(p), groupRemove.build(p))
}

func (p *program) groupSet() *cobra.Command {
	var change client.GroupChange
	cmd := &cobra.Command{
		Use: "set NAME --role ROLE", Short: "Give a role to the members of a group",
		Long: `Give a role to the members of a group. It replaces the group's role in those clusters, or its role everywhere; other roles
stay. The role none takes one away. It counts at once. Write the name exactly as the provider sends it. You cannot give more
than you have.`,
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
			return &term.UsageError{Text: "sso group set: which role?", Hint: "write --role reader, --role operator or --role administrator"}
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
	Short:   "List the groups that have roles, or that people came with",
	Example: "  talos-manager sso group list",
	List:    (*client.Client).Groups,
	Noun:    "groups",
	Hint:    "talos-manager sso group set NAME --role reader",
	Write: func(t *term.Table, all []client.Group) {
		t.Header("NAME", "ROLES", "PEOPLE")
		for _, g := range all {
			t.Row(g.Name, access.DescribeBindings(g.Roles), fleet.JoinTruncated(g.People, maxNamesInCell))
		}
	},
}

var groupRemove = removeCommand{
	Use:     "remove NAME",
	Short:   "Take all roles from a group",
	Example: "  talos-manager sso group remove developers",
	Names:   groupNames,
	Remove:  (*client.Client).RemoveGroup,
	Done:    "group %s gives no role now",
}

func groupNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.Groups(ctx)
	return lists.Map(l.Items, func(g client.Group) string { return g.Name }), err
}

func (p *program) identityCommand() *cobra.Command {
	return p.newGroupCommand("identity", "Accounts that have logged in by single sign-on", `The first login of an account adds a person. If you remove that person, the account stays blocked.`,
		p.identityList(), p.identityUnblock())
}

func (p *program) identityList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the accounts, with the groups and claims that came", Args: expectArgs(),
		Example: "  talos-manager sso identity list\n  talos-manager sso identity list -o yaml",
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			l, err := c.Identities(ctx)
			if err != nil {
				return err
			}
			if len(l.Items) == 0 {
				p.Notef("nobody has logged in by single sign-on")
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
		Use: "unblock PERSON", Short: "Let a removed person log in again", Example: "  talos-manager sso identity unblock anna", Args: expectArgs("PERSON"),
		Long:              `Let a removed person log in again. They come back with the roles of their groups, and without those given by hand.`,
		ValidArgsFunction: p.completeArgs(blockedNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if err := c.UnblockIdentity(ctx, args[0]); err != nil {
				return err
			}
			p.Notef("%s may log in again", args[0])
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
