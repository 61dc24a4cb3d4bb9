package up

import (
	"cmp"
	"context"
	"os"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/creds"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

// givenAccount returns the account that flags and variables describe, without secrets from stdin. Provider is "" if they
// describe none. Flags win over variables, and the Cloud over Robot.
func (u *upRun) givenAccount() client.NewAccount {
	cloud := client.NewAccount{Name: "cloud", Provider: client.HetznerCloud}
	robot := client.NewAccount{Name: "robot", Provider: client.HetznerRobot, User: u.flags.User}
	creds.FillFromEnv(&cloud, os.Getenv)
	creds.FillFromEnv(&robot, os.Getenv)
	switch {
	case u.flags.User != "" || u.flags.PasswordStdin:
		return robot
	case u.flags.TokenStdin || cloud.Token != "":
		return cloud
	case robot.User != "" || robot.Password != "":
		return robot
	}
	return client.NewAccount{}
}

// checkCredentialsGiven returns what a script must add to name an account.
func (u *upRun) checkCredentialsGiven() error {
	n := u.givenAccount()
	switch {
	case n.Provider == "":
		return missingAnswer("the Hetzner account", "set HCLOUD_TOKEN, or add --token-stdin. For Robot, add --user USER --password-stdin")
	case n.Provider == client.HetznerRobot && n.User == "":
		return missingAnswer("the Robot user", "add --user USER")
	case n.Provider == client.HetznerRobot && n.Password == "" && !u.flags.PasswordStdin:
		return missingAnswer("the Robot password", "set HETZNER_WEBSERVICE_PASSWORD, or add --password-stdin")
	}
	return nil
}

// findGivenAccount limits up to the account that has the given credentials. It refuses unknown ones if the manager has accounts:
// they may belong to another project, or to a known one whose servers a second account would list twice.
func (u *upRun) findGivenAccount(ctx context.Context) error {
	if u.givenAccount().Provider == "" || u.account.ID != "" {
		return nil
	}
	accounts, err := u.client.Accounts(ctx)
	if err != nil || len(accounts.Items) == 0 {
		return err
	}
	n, err := u.askForAccount(ctx)
	if err != nil {
		return err
	}
	found, err := u.client.FindAccounts(ctx, field.Convert[client.Credentials](n))
	if err != nil {
		return u.explainMissingRoute(err)
	}

	if len(found.Items) == 0 {
		names := lists.Map(accounts.Items, func(a client.Account) string { return a.Name })
		return fleet.Errorf(fleet.Conflict, "these credentials match none of the manager's accounts: %s", term.SummarizeNames(names)).
			WithHint("omit the credentials to use these accounts.\n" +
				"If they are for another project: talos-manager account add --name NAME\n" +
				"If they replace an account's credentials: talos-manager account rotate ACCOUNT")
	}
	u.account = found.Items[0]
	return nil
}

// ensureAccount adds an account if the manager has none. Otherwise it reads the accounts' servers, which may be minutes old.
func (u *upRun) ensureAccount(ctx context.Context) error {
	accounts, err := u.client.Accounts(ctx)
	if err != nil {
		return err
	}
	if len(accounts.Items) > 0 {
		synced, err := u.client.SyncServers(ctx)
		for _, s := range synced.Items {
			if s.Error != nil {
				u.Notef("warning: %s\nhint: %s", term.StripControlChars(s.Error.Message), term.StripControlChars(s.Error.Hint))
			}
		}
		return err
	}

	if u.flags.DryRun && u.temporary.dir == "" {
		return fleet.Errorf(fleet.Refused, "up: the manager has no account, and --dry-run does not store one").
			WithHint("add it first: %s", fleet.Command("account add", "", "--name", "cloud"))
	}
	a, err := u.addAccount(ctx)
	if err != nil {
		return err
	}
	if a.Problem != "" {
		u.Notef("warning: account %s: %s", a.Name, term.StripControlChars(a.Problem))
	}
	return nil
}

// addAccount prompts again if a typed token is rejected. It does not repeat a Robot login, because three failed ones
// block this address for ten minutes.
func (u *upRun) addAccount(ctx context.Context) (client.Account, error) {
	for {
		n, err := u.askForAccount(ctx)
		if err != nil {
			return client.Account{}, err
		}
		a, err := u.client.AddAccount(ctx, n)
		isTypedToken := u.givenAccount().Provider == "" && n.Provider == client.HetznerCloud
		isRejected := clierr.HasKind(err, client.Unauthorized) || clierr.HasKind(err, client.Invalid)
		if !isTypedToken || !isRejected {
			return a, err
		}
		u.NoteWrapped(err.Error() + ". Try again, or press Ctrl-C to exit.")
	}
}

func (u *upRun) askForAccount(ctx context.Context) (n client.NewAccount, err error) {
	if err := u.checkCredentialsGiven(); err != nil && !u.IsInteractive() {
		return n, err
	}

	n = u.givenAccount()
	switch {
	case n.Token != "" && !u.flags.TokenStdin:
		u.Notef("Using the Cloud project token from %s.", cmp.Or(nameIfSet("HCLOUD_TOKEN"), "HETZNER_CLOUD_API_TOKEN"))
	case n.Password != "" && !u.flags.PasswordStdin:
		u.Notef("Using the Robot password from HETZNER_WEBSERVICE_PASSWORD.")
	case n.Provider == "":
		u.Notef("Create a token in your Cloud project: Security, API tokens, Read & Write.\nFor dedicated (bare metal) servers, press Enter instead.")
		n = client.NewAccount{Name: "cloud", Provider: client.HetznerCloud}
		if n.Token, err = u.PromptOptionalSecret(ctx, "API token (not shown): "); err != nil {
			return n, err
		}
		if n.Token == "" {
			u.Notef("Create a user in Robot: Settings, Web service and app settings.")
			n = client.NewAccount{Name: "robot", Provider: client.HetznerRobot}
		}
	}
	err = u.ReadCredentials(ctx, u.flags, &n)
	return n, err
}

func nameIfSet(variable string) string {
	if os.Getenv(variable) == "" {
		return ""
	}
	return variable
}
