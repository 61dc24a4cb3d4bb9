package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

func (p *program) clusterCommand() *cobra.Command {
	return p.newGroupCommand("cluster", "Talos and Kubernetes clusters", "", append(p.verbCommands("cluster"),
		p.clusterCreate(), p.clusterAdopt(), clusterList.build(p), p.clusterShow(), p.clusterHealth(),
		p.clusterUpdate(), p.clusterReplaceSecrets(), p.clusterLint(), p.clusterBootstrap(), p.clusterEndpoint(),
		p.clusterTalosconfig(), p.clusterKubeconfig(), p.clusterCredential(), p.clusterAccess(), p.clusterBackup(),
		p.clusterPolicy(), p.clusterFirewall(), p.clusterWorkers(), p.clusterApproval(), p.clusterDelete())...)
}

func (p *program) clusterCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create NAME --endpoint URL", Short: "Create a cluster; this changes no server",
		Long: `Create a cluster with its name, the address of its Kubernetes API, its versions and its secrets. No machine changes: next,
assign servers to it and install them.
To take over a cluster that runs already, give the machine config of one of its control planes: its endpoint, versions, networks
and settings are taken over, too. Then find its nodes with cluster adopt.`,
		Example: `  talos-manager cluster create prod --endpoint https://203.0.113.10:6443
  talos-manager cluster create prod --endpoint https://api.example.com:6443 --firewall
  talos-manager cluster create prod --load-balancer prod-api --cloud-network prod
  talos-manager cluster create test --endpoint https://203.0.113.10:6443 --talos-version v1.14.1 --secrets @secrets.yaml
  talos-manager cluster create home --secrets @controlplane.yaml`,
		Args: expectArgs("NAME"),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) (err error) {
		n := client.NewCluster{Name: args[0]}
		readStructFlags(cmd.Flags(), &n)
		if n.Secrets, err = p.readFlagText("secrets", n.Secrets); err != nil {
			return err
		}
		v, err := c.CreateCluster(ctx, n)
		if err != nil {
			return err
		}
		if v.EndpointNote != "" {
			p.Notef("note: %s", v.EndpointNote)
		}
		p.printClusterCreated(v, n.Secrets != "")
		return clusterList.showOne(p, v)
	})
	f := cmd.Flags()
	f.String("secrets", "", "secrets to take over, YAML or @FILE: of talosctl gen secrets, Terraform or Pulumi, or the machine config of a control plane")
	addStructFlags(cmd, client.NewCluster{})
	p.completeFlag(cmd, "vswitch", vswitchIDs)
	p.completeFlag(cmd, "config", configNames)
	p.completeFlag(cmd, "schematic", schematicNames)

	return cmd
}

// printClusterCreated reports a new cluster and suggests the next step.
func (p *program) printClusterCreated(v client.Cluster, imported bool) {
	if !imported {
		p.Notef("cluster %s created; give it servers: talos-manager server assign SERVER… --cluster %s", v.Name, v.Name)
		if !v.Firewall {
			p.Notef("to close the ports that it does not need: %s", fleet.Command("cluster firewall", v.Name, "on"))
		}
		return
	}
	p.printList("taken over from the machine config", v.TakenOver)
	p.printList("not taken over", v.NotTakenOver)
	p.Notef("cluster %s created; take over its nodes, if they run already: talos-manager cluster adopt %s", v.Name, v.Name)
	p.Notef("or give it new servers: talos-manager server assign SERVER… --cluster %s", v.Name)
}

