package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

func (p *program) clusterUpdate() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "update CLUSTER", Short: "Update a cluster's settings",
		Long: `Update a cluster's settings. Omitted flags keep their values; an empty config or schematic removes it.
Changes that would break a server are refused. Running nodes are not changed, and keep their versions until "cluster
upgrade". New nodes get the Talos version that you set here.`,
		Example: "  talos-manager cluster update prod --config base --reason 'patches in one place'\n  talos-manager cluster update prod --private-network 10.0.0.0/16 --private-mtu 1400 --dry-run",
		Args:    expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
	}
	f := cmd.Flags()
	addStructFlags(cmd, client.ClusterChange{})
	f.BoolVar(&dryRun, "dry-run", false, "only show what would change")
	p.completeFlag(cmd, "config", configNames)
	p.completeFlag(cmd, "schematic", schematicNames)
	p.completeFlag(cmd, "vswitch", vswitchIDs)
	completeFlagValues(cmd, "config-version", machineconfig.FormsUpTo(machineconfig.NewestTalos())...)
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		change := requestFromFlags[client.ClusterChange](cmd)
		if change == (client.ClusterChange{Why: change.Why, NextInstall: change.NextInstall}) {
			return &term.UsageError{Text: "cluster update: no changes specified", Hint: "--config NAME, …; see --help"}
		}
		if dryRun {
			return p.runPlan(ctx, c, client.PlanRequest{Cluster: &client.PlannedCluster{Cluster: args[0], ClusterChange: change}}, false)
		}
		v, err := c.UpdateCluster(ctx, args[0], change)
		if err != nil {
			return err
		}
		p.Notef("cluster %s saved; nodes are not changed", v.Name)
		if change.KubernetesVersion != nil && v.KubernetesProgress != "" {
			p.Notef("Kubernetes is %s; to finish the upgrade: talos-manager cluster upgrade-k8s %s --kubernetes-version %s", formatKubernetesVersion(v), v.Name, *change.KubernetesVersion)
		}
		if change.LoadBalancer != nil && v.BalancerEndpoint != "" && v.BalancerEndpoint != v.Endpoint {
			p.Notef("the endpoint is unchanged; to use the load balancer: %s", fleet.Command("cluster endpoint", v.Name, v.BalancerEndpoint))
		}
		if v.SchematicNote != "" {
			p.Notef("note: %s", v.SchematicNote)
		}
		p.printOutdatedNodesOfLayer(ctx, c, client.LayerRef{Scope: client.ScopeCluster, Owner: v.ID})
		return clusterList.showOne(p, v)
	})

	return cmd
}

// formatKubernetesVersion formats a cluster's Kubernetes version, with the target and progress of an upgrade.
func formatKubernetesVersion(c client.Cluster) string {
	return fleet.FormatKubernetesVersions(c.KubernetesVersion, c.WantedKubernetesVersion, c.KubernetesProgress)
}

func (p *program) clusterLint() *cobra.Command {
	var version string
	cmd := &cobra.Command{
		Use: "lint CLUSTER --talos-version VERSION", Short: "Check a cluster's patches against another Talos version",
		Long: `Before an upgrade, show which patches another Talos version rejects or ignores, their layers, and which can
be migrated. The exit code is 3 if that version rejects anything.`,
		Example: "  talos-manager cluster lint prod --talos-version v1.14.1", Args: expectArgs("CLUSTER"),
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if version == "" {
				return &term.UsageError{Text: "cluster lint: no version specified", Hint: "--talos-version v1.14.1"}
			}
			l, err := c.LintCluster(ctx, args[0], version)
			if err != nil {
				return err
			}
			if p.Output != "table" {
				if err := p.show(l, nil); err != nil {
					return err
				}
			} else {
				p.showUpgradeLint(l)
			}
			return upgradeLintError(l)
		}),
	}
	cmd.Flags().StringVar(&version, "talos-version", "", "Talos version to check")

	return cmd
}

// upgradeLintError returns an error if the target version would reject a patch or break a server.
func upgradeLintError(l client.UpgradeLint) error {
	rejected := 0
	for _, patch := range l.Patches {
		for _, f := range patch.Findings {
			if f.Severity == "error" {
				rejected++
			}
		}
	}

	servers := 0
	for _, b := range l.Broken {
		servers += len(b.Servers)
	}

	var reasons []string
	if rejected > 0 {
		reasons = append(reasons, fmt.Sprintf("would reject %d settings in patches", rejected))
	}
	if servers > 0 {
		reasons = append(reasons, fmt.Sprintf("leaves %d servers without a machine config", servers))
	}

	if len(reasons) == 0 {
		return nil
	}
	hint := fmt.Sprintf("migrate them as drafts, and publish those with the upgrade: talos-manager patch migrate LAYER PATCH --talos-version %s --draft", l.To)
	if l.Form != "" {
		hint = fmt.Sprintf("the upgrade can migrate them; to preview it: talos-manager cluster upgrade %s --talos-version %s --migrate --dry-run", l.Cluster.Name, l.To)
	}
	return &client.Error{
		Kind: client.Invalid, Message: fmt.Sprintf("cluster %s: Talos %s %s", l.Cluster.Name, l.To, strings.Join(reasons, ", and ")), Hint: hint,
	}
}

func (p *program) showUpgradeLint(l client.UpgradeLint) {
	for _, patch := range l.Patches {
		fmt.Fprintf(p.Out, "%s patch %s, for %s: %s\n", patch.Layer, patch.Patch, term.SummarizeNames(patch.Servers), describeModerniseOutcome(patch))
		for _, f := range patch.Findings {
			before := ""
			if f.Before && l.From != l.To {
				before = ", as " + l.From + " does"
			}
			fmt.Fprintf(p.Out, "  %d:%d: %s%s: %s\n", f.Line, f.Column, f.Severity, before, term.StripControlChars(f.Message))
			if f.Instead != "" {
				fmt.Fprintf(p.Out, "      instead: %s\n", term.StripControlChars(f.Instead))
			}
		}
	}
	for _, b := range l.Broken {
		fmt.Fprintf(p.Out, "would break %s: %s\n", term.SummarizeNames(b.Servers), term.StripControlChars(b.Reason))
		if b.Hint != "" {
			fmt.Fprintf(p.Out, "  instead: %s\n", term.StripControlChars(b.Hint))
		}
	}
	p.printConfigWarnings(l.Warnings)
	if len(l.Patches)+len(l.Broken)+len(l.Warnings) == 0 {
		p.Notef("no problems found for Talos %s", l.To)
	}
}

// describeModerniseOutcome describes whether modernise can rewrite the patch.
func describeModerniseOutcome(p client.PatchLint) string {
	switch p.Modernise {
	case "equal", "equal-on-older":
		return "can be migrated, verified as equivalent"
	case "differs":
		return "can be migrated, with differences to review"
	case "":
		if p.Problem == "" {
			return "needs no migration"
		}
	}
	return "must be migrated manually: " + term.StripControlChars(p.Problem)
}
