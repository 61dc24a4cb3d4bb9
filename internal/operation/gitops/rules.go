package gitops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
)

// stageRules stages the rules. Of two rules the later one wins, and the order of documents means nothing. So stored rules keep their
// order and new ones follow by name, except where the field after says otherwise.
func (a *applier) stageRules(ctx context.Context, docs []fleetfile.Rule) {
	docs = slices.SortedFunc(slices.Values(docs), func(a, b fleetfile.Rule) int { return fleet.CompareNames(a.Name, b.Name) })
	stageEach(ctx, a, docs, a.stageRule)
	a.orderRules(lists.KeyBy(docs, func(doc fleetfile.Rule) string { return doc.Name }))

	stored := lists.KeyBy(a.before.rules, func(r fleet.Rule) string { return r.ID })
	for _, r := range a.after.rules {
		old, exists := stored[r.ID]
		a.current = a.sources[r.ID]
		switch {
		case !exists:
			a.addWrite(func(ctx context.Context, e *store.Edit) error {
				_, err := e.CreateRule(ctx, r)
				return err
			})
			a.addEvent("rule.create", "rule", r.ID, manage.RuleEventText(r, old))
		case a.ruleDiffers(r, old):
			a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.UpdateRule(ctx, r) })
			a.addEvent("rule.update", "rule", r.ID, manage.RuleEventText(r, old))
		case !r.CreatedAt.Equal(old.CreatedAt):
			a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.UpdateRule(ctx, r) })
		}
	}
}

// ruleDiffers reports whether r is new, or has another effect than its stored version.
func (a *applier) ruleDiffers(r, old fleet.Rule) bool {
	same := r.ID == old.ID && r.Off == old.Off && r.ClusterID == old.ClusterID && r.Match == old.Match && maps.Equal(r.Labels, old.Labels) && slices.Equal(r.Taints, old.Taints)
	if _, inFiles := a.sources[r.ID]; inFiles {
		same = same && slices.Equal(overriddenRules(r, a.after.rules), overriddenRules(old, a.before.rules))
	}
	return !same
}

func (a *applier) stageRule(_ context.Context, doc fleetfile.Rule) (id string, err error) {
	i := slices.IndexFunc(a.after.rules, func(r fleet.Rule) bool { return r.Name == doc.Name })
	if i < 0 {
		i = len(a.after.rules)
		a.after.rules = append(a.after.rules, fleet.Rule{ID: fleet.NewID(), Name: doc.Name, CreatedAt: a.m.Now().Truncate(time.Microsecond)})
	}
	r := &a.after.rules[i]
	if err := a.claim(kindRule, r.Name, r.ID); err != nil {
		return "", err
	}

	if r.ClusterID, err = a.clusterID("cluster", doc.Cluster); err != nil {
		return "", err
	}
	r.Match, r.Labels, r.Taints, r.Off = doc.Match, doc.Labels, nil, doc.Off
	for _, text := range doc.Taints {
		taint, err := fleet.ParseTaint(text)
		if err != nil {
			return "", fleetfile.AtField("taints", err)
		}
		r.Taints = append(r.Taints, taint)
	}
	if r.Match == "" || len(r.Labels)+len(r.Taints) == 0 { // Validate would name flags
		return "", fleet.Errorf(fleet.Invalid, "rule %s has no effect", r.Name).WithHint("add a match, and labels or taints")
	}
	return r.ID, r.Validate()
}

// orderRules moves each rule behind those in its field after, and no other. The store orders rules by their creation time.
func (a *applier) orderRules(docs map[string]fleetfile.Rule) {
	waiting := lists.KeyBy(a.after.rules, func(r fleet.Rule) string { return r.Name })
	for _, r := range a.after.rules {
		for _, name := range docs[r.Name].After {
			if _, known := waiting[name]; !known {
				a.refuse(docs[r.Name].Source.At("after"), unknownNameError("rule", name, slices.Sorted(maps.Keys(waiting))))
			}
		}
	}
	isReady := func(r fleet.Rule) bool {
		return !slices.ContainsFunc(docs[r.Name].After, func(name string) bool { return waiting[name].ID != "" })
	}

	var ordered []fleet.Rule
	for rest := a.after.rules; len(rest) > 0; {
		i := slices.IndexFunc(rest, isReady)
		if i < 0 {
			a.refuse(docs[rest[0].Name].Source.At("after"), fleet.Errorf(fleet.Invalid, "rule %s depends on a cycle of rules", rest[0].Name).WithHint("remove one of them from the after field"))
			ordered = append(ordered, rest...)
			break
		}
		r := rest[i]
		if n := len(ordered); n > 0 && !r.CreatedAt.After(ordered[n-1].CreatedAt) {
			r.CreatedAt = ordered[n-1].CreatedAt.Add(time.Microsecond)
		}
		ordered, rest = append(ordered, r), slices.Delete(rest, i, i+1)
		delete(waiting, r.Name)
	}
	a.after.rules = ordered
}