var clusterList = listCommand[client.Cluster]{
	Use:     "list [CLUSTER...]",
	Short:   "List the clusters",
	Example: "  talos-manager cluster list",
	Names:   clusterNames,
	List:    (*client.Client).Clusters,
	Get:     (*client.Client).Cluster,
	Noun:    "clusters",
	Hint:    "talos-manager cluster create NAME --endpoint https://HOST:6443",
	Write: func(t *term.Table, all []client.Cluster) {
		t.Header("NAME", "STATE", "CONTROL PLANES", "WORKERS", "TALOS", "KUBERNETES", "ENDPOINT", "BOOTSTRAPPED", "AGE")
		for _, c := range all {
			s := c.Servers
			t.Row(c.Name, conditionWord(c.Condition), fmt.Sprintf("%d/%d ready", s.ReadyControlPlanes, s.ControlPlanes), fmt.Sprintf("%d/%d ready", s.ReadyWorkers, s.Workers),
				fleet.FormatVersions(c.TalosVersion, c.WantedTalosVersion), formatKubernetesVersion(c), c.Endpoint, cmp.Or(t.Age(c.BootstrappedAt), "no"), t.Age(c.CreatedAt))
		}
	},
}

func (p *program) clusterShow() *cobra.Command {
	return &cobra.Command{
		Use: "show CLUSTER", Short: "Show a cluster and its servers", Example: "  talos-manager cluster show prod", Args: expectArgs("CLUSTER"),
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			v, err := c.Cluster(ctx, args[0])
			if err != nil {
				return err
			}
			var servers client.List[client.Server]
			if p.Output == "table" {
				if servers, err = c.Servers(ctx, client.ServerFilter{Cluster: v.ID, Missing: true}); err != nil {
					return err
				}
			}
			firewall := client.Firewall{Summary: client.FirewallOff}
			if p.Output == "table" && v.Firewall {
				if firewall, err = c.Firewall(ctx, v.ID); err != nil {
					return err
				}
			}
			return p.show(v, func(t *term.Table) {
				t.Field("name", v.Name)
				t.Field("id", v.ID)
				t.Field("state", formatCondition(t, v.Condition))
				writeVitals(t, v.Vitals)
				t.Field("endpoint", v.Endpoint)
				t.Field("Talos", fleet.FormatVersions(v.TalosVersion, v.WantedTalosVersion))
				t.Field("Kubernetes", formatKubernetesVersion(v))
				t.Field("config form", v.ConfigForm)
				t.Field("config", term.RefName(v.Config))
				t.Field("schematic", cmp.Or(term.RefName(v.Schematic), "plain"))
				t.Field("vSwitch", term.RefName(v.VSwitch))
				writeStructFields(t, v)
				t.Field("balancer targets", v.BalancerState)
				t.Field("firewall", firewall.Summary)
				t.Field("created", t.Ago(v.CreatedAt))
				t.Field("bootstrapped", cmp.Or(strings.TrimSpace(t.Ago(v.BootstrappedAt)+formatOnServer(v.BootstrapServer)), "not yet"))
				fmt.Fprintln(t)
				writeServerTable(t, servers.Items)
			})
		}),
	}
}

func formatOnServer(r *client.Ref) string {
	if r == nil {
		return ""
	}
	return " on " + term.RefName(r)
}

func (p *program) clusterBootstrap() *cobra.Command {
	w := waitFlags{single: true}
	cmd := &cobra.Command{
		Use: "bootstrap CLUSTER", Short: "Start etcd of a new cluster",
		Long:    "Start etcd of a new cluster. You rarely need this command: the install of the first control plane does it.",
		Example: "  talos-manager cluster bootstrap prod --wait", Args: expectArgs("CLUSTER"),
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			return p.startOperations(ctx, c, args, w, c.BootstrapCluster)
		}),
	}
	w.addFlags(cmd)
	return cmd
}

