package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) clusterAdopt() *cobra.Command {
	var a client.Adopt
	cmd := &cobra.Command{
		Use: "adopt CLUSTER", Short: "Adopt (import) an existing cluster",
		Long: `Adopt an existing cluster that was created with talosctl or another tool. Nodes are not changed.

With --talosconfig, the manager discovers the nodes and reads their machine configs. It matches them to servers in your
accounts, and adds the rest by address. Custom settings become patches. Before saving, it verifies that it would render
exactly the config that each node runs. Remaining differences are listed, and need confirmation or --yes.

Without --talosconfig, the cluster must already exist in the manager. All servers that are not installed are probed, and
servers that present the cluster's certificates become its nodes.`,
		Example: `  talos-manager cluster adopt home --talosconfig ~/.talos/config --dry-run
  talos-manager cluster adopt home --talosconfig ~/.talos/config
  talos-manager cluster adopt home --secrets @controlplane.yaml
  talos-manager cluster adopt home`, Args: expectArgs("CLUSTER"),
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) (err error) {
			if a.Talosconfig != "" {
				if a.Talosconfig, err = p.readFlagFile("talosconfig", a.Talosconfig); err != nil {
					return err
				}
			}
			if a.Secrets, err = p.readFlagText("secrets", a.Secrets); err != nil {
				return err
			}
			adoption, err := p.adoptAndAsk(ctx, c, args[0], a)
			if err != nil {
				return err
			}
			if len(adoption.Nodes) == 0 {
				return errors.Join(p.showAdoption(adoption), &client.Error{
					Kind: client.NotFound, Message: "nothing to adopt: no other server is running as a node of cluster " + args[0],
					Hint: "check that the manager can reach port 50000, and that talos-manager server list shows the servers; add missing ones with talos-manager server add",
				})
			}
			return p.showAdoption(adoption)
		}),
	}
	addLeaveSettingsFlag(cmd, &a)
	f := cmd.Flags()
	f.StringVar(&a.Talosconfig, "talosconfig", "", "the cluster's talosconfig file, with the os:admin role; Terraform and Pulumi outputs also work")
	f.StringVar(&a.Context, "talos-context", "", "talosconfig context; default: the current one")
	f.StringVar(&a.Secrets, "secrets", "", "alternative to --talosconfig: a control plane machine config or a secrets bundle, as YAML or @FILE")
	f.StringSliceVar(&a.Nodes, "nodes", nil, "addresses or server names of all nodes; default: discovered from the cluster")
	p.markServerFlag(cmd, "nodes", anyServer)
	f.BoolVar(&a.DryRun, "dry-run", false, "only show what would be adopted")
	f.BoolVarP(&a.Yes, "yes", "y", false, "adopt the cluster even if differences remain")
	return cmd
}

// adoptAndAsk takes a cluster over. At a terminal, the user may accept the differences that otherwise need --yes.
func (p *program) adoptAndAsk(ctx context.Context, c *client.Client, cluster string, a client.Adopt) (client.Adoption, error) {
	adoption, err := c.AdoptNodes(ctx, cluster, a)
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Way != "yes" || !p.IsInteractive() {
		return adoption, err
	}
	p.Notef("%s", term.StripControlChars(err.Error()))
	if err := p.ConfirmYes(ctx, "Nodes are not changed automatically. Adopt the cluster?"); err != nil {
		return adoption, err
	}
	a.Yes = true
	return c.AdoptNodes(ctx, cluster, a)
}

func addLeaveSettingsFlag(cmd *cobra.Command, a *client.Adopt) {
	cmd.Flags().BoolVar(&a.LeaveSettings, "leave-settings", false, "only report config drift; do not create patches")
}

func (p *program) serverAdopt() *cobra.Command {
	var a client.Adopt
	var cluster string
	cmd := &cobra.Command{
		Use: "adopt SERVER...", Short: "Adopt servers that are already running as nodes",
		Long: `Adopt servers that are already running as nodes. They must present the cluster's certificates. Custom
settings in their machine configs become patches. Nodes are not changed.`,
		Example: "  talos-manager server adopt cp-1 worker-1\n  talos-manager server adopt cp-1 --cluster home", Args: expectArgs("SERVER..."),
		ValidArgsFunction: p.completeArgs(serverNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, servers []string) error {
			a.Servers = servers
			if cluster == "" {
				s, err := c.Server(ctx, servers[0])
				if err != nil {
					return err
				}
				if s.Assignment == nil {
					return &term.UsageError{Text: "server adopt: server " + s.Name + " is not assigned to a cluster", Hint: "specify its cluster with --cluster NAME"}
				}
				cluster = s.Assignment.Cluster.ID
			}
			adoption, err := c.AdoptNodes(ctx, cluster, a)
			if err != nil {
				return err
			}
			return p.showAdoption(adoption)
		}),
	}
	cmd.Flags().StringVar(&cluster, "cluster", "", "cluster that they run in; default: the first server's cluster")
	p.completeFlag(cmd, "cluster", clusterNames)
	addLeaveSettingsFlag(cmd, &a)

	return cmd
}

// showAdoption prints the adopted nodes and the changes to the records. It returns an error for each node that was not adopted.
func (p *program) showAdoption(adoption client.Adoption) error {
	var problems []error
	adopted := adoption.Nodes[:0:0]
	for _, n := range adoption.Nodes {
		if n.Adopted || adoption.DryRun && n.Problem == "" {
			adopted = append(adopted, n)
			continue
		}
		problems = append(problems, clierr.AddHint(&client.Error{Kind: n.Kind, Message: n.Problem, Hint: n.Hint}))
	}
	title := "adopted from the nodes"
	if adoption.DryRun {
		title = "would be adopted; nothing was saved"
	}
	p.printList(title, adoption.TakenOver)
	p.printList("remaining config drift", adoption.NotTakenOver)
	if len(adopted) > 0 || p.Output != "table" {
		problems = append(problems, p.show(adoption, func(t *term.Table) {
			t.Row("SERVER", "NODE", "ROLE", "TALOS", "FOUND")
			for _, n := range adopted {
				found := "in an account"
				if n.Added {
					found = "added by address"
				}
				t.Row(n.Server.Name, n.Hostname, n.Role, n.TalosVersion, found)
			}
		}))
	}
	return errors.Join(problems...)
}

// printList prints a title and indented items to stderr, unless there are no items.
func (p *program) printList(title string, all []string) {
	if len(all) > 0 {
		p.Notef("%s:\n  %s", title, strings.ReplaceAll(strings.Join(all, "\n"), "\n", "\n  "))
	}
}
