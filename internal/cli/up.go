package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/cli/up"
)

func (p *program) upCommand() *cobra.Command {
	var flags up.Flags
	cmd := &cobra.Command{
		Use: "up [CLUSTER]", Short: "Turn new or rented servers into a healthy cluster, with a kubeconfig",
		Long: `Turn new Cloud servers, or Hetzner servers that you have, into a healthy cluster,
and add it to the kubeconfig of kubectl. The command asks for what is missing,
and shows what it will do and cost before any server is ordered or restarts.
Without CLUSTER, it takes the manager's only cluster, or calls a new one "first".

It uses the manager of --url or of the current context. Without one, it starts a
manager in the background that only this computer can reach.

Run it again at any time: it starts that manager if it has stopped, continues
unfinished orders and installs, and shows the health of the cluster. --count is
the size of the cluster, so nothing is ordered twice. After a sold-out type or
a project limit, --type, --location and --count replace the unfilled orders.

Without a terminal, flags give the answers. --yes never deletes data: that needs
--answer with the disk's serial number, or --disk-policy. If an install's question
stays open, the exit code is 11. --yes orders servers only together with --type.`,
		Example: `  talos-manager up
  talos-manager up prod --type cpx32 --location fsn1 --count 5
  HCLOUD_TOKEN=$(cat token) talos-manager up prod --servers cp-1,worker-1 --yes
  talos-manager up prod --user '#ws+abc' --password-stdin --servers all --answer smallest --answer db-1=S675NX1T364492 --yes < password`,
		Args: expectArgs("[CLUSTER]"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: func(cmd *cobra.Command, args []string) error {
			cluster := ""
			if len(args) > 0 {
				cluster = args[0]
			}
			if flags.NamesFirewall = cmd.Flags().Changed("firewall"); !flags.NamesFirewall {
				flags.Firewall = p.IsInteractive() && !flags.Yes // only a person who sees the proposal gets it
			}
			if cmd.Flags().Changed("count") && flags.Cloud.Count < 1 {
				return &term.UsageError{Text: "up: --count must be at least 1", Hint: "it is the number of all servers of the cluster"}
			}
			return p.addTokenSourceHint(clierr.AddHint(up.Run(cmd.Context(), p.upEnv(), cluster, flags)))
		},
	}
	addUpFlags(cmd, &flags)
	p.completeFlag(cmd, "servers", serverNames)
	p.completeFlag(cmd, "control-planes", serverNames)
	p.completeFlag(cmd, "type", serverTypeNames(&flags.Cloud.Account))
	p.completeFlag(cmd, "location", offeredLocations(&flags.Cloud.Account, &flags.Cloud.ServerType))
	p.completeFlag(cmd, "account", accountNames)
	return cmd
}

func addUpFlags(cmd *cobra.Command, o *up.Flags) {
	f := cmd.Flags()
	f.BoolVar(&o.TokenStdin, "token-stdin", false, "read the token of a Cloud project from stdin (or set HCLOUD_TOKEN)")
	f.StringVar(&o.User, "user", "", "Robot webservice user (HETZNER_WEBSERVICE_USER)")
	f.BoolVar(&o.PasswordStdin, "password-stdin", false, "read its password from stdin (or set HETZNER_WEBSERVICE_PASSWORD)")
	f.StringSliceVar(&o.Servers, "servers", nil, "servers to install; for a new cluster also a pattern like 'worker-*', or all")
	f.StringSliceVar(&o.ControlPlanes, "control-planes", nil, "servers that become control planes; default: by their names, else the first one or three")
	f.StringVar(&o.Cloud.ServerType, "type", "", "create the missing servers in the Cloud, of this type, like cpx32")
	f.StringSliceVar(&o.Cloud.Locations, "location", nil, "where to create them, like fsn1; they are spread over several")
	f.IntVar(&o.Cloud.Count, "count", 0, "how many servers the cluster has in the end; of three or more in a new cluster, three are control planes")
	f.StringVar(&o.Cloud.Account, "account", "", "Cloud project that pays for them, if the manager has several")
	f.StringArrayVar(&o.Answers, "answer", nil, "answer to an install's question: smallest (blank disk), hide (old systems on other disks), or SERVER=SERIAL, which chooses that disk and deletes its data")
	f.StringVar(&o.DiskPolicy, "disk-policy", "", "what new installs overwrite without a question: clean-only, wipe-ours or wipe-all")
	f.BoolVar(&o.Firewall, "firewall", false, "give a new cluster a firewall that closes the ports it does not need; the question proposes it, --yes alone does not")
	f.BoolVarP(&o.Yes, "yes", "y", false, "do not ask before the servers restart, or before those of --type are ordered")
	f.DurationVar(&o.Timeout, "timeout", 0, "stop waiting after this time, with exit code 8; the installs continue. The default is no limit")
	completeFlagValues(cmd, "disk-policy", client.CleanOnly, client.WipeOurs, client.WipeAll)
	cmd.MarkFlagsMutuallyExclusive("token-stdin", "password-stdin")
	cmd.MarkFlagsMutuallyExclusive("token-stdin", "user")
}

func (p *program) downCommand() *cobra.Command {
	var flags up.DownFlags
	cmd := &cobra.Command{
		Use: "down CLUSTER", Short: "Remove a cluster, with its Cloud servers and its kubectl context",
		SuggestFor: []string{"destroy", "delete", "teardown", "uninstall"},
		Long: `Undo up: delete the servers that the manager has created for a cluster, their
firewalls, the cluster record with its secrets and patches, and the kubectl
context. The command shows what it deletes and what is still billed afterwards,
asks once, and waits. Backup files, volumes and load balancers are kept.

If the cluster has servers that the manager has not created, it refuses before
any change, unless you add --wipe.

It finds the manager as up does. After an interruption, run it again.`,
		Example: `  talos-manager down prod --dry-run
  talos-manager down prod
  talos-manager down prod --wipe --keep-record --yes`,
		Args: expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: func(cmd *cobra.Command, args []string) error {
			return p.addTokenSourceHint(clierr.AddHint(up.Down(cmd.Context(), p.upEnv(), args[0], flags)))
		},
	}
	f := cmd.Flags()
	f.BoolVarP(&flags.Yes, "yes", "y", false, "do not ask for confirmation")
	f.BoolVar(&flags.Wipe, "wipe", false, "reset and unassign the servers that the manager has not created; they are still billed")
	f.BoolVar(&flags.KeepRecord, "keep-record", false, "keep the cluster record, so that up reuses its secrets and patches")
	f.DurationVar(&flags.Timeout, "timeout", 0, "stop waiting after this time, with exit code 8; the work continues. The default is no limit")
	cmd.Flags().BoolVar(&flags.DryRun, "dry-run", false, "only show what it would delete")
	return cmd
}

func (p *program) upEnv() up.Env {
	return up.Env{
		Terminal: &p.Terminal, Asker: p.asker, Interrupted: p.interrupted,
		URL: p.url, Token: p.token, ContextName: p.context,
		NewClient:          p.newClient,
		CommandLineWith:    p.commandLineWith,
		ChooseServers:      p.chooseServers,
		WarnIfEndpointDown: p.warnIfEndpointDown,
		ReadCredentials: func(ctx context.Context, flags up.Flags, account *client.NewAccount) error {
			in := credentialsInput{token: flags.TokenStdin, password: flags.PasswordStdin}
			return in.read(ctx, p, account, true)
		},
		ShowClusters: func(all client.List[client.Cluster]) error { return clusterList.show(p, all.Items, all) },
		WriteHealth: func(t *term.Table, h client.ClusterHealth) {
			writeHealthTable(t, h)
			writeCauses(t, h.Causes)
		},
	}
}
