package operation

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

// rulePreviewTimeout limits the wait for Kubernetes, because a person waits for the preview.
const rulePreviewTimeout = probe.Limit(5 * time.Second)

// PreviewRule returns what saving a new or changed rule would do on the assigned servers that it matches or matched. It compares
// with the labels and taints that their nodes have now, and changes nothing.
func (r *Runner) PreviewRule(ctx context.Context, rule fleet.Rule) ([]fleet.RuleEffect, error) {
	rules, err := r.Store.Rules(ctx, "")
	if err != nil {
		return nil, err
	}
	change := newRuleChange(rules, rule)
	servers, err := r.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	servers = slices.DeleteFunc(servers, func(s fleet.Server) bool {
		return !s.Assignment.Assigned() || !rule.MayMatch(&s) && !change.old.MayMatch(&s)
	})
	slices.SortFunc(servers, func(a, b fleet.Server) int { return fleet.CompareNames(a.Name, b.Name) })

	nodes := r.listKubernetesNodes(ctx, servers)
	var effects []fleet.RuleEffect
	for _, s := range servers {
		pool, err := r.Store.PoolRule(ctx, s)
		if err != nil {
			return nil, err
		}
		if e, concerned := change.effectOn(s, pool, nodes[s.Assignment.ClusterID]); concerned {
			effects = append(effects, e)
		}
	}
	return fleet.GroupRuleEffects(effects), ctx.Err()
}

// listKubernetesNodes returns the nodes in the clusters of servers, by cluster ID. A cluster that does not answer has none.
func (r *Runner) listKubernetesNodes(ctx context.Context, servers []fleet.Server) map[string][]kube.Node {
	ctx, cancel := r.Prober.WithTimeout(ctx, rulePreviewTimeout)
	defer cancel()
	var clusters []string
	for _, s := range servers {
		if s.IsNode() && !slices.Contains(clusters, s.Assignment.ClusterID) {
			clusters = append(clusters, s.Assignment.ClusterID)
		}
	}

	lists := make([][]kube.Node, len(clusters))
	ForEachParallel(len(clusters), func(i int) {
		if k, err := r.Kubernetes(ctx, clusters[i]); err == nil {
			defer k.Close()
			lists[i], _ = k.Nodes(ctx)
		}
	})
	nodes := map[string][]kube.Node{}
	for i, id := range clusters {
		nodes[id] = lists[i]
	}
	return nodes
}

// ruleChange is a rule before and after a change, and all rules after it. For a new rule, old equals new.
type ruleChange struct {
	old, new fleet.Rule
	all      []fleet.Rule
}

func newRuleChange(stored []fleet.Rule, rule fleet.Rule) ruleChange {
	i := slices.IndexFunc(stored, func(r fleet.Rule) bool { return r.ID == rule.ID })
	if i < 0 {
		return ruleChange{rule, rule, append(stored, rule)}
	}
	old := stored[i]
	stored[i] = rule
	return ruleChange{old, rule, stored}
}

// effectOn returns the effect on a server, and whether the change concerns it.
func (c ruleChange) effectOn(s fleet.Server, pool fleet.Rule, nodes []kube.Node) (e fleet.RuleEffect, concerned bool) {
	e.Servers = []string{cmp.Or(s.Name, s.Hostname(), s.ID)}
	i := slices.IndexFunc(nodes, func(n kube.Node) bool { return n.Name == s.Hostname() })
	switch {
	case !s.IsNode():
		e.Outcome = fleet.RuleLater
		return e, c.new.MayMatch(&s)
	case c.old.Off && c.new.Off && i < 0:
		e.Outcome = fleet.RuleUnchanged
		return e, c.new.MayMatch(&s)
	case i < 0:
		e.Outcome = fleet.RuleUnknown
		return e, true
	}

	n := nodes[i]
	labels, taints := n.AfterRules(fleet.LabelsAndTaintsFor(&s, n.NonRuleLabels(), append(slices.Clip(c.all), pool)))
	e.Set, e.Evicts = c.added(n.Labels, labels, n.Taints, taints)
	e.Removed, _ = c.added(labels, n.Labels, taints, n.Taints)
	if len(e.Set)+len(e.Removed) > 0 {
		e.Outcome = fleet.RuleChanges
		return e, true
	}
	e.Outcome = fleet.RuleUnchanged
	return e, c.new.Matches(&s, n.NonRuleLabels())
}

// added lists the labels and taints that only the second of two states has. It leaves out keys that the rule never had: those
// changes come from other rules, which have not reached the node yet.
func (c ruleChange) added(fromLabels, toLabels map[string]string, fromTaints, toTaints []fleet.Taint) (all []string, evicts bool) {
	for _, key := range slices.Sorted(maps.Keys(toLabels)) {
		_, inOld := c.old.Labels[key]
		_, inNew := c.new.Labels[key]
		if value, had := fromLabels[key]; (inOld || inNew) && (!had || value != toLabels[key]) {
			all = append(all, "label "+key+"="+toLabels[key])
		}
	}
	for _, t := range toTaints {
		inRule := slices.ContainsFunc(slices.Concat(c.old.Taints, c.new.Taints), func(own fleet.Taint) bool { return own.Key == t.Key })
		if inRule && !slices.Contains(fromTaints, t) {
			all, evicts = append(all, "taint "+t.String()), evicts || t.Evicts()
		}
	}
	return all, evicts
}
