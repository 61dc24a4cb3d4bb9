package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/cli/up"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
)

func (p *program) upCommand() *cobra.Command {
	var flags up.Flags
	var patches, files []string
	cmd := &cobra.Command{
		Use: "up [CLUSTER]", Short: "Create a cluster on new or existing servers, with a kubeconfig",
		Long: `Create a cluster on new Cloud servers or your existing Hetzner servers, and add it to your kubeconfig. The
command prompts for missing values, and shows its plan and cost before it orders or restarts any server. CLUSTER
defaults to the manager's only cluster, or to a new one named "first".

--production adds a private network, an API load balancer, the firewall, and add-ons for load balancers, volumes and
metrics. Each part has its own flag, which also switches it off. Two add-ons need the project's API token in the
cluster: allow that at the prompt, or with --share-token. These flags, versions and patches apply only to a new cluster.

With -f, the cluster comes from files, as with apply -f, and later changes to them are applied too. --print-file prints
the file for the other flags. Workers from a file, or confirmed at the prompt, are in a node pool with auto-repair.

It uses the manager from --url or the current context. If there is none, it starts one in the background, reachable only
from the local machine.

It is safe to rerun: it restarts that manager if needed, resumes unfinished orders and installs, and shows the cluster's
health. --count is the total cluster size, so nothing is ordered twice. If a type is sold out or a project limit is
reached, --type, --location and --count replace the unfilled orders.

Without a terminal, use flags. --yes never deletes data: that requires --answer with the disk's serial number, or
--disk-policy. If an install still needs input, the exit code is 11. --yes orders servers only together with --type.`,
		Example: `  talos-manager up
  talos-manager up prod --type cpx32 --location fsn1,nbg1,hel1 --count 5 --production
  talos-manager up prod --type cpx32 --location fsn1,nbg1,hel1 --count 5 --production --print-file > prod.yaml
  talos-manager up -f prod.yaml
  talos-manager up lab --type cx23 --location fsn1 --count 1 --cni cilium --patch @tune.yaml --dry-run
  HCLOUD_TOKEN=$(cat token) talos-manager up prod --servers cp-1,worker-1 --yes
  talos-manager up prod --user '#ws+abc' --password-stdin --servers all --answer smallest --answer db-1=S675NX1T364492 --yes < password`,
		Args: expectArgs("[CLUSTER]"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: func(cmd *cobra.Command, args []string) error {
			cluster := ""
			if len(args) > 0 {
				cluster = args[0]
			}
			if err := p.readSetupFlags(cmd, &flags.Setup, patches); err != nil {
				return err
			}
			if cmd.Flags().Changed("count") && flags.Cloud.Count < 1 {
				return &term.UsageError{Text: "up: --count must be at least 1", Hint: "it is the total number of servers in the cluster"}
			}
			if err := p.readUpFiles(cmd, &flags, files); err != nil {
				return err
			}
			return p.addTokenSourceHint(clierr.AddHint(up.Run(cmd.Context(), p.upEnv(), cluster, flags)))
		},
	}
	addUpFlags(cmd, &flags)
	cmd.Flags().StringArrayVarP(&files, "file", "f", nil, "file or directory that describes the cluster, or - for stdin (repeatable)")
	cmd.Flags().StringSliceVar(&flags.AllowDelete, "allow-delete", nil, "with -f: servers that may be deleted, as in apply")
	cmd.Flags().BoolVar(&flags.PrintFile, "print-file", false, "only print the file for these flags; needs no manager")
	must(cmd.MarkFlagFilename("file", "yaml", "yml", "json"))
	addSetupFlags(cmd, &flags.Setup, &patches)
	p.completeFlag(cmd, "servers", serverNames)
	p.completeFlag(cmd, "control-planes", serverNames)
	p.completeFlag(cmd, "type", serverTypeNames(&flags.Cloud.Account))
	p.completeFlag(cmd, "location", offeredLocations(&flags.Cloud.Account, &flags.Cloud.ServerType))
	p.completeFlag(cmd, "account", accountNames)
	return cmd
}

// readUpFiles refuses the flags that files replace, and reads the files.
func (p *program) readUpFiles(cmd *cobra.Command, flags *up.Flags, paths []string) (err error) {
	if len(paths) == 0 {
		if len(flags.AllowDelete) > 0 {
			return &term.UsageError{Text: "up: --allow-delete needs -f", Hint: "without files, up deletes nothing"}
		}
		return nil
	}
	for _, name := range []string{
		"servers", "control-planes", "type", "location", "count", "account", "production", "create-network", "create-load-balancer",
		"firewall", "addons", "cni", "schedule-on-control-planes", "talos-version", "kubernetes-version", "patch", "print-file",
	} {
		if cmd.Flags().Changed(name) {
			return &term.UsageError{Text: "up: --" + name + " cannot be combined with -f", Hint: "put it in the file. Without -f, --print-file shows how"}
		}
	}
	flags.Files, err = p.readFleetFiles(paths)
	return err
}

func (p *program) applyFilesForUp(ctx context.Context, c *client.Client, flags up.Flags, wait bool) error {
	in := fleetInput{request: client.FleetFiles{Files: flags.Files, ShareToken: flags.Setup.ShareToken}}
	in.request.Remove = flags.AllowDelete
	in.checkCost = func(plan client.FleetPlan) error {
		return fleet.CheckMaxMonthly(resourceplan.Bought(plan.Plans), flags.MaxMonthly)
	}
	if flags.DryRun {
		return p.planFiles(ctx, c, in, false)
	}
	plan, err := p.confirmAndApplyFiles(ctx, c, in, flags.Yes)
	if err != nil {
		return err
	}
	p.printOutdatedClusters(ctx, c, plan.Configs)
	if !wait {
		return nil
	}
	return p.awaitAppliedFiles(ctx, c, plan, flags.Timeout)
}

func addUpFlags(cmd *cobra.Command, o *up.Flags) {
	f := cmd.Flags()
	f.BoolVar(&o.TokenStdin, "token-stdin", false, "read the Cloud project API token from stdin (or set HCLOUD_TOKEN)")
	f.StringVar(&o.User, "user", "", "Robot webservice user (HETZNER_WEBSERVICE_USER)")
	f.BoolVar(&o.PasswordStdin, "password-stdin", false, "read the Robot password from stdin (or set HETZNER_WEBSERVICE_PASSWORD)")
	f.StringSliceVar(&o.Servers, "servers", nil, "servers to install; for a new cluster also a pattern like 'worker-*', or all")
	f.StringSliceVar(&o.ControlPlanes, "control-planes", nil, "servers that become control planes; default: inferred from their names, or the first one or three")
	f.StringVar(&o.Cloud.ServerType, "type", "", "type of the Cloud servers to create, such as cpx32")
	f.StringSliceVar(&o.Cloud.Locations, "location", nil, "locations to spread new servers across, such as fsn1")
	f.IntVar(&o.Cloud.Count, "count", 0, "total number of servers; a new cluster of three or more gets three control planes")
	f.StringVar(&o.Cloud.Account, "account", "", "Cloud project to bill, if the manager has several")
	f.StringArrayVar(&o.Answers, "answer", nil, "answer to an install prompt: smallest (blank disk), hide (old systems on other disks), or SERVER=SERIAL, which selects and erases that disk")
	f.StringVar(&o.DiskPolicy, "disk-policy", "", "what new installs overwrite without confirmation: clean-only, wipe-ours or wipe-all")
	f.BoolVar(&o.DryRun, "dry-run", false, "only validate and show the plan and its cost")
	f.StringVar(&o.MaxMonthly, "max-monthly", "", "order nothing if the added net monthly cost exceeds this")
	f.BoolVarP(&o.Yes, "yes", "y", false, "restart servers, and order those of --type, without confirmation")
	f.DurationVar(&o.Timeout, "timeout", 0, "exit with 8 after this time, while the installs continue; default: no limit")
	completeFlagValues(cmd, "disk-policy", client.CleanOnly, client.WipeOurs, client.WipeAll)
	cmd.MarkFlagsMutuallyExclusive("token-stdin", "password-stdin")
	cmd.MarkFlagsMutuallyExclusive("token-stdin", "user")
}

func (p *program) downCommand() *cobra.Command {
	var flags up.DownFlags
	cmd := &cobra.Command{
		Use: "down CLUSTER", Short: "Delete everything: a cluster, its Cloud servers and context",
		SuggestFor: []string{"destroy", "delete", "teardown", "uninstall"},
		Long: `Delete everything in a cluster, whether or not up created it: all servers that the manager ordered, their firewalls, the
cluster record with its secrets and patches, and the kubectl context. The command shows what it deletes and what is
still billed afterward, asks for confirmation, and waits. Backup files and volumes are kept.

It also deletes the load balancers of Services, and the API load balancer and network that the manager created.

If the cluster has servers that the manager did not create, it refuses before any change, unless you add --wipe.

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
	f.BoolVarP(&flags.Yes, "yes", "y", false, "skip the confirmation prompt")
	f.BoolVar(&flags.Wipe, "wipe", false, "reset and unassign servers that the manager did not create; they are still billed")
	f.BoolVar(&flags.DeleteVolumes, "delete-volumes", false, "also delete the cluster's CSI volumes, with their data")
	f.BoolVar(&flags.KeepRecord, "keep-record", false, "keep the cluster record, so that up reuses its secrets and patches")
	f.DurationVar(&flags.Timeout, "timeout", 0, "exit with 8 after this time, while the work continues; default: no limit")
	cmd.Flags().BoolVar(&flags.DryRun, "dry-run", false, "only show what it would delete")
	return cmd
}

func (p *program) upEnv() up.Env {
	return up.Env{
		Terminal: &p.Terminal, Asker: p.asker, Interrupted: p.interrupted,
		URL: p.url, Token: p.token, ContextName: p.context,
		NewClient:          p.newClient,
		CommandLineWith:    p.commandLineWith,
		ApplyFiles:         p.applyFilesForUp,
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
