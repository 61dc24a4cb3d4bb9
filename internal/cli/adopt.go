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
		Use: "adopt CLUSTER", Short: "Take over an existing cluster",
		Long: `Take over an existing cluster, created with talosctl or another tool. No machine changes.

With --talosconfig, the manager gets the list of nodes from the cluster and reads their configs. It finds their servers
in your accounts, and adds the others. Custom settings in the machine configs become patches. Before anything is written, the
manager checks that it would give each node exactly what the node runs. If differences would remain, it lists them and stops:
review them, then confirm at the terminal, or add --yes.

Without --talosconfig, the cluster must exist in the manager. It probes all servers that are not installed. Servers that answer with the
certificates of the cluster become its nodes.`,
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
					Kind: client.NotFound, Message: "nothing to adopt: no other server runs as a node of cluster " + args[0],
					Hint: "are its servers in your accounts, and is port 50000 open to the manager? talos-manager server list shows them; talos-manager server add adds others",
				})
			}
			return p.showAdoption(adoption)
		}),
	}
	addLeaveSettingsFlag(cmd, &a)
	f := cmd.Flags()
	f.StringVar(&a.Talosconfig, "talosconfig", "", "file that talosctl uses for the cluster, with the role os:admin; outputs of Terraform or Pulumi also work")
	f.StringVar(&a.Context, "talos-context", "", "context of the talosconfig; the default is its current context")
	f.StringVar(&a.Secrets, "secrets", "", "instead of a working talosconfig: the machine config of a control plane, or a secrets bundle, YAML or @FILE")
	f.StringSliceVar(&a.Nodes, "nodes", nil, "addresses or servers of all nodes; by default the list comes from the cluster")
	p.markServerFlag(cmd, "nodes", anyServer)
	f.BoolVar(&a.DryRun, "dry-run", false, "only show what would be taken over")
	f.BoolVarP(&a.Yes, "yes", "y", false, "take the cluster over even if differences remain")
	return cmd
}

// adoptAndAsk takes a cluster over. At a terminal, the user may accept the differences that otherwise need --yes.
func (p *program) adoptAndAsk(ctx context.Context, c *client.Client, cluster string, a client.Adopt) (client.Adoption, error) {
	adoption, err := c.AdoptNodes(ctx, cluster, a)
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Way != "yes" || !p.IsInteractive() {
		return adoption, err
	}
	p.Notef("%s", term.StripControlChars(err.Error()))
	if err := p.ConfirmYes(ctx, "No node changes by itself. Take it over?"); err != nil {
		return adoption, err
	}
	a.Yes = true
	return c.AdoptNodes(ctx, cluster, a)
}

func addLeaveSettingsFlag(cmd *cobra.Command, a *client.Adopt) {
	cmd.Flags().BoolVar(&a.LeaveSettings, "leave-settings", false, "only list how the nodes differ from the saved settings; create no patches")
}

func (p *program) serverAdopt() *cobra.Command {
	var a client.Adopt
	var cluster string
	cmd := &cobra.Command{
		Use: "adopt SERVER...", Short: "Take over servers that run as nodes of their cluster already",
		Long: `Take over servers that run as nodes of their cluster already. They must answer with the certificates of the cluster. Custom settings
in their machine configs become patches. No machine changes.`,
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
					return &term.UsageError{Text: "server adopt: server " + s.Name + " belongs to no cluster", Hint: "name the one it runs in: --cluster NAME"}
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
	cmd.Flags().StringVar(&cluster, "cluster", "", "cluster they run in; by default the cluster of the first server")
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
	title := "taken over from the nodes"
	if adoption.DryRun {
		title = "this would be taken over; nothing was written"
	}
	p.printList(title, adoption.TakenOver)
	p.printList("nodes run this differently from the records", adoption.NotTakenOver)
	if len(adopted) > 0 || p.Output != "table" {
		problems = append(problems, p.show(adoption, func(t *term.Table) {
			t.Row("SERVER", "NODE", "ROLE", "TALOS", "FOUND")
			for _, n := range adopted {
				found := "in an account"
				if n.Added {
					found = "added by its address"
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