// overriddenRules returns the names of the rules before r that give one of its labels or taints another value.
func overriddenRules(r fleet.Rule, ordered []fleet.Rule) (names []string) {
	for _, other := range ordered {
		if other.ID == r.ID {
			break
		}
		if (r.ClusterID == other.ClusterID || r.ClusterID == "" || other.ClusterID == "") && rulesConflict(r, other) {
			names = append(names, other.Name)
		}
	}
	slices.Sort(names)
	return names
}

func rulesConflict(a, b fleet.Rule) bool {
	for key, value := range a.Labels {
		if other, both := b.Labels[key]; both && other != value {
			return true
		}
	}
	return slices.ContainsFunc(a.Taints, func(t fleet.Taint) bool {
		return slices.ContainsFunc(b.Taints, func(other fleet.Taint) bool { return other.Key == t.Key && other != t })
	})
}

// planRules lists the servers of each new or changed rule, and warns of the rules that change running nodes.
func (a *applier) planRules() {
	stored := lists.KeyBy(a.before.rules, func(r fleet.Rule) string { return r.ID })
	for _, r := range a.after.rules {
		if a.ruleDiffers(r, stored[r.ID]) {
			servers := a.serverNames(func(s *fleet.Server) bool { return s.Assignment.Assigned() && r.MayMatch(s) })
			a.plan.Rules = append(a.plan.Rules, client.RuleMatch{Name: r.Name, Off: r.Off, Servers: servers, ByLabel: r.UsesLabels()})
			a.warnAboutRule(r, stored[r.ID])
		}
		delete(stored, r.ID)
	}
	for _, old := range a.before.rules {
		if _, pruned := stored[old.ID]; pruned {
			a.warnAboutRule(fleet.Rule{Name: old.Name, Off: true}, old)
		}
	}
}

// warnAboutRule names the nodes that a rule or its former version applies to, because rules need no apply to reach them.
func (a *applier) warnAboutRule(r, old fleet.Rule) {
	appliesTo := func(r fleet.Rule, s *fleet.Server) bool { return r.ID != "" && !r.Off && s.IsNode() && r.MayMatch(s) }
	nodes := a.serverNames(func(s *fleet.Server) bool { return appliesTo(r, s) || appliesTo(old, s) })
	if len(nodes) == 0 {
		return
	}
	text := "rule " + r.Name + " changes labels and taints immediately on " + fleet.JoinTruncated(nodes, 5)
	if r.UsesLabels() || old.UsesLabels() {
		text += ", where their labels match"
	}

	isNew := func(s *fleet.Server, t fleet.Taint) bool {
		return !appliesTo(old, s) || !slices.Contains(old.Taints, t)
	}
	evicted := a.serverNames(func(s *fleet.Server) bool {
		return appliesTo(r, s) && slices.ContainsFunc(r.Taints, func(t fleet.Taint) bool { return t.Evicts() && isNew(s, t) })
	})
	if len(evicted) > 0 {
		text += "; " + r.EvictionWarning([]fleet.RuleEffect{{Servers: evicted, Evicts: true}})
	}
	a.current = a.sources[r.ID]
	a.warn("", fleet.Errorf(fleet.Invalid, "%s", text))
}

// serverNames returns the sorted names of the servers that satisfy keep after the apply.
func (a *applier) serverNames(keep func(*fleet.Server) bool) []string {
	names := []string{}
	for _, s := range a.after.servers {
		if keep(&s) {
			names = append(names, cmp.Or(s.Name, s.Hostname(), s.ID))
		}
	}
	slices.SortFunc(names, fleet.CompareNames)
	return names
}
