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
		Use: "update CLUSTER", Short: "Change the settings of a cluster",
		Long: `Change the settings of a cluster. What you do not give stays as it is; an empty config or schematic removes it. The manager
refuses a change that would break a server. No machine changes. Nodes that run keep their versions until you upgrade them
with cluster upgrade. New nodes get the Talos version that you give here.`,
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
			return &term.UsageError{Text: "cluster update: no change is given", Hint: "--config NAME, …; more with --help"}
		}
		if dryRun {
			return p.runPlan(ctx, c, client.PlanRequest{Cluster: &client.PlannedCluster{Cluster: args[0], ClusterChange: change}}, false)
		}
		v, err := c.UpdateCluster(ctx, args[0], change)
		if err != nil {
			return err
		}
		p.Notef("cluster %s saved; this changes no machine", v.Name)
		if change.KubernetesVersion != nil && v.KubernetesProgress != "" {
			p.Notef("Kubernetes is %s; to finish that: talos-manager cluster upgrade-k8s %s --kubernetes-version %s", formatKubernetesVersion(v), v.Name, *change.KubernetesVersion)
		}
		if change.LoadBalancer != nil && v.BalancerEndpoint != "" && v.BalancerEndpoint != v.Endpoint {
			p.Notef("its endpoint stays; to use the load balancer: %s", fleet.Command("cluster endpoint", v.Name, v.BalancerEndpoint))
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
		Use: "lint CLUSTER --talos-version VERSION", Short: "Check the patches of a cluster for another Talos version",
		Long: `Before an upgrade, check the patches of a cluster: show which ones another Talos version refuses or ignores, their
layers, and which ones can be updated. The exit code is 3 if that version refuses something.`,
		Example: "  talos-manager cluster lint prod --talos-version v1.14.1", Args: expectArgs("CLUSTER"),
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if version == "" {
				return &term.UsageError{Text: "cluster lint: no version is given", Hint: "--talos-version v1.14.1"}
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
		reasons = append(reasons, fmt.Sprintf("would refuse %d things in patches", rejected))
	}
	if servers > 0 {
		reasons = append(reasons, fmt.Sprintf("leaves %d servers without a machine config", servers))
	}

	if len(reasons) == 0 {
		return nil
	}
	hint := fmt.Sprintf("rewrite them as drafts, and publish these with the upgrade: talos-manager patch migrate LAYER PATCH --talos-version %s --draft", l.To)
	if l.Form != "" {
		hint = fmt.Sprintf("the upgrade can bring them up to date, and shows it before: talos-manager cluster upgrade %s --talos-version %s --migrate --plan", l.Cluster.Name, l.To)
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
		p.Notef("nothing found for Talos %s", l.To)
	}
}

// describeModerniseOutcome describes whether modernise can rewrite the patch.
func describeModerniseOutcome(p client.PatchLint) string {
	switch p.Modernise {
	case "equal", "equal-on-older":
		return "modernise rewrites it, proven to mean the same"
	case "differs":
		return "modernise rewrites it, and says what would differ"
	case "":
		if p.Problem == "" {
			return "nothing has to be rewritten"
		}
	}
	return "it has to be rewritten by hand: " + term.StripControlChars(p.Problem)
}
