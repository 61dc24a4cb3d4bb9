package cli

import (
	"context"
	"errors"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/creds"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) accountCommand() *cobra.Command {
	return p.newGroupCommand("account", "Manage Hetzner accounts: Cloud projects and Robot logins", "",
		p.accountAdd(), accountList.build(p), accountShow.build(p), p.accountCheck(), p.accountBudgets(),
		p.accountLeftovers(), p.accountRotate(), accountRemove.build(p))
}

func (p *program) accountAdd() *cobra.Command {
	var in credentialsInput
	cmd := &cobra.Command{
		Use: "add --name NAME", Short: "Verify Hetzner credentials and add them as an account",
		Long: `Verify Hetzner credentials, add them as an account, and sync its servers. You are prompted for missing
values.

A Cloud project needs an API token with read and write access (or HCLOUD_TOKEN). Robot needs a webservice user and its
password (or HETZNER_WEBSERVICE_USER and HETZNER_WEBSERVICE_PASSWORD).

Here, --token is the Cloud project's token. The manager's token comes from TALOS_MANAGER_TOKEN or the context.`,
		Example: `  talos-manager account add --name cloud
  talos-manager account add --name cloud --token-stdin < token
  talos-manager account add --name cloud
  talos-manager account add --name robot --provider hetzner_robot --user '#ws+abc' --password-stdin < password`,
		Args: expectArgs(),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, _ []string) (err error) {
		n := requestFromFlags[client.NewAccount](cmd)
		if n.Name == "" {
			return &term.UsageError{Text: "account add: --name is missing", Hint: cmd.UseLine()}
		}
		if err := in.read(ctx, p, &n, true); err != nil {
			return err
		}
		a, err := c.AddAccount(ctx, n)
		if err != nil {
			return err
		}
		p.Notef("account %s added, with %s; list them: talos-manager server list --account %s", a.Name, fleet.FormatCount(a.Servers, "server"), a.Name)
		return accountList.showOne(p, a)
	})
	cmd.Flags().String("provider", "", "hetzner_cloud or hetzner_robot; default: inferred from the credentials")
	in.addFlags(cmd)
	addStructFlags(cmd, client.NewAccount{})
	completeFlagValues(cmd, "provider", client.HetznerCloud, client.HetznerRobot)
	return cmd
}

// credentialsInput records which credentials to read from stdin.
type credentialsInput struct{ token, password bool }

func (in *credentialsInput) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.String("token", "", "Cloud project API token; visible to other local users")
	f.BoolVar(&in.token, "token-stdin", false, "read the Cloud project API token from stdin")
	f.String("password", "", "webservice password; visible to other local users")
	f.BoolVar(&in.password, "password-stdin", false, "read the webservice password from stdin")
	markInputFlags(f, "token", "password")
}

// read fills in credentials from stdin and the environment, and prompts for the rest at a terminal. It prompts for the Robot
// user only if askUser is set.
func (in *credentialsInput) read(ctx context.Context, p *program, account *client.NewAccount, askUser bool) (err error) {
	if in.token {
		account.Token, err = p.readSecret(ctx, "token-stdin", "Cloud project API token")
	}
	if in.password && err == nil {
		account.Password, err = p.readSecret(ctx, "password-stdin", "Robot webservice password")
	}

	if err != nil {
		return err
	}
	creds.FillFromEnv(account, os.Getenv)
	if !p.IsInteractive() {
		return nil
	}

	if account.Provider == client.HetznerCloud && account.Token == "" {
		account.Token, err = p.PromptSecret(ctx, "Cloud project API token: ")
	}
	if account.Provider == client.HetznerRobot && account.User == "" && askUser {
		account.User, err = p.Prompt(ctx, "Robot webservice user (#ws+…): ")
	}

	if account.Provider == client.HetznerRobot && account.Password == "" && err == nil {
		account.Password, err = p.PromptSecret(ctx, "Robot webservice password: ")
	}
	return err
}

var accountList = listCommand[client.Account]{
	Use:     "list [ACCOUNT...]",
	Short:   "List accounts",
	Example: "  talos-manager account list",
	Names:   accountNames,
	List:    (*client.Client).Accounts,
	Get:     (*client.Client).Account,
	Noun:    "accounts",
	Hint:    "talos-manager account add --name NAME",
	Write: func(t *term.Table, all []client.Account) {
		t.Header("NAME", "PROVIDER", "SERVERS", "SYNCED", "PROBLEM")
		for _, a := range all {
			t.Row(a.Name, a.Provider, strconv.Itoa(a.Servers), t.Age(a.SyncedAt), a.Problem)
		}
	},
}

var accountShow = showCommand[client.Account]{
	Use:     "show ACCOUNT",
	Short:   "Show an account",
	Example: "  talos-manager account show cloud",
	Names:   accountNames,
	Get:     (*client.Client).Account,
	Write: func(t *term.Table, a client.Account) {
		t.Field("name", a.Name)
		t.Field("id", a.ID)
		t.Field("provider", a.Provider)
		t.Field("user", a.User)
		writeStructFields(t, a)
		t.Field("servers", strconv.Itoa(a.Servers))
		t.Field("added", t.Ago(a.CreatedAt))
		t.Field("checked", t.Ago(a.CheckedAt))
		t.Field("synced", t.Ago(a.SyncedAt))
		t.Field("problem", a.Problem)
	},
}

func (p *program) accountCheck() *cobra.Command {
	return &cobra.Command{
		Use: "check [ACCOUNT...]", Short: "Verify account credentials", Long: "Verify the credentials of the specified accounts, or of all accounts.",
		Example: "  talos-manager account check\n  talos-manager account check cloud", Args: expectArgs("[ACCOUNT]..."),
		ValidArgsFunction: p.completeArgs(accountNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, refs []string) error {
			if len(refs) == 0 {
				var err error
				if refs, err = accountNames(ctx, c); err != nil {
					return err
				}
			}
			var l client.List[client.Account]
			var problems []error
			for _, ref := range refs {
				a, err := c.CheckAccount(ctx, ref)
				if err != nil {
					problems = append(problems, clierr.AddHint(err))
					continue
				}
				l.Items = append(l.Items, a)
			}
			if len(l.Items) > 0 || len(problems) == 0 {
				problems = append(problems, accountList.show(p, l.Items, l))
			}
			return errors.Join(problems...)
		}),
	}
}

var accountRemove = removeCommand{
	Use:     "remove ACCOUNT",
	Short:   "Remove an account; nothing changes at Hetzner",
	Long:    "Remove an account and its server records. Nothing changes at Hetzner. Detach its servers from their clusters first.",
	Example: "  talos-manager account remove cloud",
	Names:   accountNames,
	Remove:  (*client.Client).RemoveAccount,
	Done:    "account %s removed",
}
