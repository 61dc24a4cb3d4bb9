package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// root builds the tree of all commands.
func (p *program) root() *cobra.Command {
	p.asker = &progress.Asker{Terminal: &p.Terminal}
	root := p.newGroupCommand("talos-manager", "Run Talos Linux clusters on Hetzner",
		`Talos Manager runs Talos Linux clusters on Hetzner Cloud and bare metal servers.`,
		p.upCommand(), p.downCommand(), p.demoCommand(), p.loginCommand(), p.statusCommand(), p.logsCommand(),
		getCommand(), describeCommand(), p.accountCommand(), p.serverCommand(), p.vswitchCommand(), p.sshKeyCommand(),
		p.clusterCommand(), p.nodeCommand(), p.talosctlCommand(), p.etcdCommand(), p.gateCommand(), p.configCommand(),
		p.layerCommand(), p.patchCommand(), p.variableCommand(), p.planCommand(), p.machineConfigCommand(),
		p.secretsCommand(), p.recipeCommand(), p.schematicCommand(), p.extensionCommand(), p.ruleCommand(),
		p.exportCommand(), p.applyCommand(), p.importCommand(), p.operationCommand(), p.rolloutCommand(),
		p.eventCommand(), p.auditCommand(), p.logCommand(), p.mirrorCommand(), p.notifierCommand(), p.serveCommand(),
		p.moveCommand(), p.backupCommand(), p.databaseCommand(), p.sealKeyCommand(), p.addressCommand(),
		p.contextCommand(), p.whoamiCommand(), p.logoutCommand(), p.personCommand(), p.sessionCommand(),
		p.tokenCommand(), p.ssoCommand(), p.poolCommand(), p.addonCommand(), p.versionCommand(),
		hidden(p.groupCommand()), hidden(p.identityCommand()))
	root.Version = p.build.Version
	root.SetVersionTemplate("{{.Name}} {{.Version}}\n")
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
			return unknownCommandError(cmd, args)
		}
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
	flags.StringVar(&p.url, "url", "", "manager URL (TALOS_MANAGER_URL)")
	flags.StringVar(&p.token, "token", "", "API token (TALOS_MANAGER_TOKEN)")
	flags.StringVar(&p.context, "context", "", "context to use instead of the current one")
	p.addOutputFlag(root)
	markInputFlags(flags, "token")
	completeFlagValues(root, "context", p.contextNames()...)
	p.applyRenames(root)
	for _, c := range allCommands(root) {
		p.completeVersionFlags(c)
		switch {
		case isList(c):
			p.addListFlags(c)
		case c.Name() == "show":
			p.acceptSeveralNames(c)
		}
		normalizeFlags(c)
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
		return unknownCommandError(cmd, args)
	}}
	cmd.SuggestionsMinimumDistance = 2
	cmd.AddCommand(subcommands...)
	return cmd
}

func hidden(cmd *cobra.Command) *cobra.Command {
	cmd.Hidden = true
	return cmd
}
