package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// root builds the tree of all commands.
func (p *program) root() *cobra.Command {
	p.asker = &progress.Asker{Terminal: &p.Terminal}
	root := p.newGroupCommand("talos-manager", "From rented servers to healthy Talos clusters",
		`Talos Manager turns rented Hetzner servers into healthy Talos Linux clusters.

"up" leads from nothing to a first cluster, and starts a manager on this computer. "serve" runs one with your own settings,
"demo" one on a simulated Hetzner. Commands that work on files need no manager. All others find it by --url and --token, by
TALOS_MANAGER_URL and TALOS_MANAGER_TOKEN, or by the context that "up", "login" or "context add" saved.

Tables leave out columns that do not fit the terminal. A pipe and -o wide get all columns; -o json and -o yaml print every field.
Where a text is read, @FILE names a file and - is stdin.

Exit codes:
   0  success                  6  refused, because it would do harm
   1  other error              7  not logged in, or not allowed
   2  wrong usage              8  no answer, or --timeout expired
   3  invalid                  9  the provider's rate limit is used up
   4  not found               10  an operation failed
   5  conflict                11  an operation waits for a person`)
	root.Version = p.build.Version
	root.SetVersionTemplate("{{.Name}} {{.Version}}\n")
	root.Example = `  # the first cluster: it asks for what it needs
  talos-manager up
  kubectl get nodes

  # see it work, without an account
  talos-manager demo

  # log in to your team's manager
  talos-manager login --url https://manager.example.com
  talos-manager cluster list`
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return &term.UsageError{Text: fmt.Sprintf("%s: %v", cmd.CommandPath(), err), Hint: cmd.CommandPath() + " --help"}
	})
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		p.cmd = cmd
		if err := translateUsualValues(cmd); err != nil {
			return err
		}
		if err := p.parseOutputFormat(); err != nil {
			return err
		}
		return p.readInputFlags(cmd)
	}
	flags := root.PersistentFlags()
	flags.StringVar(&p.url, "url", "", "address of the manager (TALOS_MANAGER_URL)")
	flags.StringVar(&p.token, "token", "", "API token (TALOS_MANAGER_TOKEN)")
	flags.StringVar(&p.context, "context", "", "context to use instead of the current one")
	p.addOutputFlag(root)
	markInputFlags(flags, "token")
	completeFlagValues(root, "context", p.contextNames()...)
	for _, g := range []struct {
		id, title string
		commands  []*cobra.Command
	}{
		{"start", "Get started:", []*cobra.Command{p.upCommand(), p.downCommand(), p.demoCommand(), p.loginCommand()}},
		{"look", "Look around:", []*cobra.Command{p.statusCommand(), p.logsCommand(), getCommand(), describeCommand()}},
		{"servers", "Servers:", []*cobra.Command{p.accountCommand(), p.serverCommand(), p.vswitchCommand(), p.sshKeyCommand()}},
		{"clusters", "Clusters:", []*cobra.Command{p.clusterCommand(), p.nodeCommand(), p.talosctlCommand(), p.etcdCommand(), p.gateCommand(), p.configCommand(), p.layerCommand(), p.patchCommand(), p.variableCommand(), p.planCommand(), p.machineConfigCommand(), p.secretsCommand(), p.recipeCommand(), p.schematicCommand(), p.extensionCommand(), p.ruleCommand()}},
		{"files", "The fleet in files:", []*cobra.Command{p.exportCommand(), p.applyCommand(), p.importCommand()}},
		{"work", "Operations and events:", []*cobra.Command{p.operationCommand(), p.rolloutCommand(), p.eventCommand(), p.auditCommand(), p.logCommand(), p.mirrorCommand(), p.notifierCommand()}},
		{"manager", "The manager itself:", []*cobra.Command{p.serveCommand(), p.moveCommand(), p.backupCommand(), p.databaseCommand(), p.sealKeyCommand(), p.addressCommand(), p.contextCommand(), p.whoamiCommand(), p.logoutCommand(), p.personCommand(), p.sessionCommand(), p.tokenCommand(), p.groupCommand(), p.identityCommand(), p.versionCommand()}},
	} {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		for _, c := range g.commands {
			c.GroupID = g.id
			root.AddCommand(c)
		}
	}
	root.SetHelpCommandGroupID("manager")
	root.SetCompletionCommandGroupID("manager")
	for _, c := range allCommands(root) {
		p.completeVersionFlags(c)
		switch {
		case isList(c):
			p.addListFlags(c)
		case c.Name() == "show":
			p.acceptSeveralNames(c)
		}
	}
	addUsualWords(root)
	p.setHelp(root)
	return root
}

// newGroupCommand returns a command that only groups subcommands.
func (p *program) newGroupCommand(name, short, long string, subcommands ...*cobra.Command) *cobra.Command {
	if long == "" {
		long = short + "."
	}
	cmd := &cobra.Command{Use: name, Short: short, Long: long, Args: cobra.ArbitraryArgs, RunE: func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		u := &term.UsageError{Text: fmt.Sprintf("%s: there is no command %q", cmd.CommandPath(), args[0]), Hint: cmd.CommandPath() + " --help lists them"}
		if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
			if closest := fleet.SimilarWords(args[0], near); len(closest) > 0 { // cobra's are in the order of the alphabet
				near = slices.Concat(closest[:1], slices.DeleteFunc(near, func(name string) bool { return name == closest[0] }))
			}
			u.Hint = "did you mean " + strings.Join(near, " or ") + "?"
		}
		return u
	}}
	cmd.SuggestionsMinimumDistance = 2
	cmd.AddCommand(subcommands...)
	return cmd
}