func (p *program) clusterEndpoint() *cobra.Command {
	w := waitFlags{single: true}
	var dryRun, confirmed bool
	cmd := &cobra.Command{
		Use: "endpoint CLUSTER URL", Short: "Change the address of the Kubernetes API of a cluster",
		Long: `Change the endpoint of a cluster: to correct a typo, after the loss of its server, or to add a load balancer. All running
nodes get the new one. No node reboots, but the API servers restart one after the other. If a node does not answer, run the
command again later. It is refused while a node has a machine config that waits for its reboot, or tries one.
Before Talos 1.14, pods lose their tokens until they restart. This needs --invalidate-tokens.
At a terminal, you confirm it by its name, or with --yes.`,
		Example: "  talos-manager cluster endpoint prod https://api.example.com:6443 --wait", Args: expectArgs("CLUSTER", "URL"),
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			e := requestFromFlags[client.ClusterEndpoint](p.cmd)
			e.Endpoint = args[1]
			if dryRun {
				return p.showOperationPreviews(ctx, c, verb.Endpoint, args[:1], e)
			}
			if !confirmed && p.IsInteractive() { // scripts predate the question
				if _, err := p.confirmPreviews(ctx, c, verb.Endpoint, args[:1], e); err != nil {
					return err
				}
			}
			return p.startOperations(ctx, c, args[:1], w, func(ctx context.Context, ref string) (client.Operation, error) {
				return c.SetClusterEndpoint(ctx, ref, e)
			})
		}),
	}
	addStructFlags(cmd, client.ClusterEndpoint{})
	cmd.Flags().BoolVarP(&confirmed, "yes", "y", false, "do not ask")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what it would do")
	w.addFlags(cmd)
	return cmd
}

func (p *program) clusterReplaceSecrets() *cobra.Command {
	var secrets string
	var confirmed bool
	cmd := &cobra.Command{
		Use: "replace-secrets CLUSTER --secrets @FILE", Short: "Use the secrets of an existing cluster for a new one",
		Long: `Use the secrets of an existing cluster for one that does not run yet, so that its installs join the existing one. Give a
bundle of talosctl gen secrets, or the machine config of a control plane. The old secrets are lost. This is not possible
after the first install began.
At a terminal, you confirm it by its name, or with --yes.`,
		Example: "  talos-manager cluster replace-secrets prod --secrets @secrets.yaml\n  talos-manager cluster replace-secrets prod --secrets @controlplane.yaml --yes", Args: expectArgs("CLUSTER"),
		ValidArgsFunction: p.completeArgs(clusterNames, false),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		text, err := p.readFlagText("secrets", secrets)
		if err != nil {
			return err
		}
		if strings.TrimSpace(text) == "" {
			return &term.UsageError{Text: "cluster replace-secrets: --secrets is missing", Hint: cmd.UseLine()}
		}
		v, err := c.Cluster(ctx, args[0])
		if err != nil {
			return err
		}
		if err := p.ConfirmLossIfInteractive(ctx, confirmed, "the secrets that cluster "+v.Name+" has now", v.Name); err != nil {
			return err
		}
		if v, err = c.ReplaceSecrets(ctx, v.ID, text); err != nil {
			return err
		}
		p.Notef("cluster %s has new secrets: its installs use them from now on", v.Name)
		return clusterList.showOne(p, v)
	})
	cmd.Flags().StringVar(&secrets, "secrets", "", "the secrets, YAML or @FILE; @- is stdin")
	cmd.Flags().BoolVarP(&confirmed, "yes", "y", false, "do not ask")

	return cmd
}

func (p *program) clusterDelete() *cobra.Command {
	var confirmed bool
	cmd := &cobra.Command{
		Use: "delete CLUSTER", Aliases: []string{"rm", "remove"}, Short: "Forget a cluster and its secrets",
		Long:    "Forget a cluster and its secrets: the manager can then issue no talosconfig or kubeconfig for it. It must have no servers:\n\"down\" removes a cluster with its servers. At a terminal, you confirm it by its name, or with --yes.",
		Example: "  talos-manager cluster delete test --yes", Args: expectArgs("CLUSTER"),
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			v, err := c.Cluster(ctx, args[0])
			if err != nil {
				return err
			}
			if err := p.ConfirmLossIfInteractive(ctx, confirmed, "the secrets of cluster "+v.Name, v.Name); err != nil {
				return err
			}
			if err := c.DeleteCluster(ctx, v.ID); err != nil {
				return err
			}
			p.Notef("cluster %s deleted", v.Name)
			return nil
		}),
	}
	cmd.Flags().BoolVarP(&confirmed, "yes", "y", false, "do not ask")

	return cmd
}
