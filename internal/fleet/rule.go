package fleet

import (
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// Taint effects, spelled as in Kubernetes.
const (
	NoSchedule       = "NoSchedule"
	PreferNoSchedule = "PreferNoSchedule"
	NoExecute        = "NoExecute"
)

// String formats the taint as kubectl does: key=value:Effect, or key:Effect without a value.
func (t Taint) String() string {
	if t.Value == "" {
		return t.Key + ":" + t.Effect
	}
	return t.Key + "=" + t.Value + ":" + t.Effect
}

// Validate rejects taints that the Kubernetes API would reject, or that its node controller would remove.
func (t Taint) Validate() error {
	if problems := validation.IsQualifiedName(t.Key); len(problems) > 0 {
		return Errorf(Invalid, "taint %s: invalid key %q: %s", t, t.Key, strings.Join(problems, "; "))
	}
	if problems := validation.IsValidLabelValue(t.Value); len(problems) > 0 {
		return Errorf(Invalid, "taint %s: invalid value %q: %s", t, t.Value, strings.Join(problems, "; "))
	}
	switch t.Effect {
	case NoSchedule, PreferNoSchedule, NoExecute:
	default:
		return Errorf(Invalid, "taint %s: unknown effect %q", t, t.Effect).WithHint("use %s, %s or %s", NoSchedule, PreferNoSchedule, NoExecute)
	}
	switch t.Key {
	case "node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable", "node.kubernetes.io/unschedulable":
		return Errorf(Invalid, "taint %s is managed by Kubernetes", t).
			WithHint("use a custom key, or cordon the node")
	}
	return nil
}

// ParseTaint parses "key=value:Effect", "key:Effect" or "key=value", which means NoSchedule.
func ParseTaint(s string) (Taint, error) {
	s = strings.TrimSpace(s)
	t := Taint{Key: s, Effect: NoSchedule}
	hasEffect, hasValue := false, false
	if i := strings.LastIndex(s, ":"); i >= 0 {
		t.Key, t.Effect, hasEffect = s[:i], s[i+1:], true
	}
	t.Key, t.Value, hasValue = strings.Cut(t.Key, "=")
	if !hasEffect && !hasValue {
		return Taint{}, Errorf(Invalid, "taint %q has neither a value nor an effect", s).WithHint("use key=value:NoSchedule or key:NoExecute")
	}
	if err := t.Validate(); err != nil {
		return Taint{}, err
	}
	return t, nil
}

// ParseTaints parses taints separated by commas or newlines. If two have the same key and effect, the later wins.
func ParseTaints(s string) ([]Taint, error) {
	var all []Taint
	for _, part := range SplitList(s, ruleSeparators) {
		t, err := ParseTaint(part)
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	return UniqueTaints(all), nil
}

// UniqueTaints keeps the last taint for each key and effect, because a node cannot have two. The result is in order of first appearance.
func UniqueTaints(taints []Taint) []Taint {
	var unique []Taint
	for _, t := range taints {
		i := slices.IndexFunc(unique, func(o Taint) bool { return o.Key == t.Key && o.Effect == t.Effect })
		if i >= 0 {
			unique[i] = t
			continue
		}
		unique = append(unique, t)
	}
	return unique
}

// CheckLabels rejects labels that the Kubernetes API would reject.
func CheckLabels(labels map[string]string) error {
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		if problems := validation.IsQualifiedName(k); len(problems) > 0 {
			return Errorf(Invalid, "label %s=%s: invalid key %q: %s", k, labels[k], k, strings.Join(problems, "; "))
		}
		if problems := validation.IsValidLabelValue(labels[k]); len(problems) > 0 {
			return Errorf(Invalid, "label %s=%s: invalid value %q: %s", k, labels[k], labels[k], strings.Join(problems, "; "))
		}
	}
	return nil
}

// ParseLabels parses "key=value" pairs separated by commas or newlines. "key=" and "key" have an empty value, as role labels do
// (node-role.kubernetes.io/db).
func ParseLabels(s string) (map[string]string, error) {
	labels := map[string]string{}
	for _, part := range SplitList(s, ruleSeparators) {
		k, v, _ := strings.Cut(part, "=")
		if old, twice := labels[k]; twice && old != v {
			return nil, Errorf(Invalid, "label %s is set twice, as %q and %q", k, old, v)
		}
		labels[k] = v
	}
	if err := CheckLabels(labels); err != nil {
		return nil, err
	}
	return labels, nil
}

// FormatLabels is the inverse of ParseLabels. It sorts by key.
func FormatLabels(labels map[string]string) string {
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		parts = append(parts, k+"="+labels[k])
	}
	return strings.Join(parts, ",")
}

