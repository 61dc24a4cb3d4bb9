package cli

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) ruleCommand() *cobra.Command {
	return p.newGroupCommand("rule", "Manage rules that label and taint nodes",
		"A rule maintains labels and taints on nodes. It matches part of a server's name, or a selector such as role=worker.\nIf two rules set the same key, the newer one takes precedence.",
		p.ruleCreate(), p.ruleList(), p.ruleUpdate(), p.ruleOnOff("enable", false), p.ruleOnOff("disable", true), ruleDelete.build(p))
}

func (p *program) ruleCreate() *cobra.Command {
	var labels, taints []string
	var dryRun bool
	cmd := &cobra.Command{
		Use: "create --match TEXT", Short: "Create a label and taint rule",
		Example: `  talos-manager rule create --match worker --label node-role.kubernetes.io/worker=
  talos-manager rule create --name databases --match db --cluster prod --taint dedicated=db:NoSchedule --dry-run
  talos-manager rule create --match role=worker,location=fsn1 --label zone=a`, Args: expectArgs(),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, _ []string) (err error) {
		n := requestFromFlags[client.NewRule](p.cmd)
		if n.Labels, n.Taints, err = parseLabelsAndTaints(labels, taints); err != nil {
			return err
		}
		preview, err := c.PreviewRule(ctx, n)
		return p.saveRule(preview, err, dryRun, func() (client.Rule, error) { return c.CreateRule(ctx, n) })
	})
	f := cmd.Flags()
	addStructFlags(cmd, client.NewRule{})
	f.StringArrayVar(&labels, "label", nil, "KEY=VALUE (repeatable)")
	f.StringArrayVar(&taints, "taint", nil, "KEY=VALUE:EFFECT or KEY:EFFECT (repeatable)")
	f.BoolVar(&dryRun, "dry-run", false, ruleDryRunHelp)
	p.completeFlag(cmd, "cluster", clusterNames)

	return cmd
}

func parseLabelsAndTaints(labels, taints []string) (map[string]string, []client.Taint, error) {
	l, err := fleet.ParseLabels(strings.Join(labels, "\n"))
	if err != nil {
		return nil, nil, err
	}
	t, err := fleet.ParseTaints(strings.Join(taints, "\n"))
	return l, lists.Map(t, func(t fleet.Taint) client.Taint { return client.Taint(t) }), err
}

func (p *program) ruleUpdate() *cobra.Command {
	var labels, taints, removeKeys []string
	var dryRun bool
	cmd := &cobra.Command{
		Use: "update RULE", Short: "Update a rule; its position is unchanged",
		Long: `Update a rule: add labels and taints, replace them by key, or remove them. Running nodes get the new ones,
and lose labels and taints that no rule sets any more.`,
		Example: `  talos-manager rule update databases --label tier=db --remove gpu
  talos-manager rule update worker --name general --cluster ""`, Args: expectArgs("RULE"),
		ValidArgsFunction: p.completeArgs(ruleNames, false),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		newLabels, newTaints, err := parseLabelsAndTaints(labels, taints)
		if err != nil {
			return err
		}
		u := requestFromFlags[client.RuleUpdate](cmd)
		if len(newLabels)+len(newTaints)+len(removeKeys) > 0 {
			if err := mergeLabelsAndTaints(ctx, c, args[0], &u, newLabels, newTaints, removeKeys); err != nil {
				return err
			}
		}
		if u == (client.RuleUpdate{}) {
			return &term.UsageError{Text: "rule update: no changes specified", Hint: cmd.UseLine()}
		}
		return p.updateRule(ctx, c, args[0], u, dryRun)
	})
	f := cmd.Flags()
	addStructFlags(cmd, client.RuleUpdate{})
	f.StringArrayVar(&labels, "label", nil, "KEY=VALUE to add or replace (repeatable)")
	f.StringArrayVar(&taints, "taint", nil, "KEY=VALUE:EFFECT or KEY:EFFECT to add or replace (repeatable)")
	f.StringArrayVar(&removeKeys, "remove", nil, "KEY of a label or taint to remove (repeatable)")
	f.BoolVar(&dryRun, "dry-run", false, ruleDryRunHelp)
	p.completeFlag(cmd, "cluster", clusterNames)

	return cmd
}

