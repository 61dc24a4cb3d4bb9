package fleet

import (
	"fmt"
	"slices"
	"strings"
)

// RuleOutcome is what a rule does on a server.
type RuleOutcome string

// The outcomes, in the order in which a preview lists them.
const (
	RuleChanges   RuleOutcome = "changes"
	RuleUnknown   RuleOutcome = "unknown" // Kubernetes does not answer, or lacks the node
	RuleUnchanged RuleOutcome = "unchanged"
	RuleLater     RuleOutcome = "later" // the server is not a node yet
)

// RuleEffect is what a new or changed rule does on some servers.
type RuleEffect struct {
	Servers []string // names
	Outcome RuleOutcome
	// Set and Removed hold entries such as "label tier=db" and "taint gpu:NoExecute".
	Set, Removed []string
	Evicts       bool // a taint in Set has the effect NoExecute
}

// maxRuleServers limits the names in a text about a rule.
const maxRuleServers = 10

// String describes the effect in one line.
func (e RuleEffect) String() string {
	return JoinTruncated(e.Servers, maxRuleServers) + ": " + e.describe()
}

func (e RuleEffect) describe() string {
	switch e.Outcome {
	case RuleUnknown:
		return "changes unknown; Kubernetes is unreachable or lacks the node"
	case RuleUnchanged:
		return "no change"
	case RuleLater:
		return "no change until installed or adopted"
	}
	var parts []string
	if len(e.Set) > 0 {
		parts = append(parts, "sets "+strings.Join(e.Set, ", "))
	}
	if len(e.Removed) > 0 {
		parts = append(parts, "removes "+strings.Join(e.Removed, ", "))
	}
	return strings.Join(parts, "; ")
}

// GroupRuleEffects joins the effects that differ only in their servers, and sorts them by outcome.
func GroupRuleEffects(all []RuleEffect) (groups []RuleEffect) {
	for _, e := range all {
		i := slices.IndexFunc(groups, func(g RuleEffect) bool { return g.describe() == e.describe() })
		if i < 0 {
			groups = append(groups, e)
			continue
		}
		groups[i].Servers = append(groups[i].Servers, e.Servers...)
	}
	for _, g := range groups {
		slices.SortFunc(g.Servers, CompareNames)
	}
	order := []RuleOutcome{RuleChanges, RuleUnknown, RuleUnchanged, RuleLater}
	slices.SortStableFunc(groups, func(a, b RuleEffect) int { return slices.Index(order, a.Outcome) - slices.Index(order, b.Outcome) })
	return groups
}

// Evicts reports whether the taint removes running pods from a node.
func (t Taint) Evicts() bool { return t.Effect == NoExecute }

// EvictionWarning warns of the rule's NoExecute taints if they may be new on a node. Otherwise it returns "".
func (r *Rule) EvictionWarning(effects []RuleEffect) string {
	var nodes []string
	for _, e := range effects {
		if e.Evicts || e.Outcome == RuleUnknown && !r.Off && slices.ContainsFunc(r.Taints, Taint.Evicts) {
			nodes = append(nodes, e.Servers...)
		}
	}
	if len(nodes) == 0 {
		return ""
	}
	return fmt.Sprintf("a NoExecute taint evicts the pods that do not tolerate it from %s", JoinTruncated(nodes, maxRuleServers))
}