// ruleSeparators separate the labels, taints and conditions of a rule.
const ruleSeparators = ",\r\n"

// AppliesTo reports whether the rule is switched on and matches s.
func (r *Rule) AppliesTo(s *Server, labels map[string]string) bool {
	return !r.Off && r.Matches(s, labels)
}

// Matches reports whether the rule is meant for s, whose node has the given labels. It compares the cluster, if the rule has one,
// the server's name and its attributes.
func (r *Rule) Matches(s *Server, labels map[string]string) bool {
	return r.matches(s, func(sel NodeSelector) bool { return sel.Matches(s, labels) })
}

// MayMatch reports whether the rule matches s if its node has the right labels, which only Kubernetes knows.
func (r *Rule) MayMatch(s *Server) bool {
	return r.matches(s, func(sel NodeSelector) bool { return sel.withoutLabels().Matches(s, nil) })
}

func (r *Rule) matches(s *Server, selects func(NodeSelector) bool) bool {
	if r.ClusterID != "" && r.ClusterID != s.Assignment.ClusterID {
		return false
	}
	if !strings.Contains(r.Match, "=") {
		return strings.Contains(s.Name, r.Match)
	}
	names, sel, err := r.parseMatch()
	return err == nil && selects(sel) && !slices.ContainsFunc(names, func(part string) bool { return !strings.Contains(s.Name, part) })
}

// parseMatch splits a Match such as "role=worker,location=fsn1,db" into name substrings and a selector, which must all match.
// The selector is stored in Match so that an older release matches no server and does nothing.
func (r *Rule) parseMatch() (names []string, sel NodeSelector, err error) {
	var terms []string
	for _, part := range SplitList(r.Match, ruleSeparators) {
		if strings.Contains(part, "=") {
			terms = append(terms, part)
		} else {
			names = append(names, part)
		}
	}
	sel, err = ParseNodeSelector(strings.Join(terms, ","))
	return names, sel, err
}

// UsesLabels reports whether the rule matches on Kubernetes labels.
func (r *Rule) UsesLabels() bool {
	_, sel, err := r.parseMatch()
	return err == nil && sel.UsesLabels()
}

// LabelsAndTaintsFor returns what the rules put on the node of s; later rules win. nodeLabels are the node's labels that no rule has set.
func LabelsAndTaintsFor(s *Server, nodeLabels map[string]string, rules []Rule) (map[string]string, []Taint) {
	labels, taints := map[string]string{}, []Taint(nil)
	for _, r := range rules {
		if r.AppliesTo(s, nodeLabels) {
			maps.Copy(labels, r.Labels)
			taints = append(taints, r.Taints...)
		}
	}
	return labels, UniqueTaints(taints)
}

// Validate checks that the rule has a valid match, and at least one valid label or taint. The name may be empty.
func (r *Rule) Validate() error {
	if err := CheckName("rule", r.Name); err != nil && r.Name != "" {
		return err
	}
	if r.Match == "" {
		return Errorf(Invalid, "a rule requires a server name substring to match").WithHint("--match worker")
	}
	if _, sel, err := r.parseMatch(); err != nil {
		return err
	} else if i := slices.IndexFunc(slices.Sorted(maps.Keys(r.Labels)), func(key string) bool { return sel.terms[key] != nil }); i >= 0 {
		return Errorf(Invalid, "the rule both sets label %s and matches on it", slices.Sorted(maps.Keys(r.Labels))[i]).WithHint("use another label for one of the two")
	}
	if len(r.Labels)+len(r.Taints) == 0 {
		return Errorf(Invalid, "a rule requires labels or taints").WithHint("--label key=value, --taint key=value:NoSchedule")
	}
	if err := CheckLabels(r.Labels); err != nil {
		return err
	}
	for _, t := range r.Taints {
		if err := t.Validate(); err != nil {
			return err
		}
	}
	return nil
}