// mergeLabelsAndTaints applies additions and removals to a rule's current labels and taints, and stores the result in u.
func mergeLabelsAndTaints(ctx context.Context, c *client.Client, ref string, u *client.RuleUpdate, labels map[string]string, taints []client.Taint, removeKeys []string) error {
	all, err := c.Rules(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all.Items, func(r client.Rule) bool { return r.ID == ref })
	if i < 0 {
		i = slices.IndexFunc(all.Items, func(r client.Rule) bool { return r.Name == ref })
	}
	if i < 0 {
		return fleet.Errorf(fleet.NotFound, "no rule %q", ref).WithHint("list the rules: talos-manager rule list")
	}

	r := all.Items[i]
	for _, key := range removeKeys {
		_, labelled := r.Labels[key]
		tainted := slices.ContainsFunc(r.Taints, func(t client.Taint) bool { return t.Key == key })
		if !labelled && !tainted {
			return fleet.Errorf(fleet.Invalid, "the rule has no label or taint %q", key).WithHint("see its labels and taints: talos-manager rule list")
		}
	}

	maps.DeleteFunc(r.Labels, func(key, _ string) bool { return slices.Contains(removeKeys, key) })
	if r.Labels == nil {
		r.Labels = map[string]string{}
	}
	maps.Copy(r.Labels, labels)
	r.Taints = slices.DeleteFunc(r.Taints, func(t client.Taint) bool {
		return slices.Contains(removeKeys, t.Key) || slices.ContainsFunc(taints, func(n client.Taint) bool { return n.Key == t.Key && n.Effect == t.Effect })
	})
	r.Taints = append(r.Taints, taints...)
	u.Labels, u.Taints = &r.Labels, &r.Taints

	return nil
}

// showRules prints l as a table, or v as JSON or YAML.
func (p *program) showRules(l client.List[client.Rule], v any) error {
	p.noteIfNoMatch(len(l.Items), "rules", "talos-manager rule create --match TEXT --label KEY=VALUE")
	return p.show(v, func(t *term.Table) {
		t.Header("ID", "NAME", "MATCH", "CLUSTER", "LABELS", "TAINTS", "STATE", "AGE")
		for _, r := range l.Items {
			taints := lists.Map(r.Taints, func(x client.Taint) string { return fleet.Taint(x).String() })
			t.Row(r.ID, r.Name, r.Match, cmp.Or(term.RefName(r.Cluster), t.Label("every", "all")), fleet.FormatLabels(r.Labels), strings.Join(taints, ","), ruleState(r), t.Age(r.CreatedAt))
		}
	})
}

func ruleState(r client.Rule) string {
	if r.Off {
		return "off"
	}
	return "on"
}

// ruleRef returns the name of a rule, or its ID if the manager is too old to name rules.
func ruleRef(r client.Rule) string { return cmp.Or(r.Name, r.ID) }

func (p *program) ruleList() *cobra.Command {
	var cluster string
	var selector selectorFlag
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List rules in the order they are applied", Example: "  talos-manager rule list --cluster prod", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			l, err := c.Rules(ctx)
			if err != nil {
				return err
			}
			if cluster != "" {
				v, err := c.Cluster(ctx, cluster)
				if err != nil {
					return err
				}
				l.Items = slices.DeleteFunc(l.Items, func(r client.Rule) bool { return r.Cluster != nil && r.Cluster.ID != v.ID })
			}
			l.Items = slices.DeleteFunc(l.Items, func(r client.Rule) bool { return !selector.matches(r.Labels) })
			return p.showRules(l, l)
		}),
	}
	cmd.Flags().StringVar(&cluster, "cluster", "", "only rules for this cluster")
	selector.addTo(cmd, "only rules that set matching labels, as in kubectl: tier=db")
	p.completeFlag(cmd, "cluster", clusterNames)
	return cmd
}

var ruleDelete = removeCommand{
	Use:     "delete RULE",
	Short:   "Delete a rule; nodes lose its labels and taints",
	Example: "  talos-manager rule delete databases",
	Names:   ruleNames,
	Remove:  (*client.Client).DeleteRule,
	Done:    "rule %s deleted",
}
