package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

const addonHelp = `An add-on is a Helm chart that the manager applies to a cluster. Built in are hccm (Hetzner's cloud
controller, for load balancers), hcloud-csi (volumes), metrics-server, and cilium (for new clusters).

A change shows a diff, and asks for confirmation. hccm and hcloud-csi store the Hetzner API token in the cluster,
which a global administrator must confirm separately.`

const addonChartFlags = "repo chart version namespace values share-token token-stdin wait timeout"

// addonActions are the commands that change an add-on. Their flags are in addition to --dry-run and --yes.
var addonActions = map[string]action{
	client.AddonInstall: {
		"CLUSTER NAME", addonChartFlags, "Install an add-on",
		"prod metrics-server --wait\nprod hccm --share-token --yes",
	},
	client.AddonUpgrade: {
		"CLUSTER NAME", addonChartFlags, "Change an add-on's version, values or token, or reapply it",
		"prod hccm --version 1.35.0\nprod metrics-server -f values.yaml --dry-run",
	},
	client.AddonRemove: {
		"CLUSTER NAME", "wait timeout", "Remove an add-on and its Kubernetes objects", "prod metrics-server --wait",
	},
	client.AddonDetach: {
		"CLUSTER NAME", "", "Hand an add-on over to Helm, Flux or Argo CD; print its values",
		"prod hccm > hccm-values.yaml",
	},
}

func (p *program) addonCommand() *cobra.Command {
	noun := p.newGroupCommand("addon", "Install add-ons: cloud controller, CSI, metrics-server", addonHelp, p.addonList())
	noun.Aliases = []string{"add-on"}
	for name, a := range addonActions {
		a.flags += " dry-run yes"
		run := &addonChange{program: p, change: client.AddonChange{Action: name}, wait: waitFlags{single: true}}
		cmd := a.describe("addon "+name, run.allFlags())
		cmd.ValidArgsFunction, cmd.RunE = p.completeAfter(clusterNames, addonNames(name)), p.withClient(run.run)
		if name == client.AddonRemove {
			cmd.Aliases = []string{"uninstall"}
		}
		noun.AddCommand(cmd)
	}
	return noun
}

// addonNames lists the add-ons that an action applies to.
func addonNames(action string) partLister {
	return func(ctx context.Context, c *client.Client, cluster string) (names []string, err error) {
		l, err := c.Addons(ctx, cluster)
		for _, a := range l.Items {
			if a.IsManaged() != (action == client.AddonInstall) {
				names = append(names, a.Name)
			}
		}
		return names, err
	}
}

func (p *program) addonList() *cobra.Command {
	return &cobra.Command{
		Use: "list CLUSTER", Aliases: []string{"ls"}, Short: "List installed and available add-ons",
		Long:    "List installed and available add-ons. -o yaml includes your values, if you may read secrets.",
		Example: "  talos-manager addon list prod",
		Args:    expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			l, err := c.Addons(ctx, args[0])
			if err != nil {
				return err
			}
			return p.show(l, func(t *term.Table) {
				t.Header("NAME", "STATE", "VERSION", "DETAILS")
				for _, a := range l.Items {
					details := slices.Concat(a.Problems, a.Warnings)
					if a.Recommended != "" {
						details = append(details, a.Recommended+" is available")
					}
					t.Row(a.Name, a.State, a.Version, cmp.Or(strings.Join(details, "; "), a.Description, a.Repository))
				}
			})
		}),
	}
}
