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
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

const clusterHelp = `Manage Talos Linux clusters. To upgrade Kubernetes, use "upgrade-k8s"; to rotate the CA,
"rotate-ca"; to restore etcd, "recover"; to fix config drift, "apply"; and to import a cluster, "adopt".`

func (p *program) clusterCommand() *cobra.Command {
	return p.newGroupCommand("cluster", "Upgrade, import and restore clusters; rotate CAs; fix drift", clusterHelp, append(p.verbCommands("cluster"),
		p.clusterCreate(), p.clusterAdopt(), clusterList.build(p), p.clusterShow(), p.clusterHealth(), p.clusterCost(),
		p.clusterTop(), p.clusterUpdate(), p.clusterReplaceSecrets(), p.clusterLint(), p.clusterBootstrap(), p.clusterEndpoint(),
		p.clusterTalosconfig(), p.clusterKubeconfig(), p.clusterCredential(), p.clusterAccess(), p.clusterBackup(),
		p.clusterPolicy(), p.clusterFirewall(), p.clusterWorkers(), p.clusterApproval(), p.clusterDelete())...)
}

func (p *program) clusterCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create NAME --endpoint URL", Short: "Create a cluster record; servers are not changed",
		Long: `Create a cluster record with a name, Kubernetes API endpoint, versions and secrets. Servers are not changed
until you assign and install them. To adopt a running cluster, pass a control plane's machine config with --secrets: its
endpoint, versions, networks and settings are imported too. Then discover its nodes with "cluster adopt".`,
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
	f.String("secrets", "", "existing secrets, as YAML or @FILE: from talosctl gen secrets, Terraform or Pulumi, or a control plane machine config")
	addStructFlags(cmd, client.NewCluster{})
	p.completeFlag(cmd, "vswitch", vswitchIDs)
	p.completeFlag(cmd, "config", configNames)
	p.completeFlag(cmd, "schematic", schematicNames)

	return cmd
}

// printClusterCreated reports a new cluster and suggests the next step.
func (p *program) printClusterCreated(v client.Cluster, imported bool) {
	if !imported {
		p.Notef("cluster %s created; assign servers: talos-manager server assign SERVER… --cluster %s", v.Name, v.Name)
		if !v.Firewall {
			p.Notef("to close unneeded ports: %s", fleet.Command("cluster firewall", v.Name, "on"))
		}
		return
	}
	p.printList("imported from the machine config", v.TakenOver)
	p.printList("not imported", v.NotTakenOver)
	p.Notef("cluster %s created; if its nodes are running, adopt them: talos-manager cluster adopt %s", v.Name, v.Name)
	p.Notef("or assign new servers: talos-manager server assign SERVER… --cluster %s", v.Name)
}

var clusterList = listCommand[client.Cluster]{
	Use:     "list [CLUSTER...]",
	Short:   "List clusters",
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
			t.Row(c.Name, conditionWord(t, c.Condition), fmt.Sprintf("%d/%d ready", s.ReadyControlPlanes, s.ControlPlanes), fmt.Sprintf("%d/%d ready", s.ReadyWorkers, s.Workers),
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
				if v.Spec != nil {
					t.Field("control plane spec", clusterspec.Describe(fleet.ControlPlaneSpec(v.Spec.ControlPlanes)))
				}
				t.Field("Talos", fleet.FormatVersions(v.TalosVersion, v.WantedTalosVersion))
				t.Field("Kubernetes", formatKubernetesVersion(v))
				t.Field("config version", v.ConfigForm)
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
		Use: "bootstrap CLUSTER", Short: "Bootstrap etcd in a new cluster",
		Long:    "Bootstrap etcd in a new cluster. This is rarely needed: installing the first control plane does it.",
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
		Use: "endpoint CLUSTER [URL]", Short: "Change a cluster's Kubernetes API endpoint",
		Long: `Change a cluster's endpoint on all running nodes, for example to replace a lost server or add a load
balancer. Nodes do not reboot, but the API servers restart one at a time. If a node is unreachable, run the command
again later. The change is refused while a node has a staged config or one in try mode. Before Talos 1.14, pod tokens
become invalid until the pods restart, which requires --invalidate-tokens. In a terminal, type the cluster's name to
confirm, or pass --yes.`,
		Example: "  talos-manager cluster endpoint prod https://api.example.com:6443 --wait\n" +
			"  talos-manager cluster endpoint prod --create-load-balancer --wait",
		Args:              endpointArgs,
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if len(args) == 1 {
				return p.createLoadBalancer(ctx, c, args, dryRun, w)
			}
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
	p.addLoadBalancerFlags(cmd)
	cmd.Flags().BoolVarP(&confirmed, "yes", "y", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what it would do")
	w.addFlags(cmd)
	return cmd
}

func (p *program) clusterReplaceSecrets() *cobra.Command {
	var secrets string
	var confirmed bool
	cmd := &cobra.Command{
		Use: "replace-secrets CLUSTER --secrets @FILE", Short: "Give a new cluster the secrets of an existing one",
		Long: `Replace a new cluster's secrets with those of an existing cluster, so that its servers join the existing
one. Pass a bundle from talosctl gen secrets, or a control plane machine config. The old secrets are lost. This is only
possible before the first install. In a terminal, type the cluster's name to confirm, or pass --yes.`,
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
		if err := p.ConfirmLossIfInteractive(ctx, confirmed, "the current secrets of cluster "+v.Name, v.Name); err != nil {
			return err
		}
		if v, err = c.ReplaceSecrets(ctx, v.ID, text); err != nil {
			return err
		}
		p.Notef("secrets of cluster %s replaced; future installs use them", v.Name)
		return clusterList.showOne(p, v)
	})
	cmd.Flags().StringVar(&secrets, "secrets", "", "the secrets, YAML or @FILE; @- is stdin")
	cmd.Flags().BoolVarP(&confirmed, "yes", "y", false, "skip the confirmation prompt")

	return cmd
}

func (p *program) clusterDelete() *cobra.Command {
	var confirmed bool
	cmd := &cobra.Command{
		Use: "delete CLUSTER", Aliases: []string{"rm", "remove"}, Short: "Delete an empty cluster's record and secrets",
		Long:    "Delete a cluster's record and secrets. The manager can no longer issue credentials for it. The cluster must be empty:\n\"down\" deletes a cluster with its servers. In a terminal, type its name to confirm, or pass --yes.",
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
	cmd.Flags().BoolVarP(&confirmed, "yes", "y", false, "skip the confirmation prompt")

	return cmd
}
