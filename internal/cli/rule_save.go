package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const ruleDryRunHelp = "show which nodes would change, and save nothing"

func (p *program) ruleOnOff(name string, off bool) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: name + " RULE", Short: fleet.Capitalize(name) + " a rule",
		Long: fleet.Capitalize(name) + ` a rule. A disabled rule stays saved but has no effect. Its labels and taints are removed from nodes; those
from other sources are kept.`,
		Example: "  talos-manager rule " + name + " databases --dry-run", Args: expectArgs("RULE"), ValidArgsFunction: p.completeArgs(ruleNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			return p.updateRule(ctx, c, args[0], client.RuleUpdate{Off: &off}, dryRun)
		}),
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, ruleDryRunHelp)
	return cmd
}

func (p *program) updateRule(ctx context.Context, c *client.Client, ref string, u client.RuleUpdate, dryRun bool) error {
	preview, err := c.PreviewRuleUpdate(ctx, ref, u)
	return p.saveRule(preview, err, dryRun, func() (client.Rule, error) { return c.UpdateRule(ctx, ref, u) })
}

// saveRule shows a preview, or saves the rule and says what that does. A failed preview does not stop the save, because managers of
// earlier releases have none, and the save reports a mistake itself.
func (p *program) saveRule(preview client.RulePreview, previewErr error, dryRun bool, save func() (client.Rule, error)) error {
	switch {
	case dryRun && previewErr != nil:
		return previewErr
	case dryRun && p.Output != "table":
		return p.show(preview, nil)
	case dryRun:
		p.printRuleEffects(p.Out, preview)
		p.Notef("nothing was saved")
		return nil
	}

	r, err := save()
	if err != nil {
		return err
	}
	if err := p.showRules(client.List[client.Rule]{Items: []client.Rule{r}}, r); err != nil {
		return err
	}
	if previewErr == nil {
		p.printRuleEffects(p.Err, preview)
	}
	return nil
}

func (p *program) printRuleEffects(w io.Writer, preview client.RulePreview) {
	count := 0
	for _, e := range preview.Effects {
		count += len(e.Servers)
	}
	title := "rule " + preview.Rule.Name
	if preview.Rule.Off {
		title += ", disabled,"
	}
	if count == 0 {
		writeIndented(w, "", title+" matches no server in a cluster")
		return
	}

	writeIndented(w, "", title+" on "+fleet.FormatCount(count, "server")+":")
	for _, e := range preview.Effects {
		writeIndented(w, "  ", e.Text)
	}
	if preview.Warning != "" {
		writeIndented(p.Err, "", "warning: "+preview.Warning)
	}
}

// writeRuleMatches writes the part of a plan that lists the servers of each new or changed rule.
func writeRuleMatches(w io.Writer, all []client.RuleMatch) {
	if len(all) == 0 {
		return
	}
	fmt.Fprintln(w, "Matching servers:")
	for _, m := range all {
		name, servers := m.Name, fleet.JoinTruncated(m.Servers, maxPlanItems)
		if m.Off {
			name += " (disabled)"
		}
		switch {
		case len(m.Servers) == 0:
			servers = "none"
		case m.ByLabel:
			servers += ", where their labels match"
		}
		writeIndented(w, "  ", name+": "+servers)
	}
	fmt.Fprintln(w)
}
