package schema

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// reportUnavailable reports a kind or field that this release lacks, because it was removed or is added later.
func (l *linter) reportUnavailable(n *yaml.Node, p *path, e *entry, subject, hint string) {
	r, t := l.release, l.table
	if last := e.releases[len(e.releases)-1].to; last < r {
		l.addFinding(n, p, Error, Gone, fleet.Messagef("%s was removed in Talos %s", subject, t.formatRelease(last+1)),
			fleet.Verbatim(strings.TrimSpace(e.talosHint)))
		return
	}
	for _, s := range e.releases {
		if s.from > r {
			l.addFinding(n, p, Error, TooNew, fleet.Messagef("%s requires Talos %s", subject, t.formatRelease(s.from)), fleet.Verbatim(hint))
			return
		}
	}
}

// reportUnknownField reports a field that no release has, with a suggestion.
func (l *linter) reportUnknownField(e *entry, k *yaml.Node, fieldPath *path) {
	l.addFinding(k, fieldPath, Error, UnknownField, fleet.Messagef("no Talos version has %s%s", fieldPath, l.inKindSuffix()),
		fleet.Verbatim(l.suggestField(e, k.Value, fieldPath)))
}

// suggestField returns a hint for an unknown field, or "".
func (l *linter) suggestField(e *entry, name string, fieldPath *path) string {
	var names []string
	for _, c := range e.children {
		if c.existsIn(l.release) {
			names = append(names, c.name)
		}
	}

	if near := closestName(name, names); near != "" {
		return "did you mean " + near + "?"
	}
	if elsewhere := l.findMisplacedField(name); elsewhere != "" {
		return "did you mean " + elsewhere + "?"
	}

	if l.kind != V1Alpha1 {
		if l.kind == "UserVolumeConfig" && strings.HasPrefix(fieldPath.pattern(), "mount") {
			return "remove it: the volume is mounted at /var/mnt/" + cmp.Or(l.name, "NAME")
		}
		return ""
	}

	for parent := fieldPath.parent; parent != nil; parent = parent.parent { // a parent that has moved elsewhere as a whole
		if a := l.table.find(V1Alpha1, parent.pattern()).replacement; a != nil && len(a.kinds) == 0 {
			return a.hint
		}
	}

	if kinds := l.kindsWithField(name); len(kinds) > 0 {
		return fmt.Sprintf("%s belongs in a separate document: add one with `kind: %s`", name, strings.Join(kinds, "` or `kind: "))
	}
	return ""
}

// kindsWithField returns up to two document kinds that have this field. It prefers the oldest, which are the simplest.
func (l *linter) kindsWithField(name string) (kinds []string) {
	const maxKinds = 2
	var found []*entry
	for _, kind := range l.table.kinds {
		if c := kind.child(name); kind.name != V1Alpha1 && kind.existsIn(l.release) && c != nil && c.existsIn(l.release) {
			found = append(found, kind)
		}
	}
	slices.SortStableFunc(found, func(a, b *entry) int { return int(a.releases[0].from - b.releases[0].from) })
	for _, kind := range found[:min(maxKinds, len(found))] {
		kinds = append(kinds, kind.name)
	}
	return kinds
}

func (l *linter) inKindSuffix() string {
	if l.kind == V1Alpha1 {
		return ""
	}
	return " in " + l.kind
}

// maxFindingsWithSuggestions ends the search for misplaced fields. Nobody reads suggestions after this many findings.
const maxFindingsWithSuggestions = 200

// findMisplacedField returns the shallowest path in the document that ends in name, for a wrongly indented field. It returns ""
// if there is none or it is ambiguous.
func (l *linter) findMisplacedField(name string) string {
	if len(l.findings) > maxFindingsWithSuggestions {
		return ""
	}
	var found []string
	var search func(e *entry, p *path)
	search = func(e *entry, p *path) {
		for _, c := range e.children {
			if !c.existsIn(l.release) {
				continue
			}
			fieldPath := p.field(c.name)
			if c.name == "[]" || c.name == "*" {
				fieldPath = p.key("")
			}
			if c.name == name {
				found = append(found, fieldPath.pattern())
			}
			search(c, fieldPath)
		}
	}

	if root := l.table.findKind(l.kind); root != nil {
		search(root, nil)
	}
	depth := func(path string) int { return strings.Count(path, ".") }
	slices.SortStableFunc(found, func(a, b string) int { return depth(a) - depth(b) })

	if len(found) == 0 || len(found) > 1 && depth(found[0]) == depth(found[1]) {
		return ""
	}
	return found[0]
}

// checkSuperseded reports a V1Alpha1 field that is deprecated, or that conflicts with the document that replaces it.
// childFindings holds the findings within the field's value.
func (l *linter) checkSuperseded(c *entry, k, v *yaml.Node, fieldPath *path, childFindings []Finding) {
	if c.replacement != nil && !allChildrenConflict(v, fieldPath, childFindings) && l.reportIfConflict(c.replacement, k, v, fieldPath) {
		return
	}
	reported := slices.ContainsFunc(childFindings, func(f Finding) bool { return f.Problem == Deprecated || f.Problem == Conflict })
	if reported || c.deprecated < 0 || c.deprecated > l.release || isEmptyValue(v) || fieldPath.name == "persist" && v.Value == "true" {
		return
	}
	for parent := fieldPath.parent; parent != nil && c.replacement == nil; parent = parent.parent {
		if l.table.find(V1Alpha1, parent.pattern()).replacement != nil {
			return // the finding for the parent is more useful
		}
	}
	l.addFinding(k, fieldPath, Warning, Deprecated, fleet.Messagef("%s is deprecated since Talos %s", fieldPath,
		l.table.formatRelease(c.deprecated)), fleet.Verbatim(l.table.deprecationHint(c, l.release)))
}

// allChildrenConflict reports whether every field of a map already has its own conflict finding.
func allChildrenConflict(v *yaml.Node, fieldPath *path, childFindings []Finding) bool {
	if v.Kind != yaml.MappingNode || len(v.Content) == 0 {
		return false
	}
	for i := 0; i < len(v.Content); i += 2 {
		p := fieldPath.field(v.Content[i].Value).String()
		if !slices.ContainsFunc(childFindings, func(f Finding) bool { return f.Problem == Conflict && f.Path == p }) {
			return false
		}
	}
	return true
}

// deprecationHint returns the replacement for a deprecated entry. It prefers our own text to Talos'.
func (t *table) deprecationHint(e *entry, r release) string {
	repl := e.replacement
	switch {
	case repl == nil:
		return strings.Replace(strings.TrimSuffix(e.talosHint, "."), "Use ", "use ", 1)
	case len(repl.kinds) == 0:
		return repl.hint
	case !t.findKind(repl.kinds[0]).existsIn(r):
		return ""
	}
	return "use " + repl.hint
}

// reportIfConflict reports a field that conflicts with a document in this text, or with a document that Talos generates. It
// returns true if it added a finding.
func (l *linter) reportIfConflict(repl *replacement, k, v *yaml.Node, fieldPath *path) bool {
	if len(repl.kinds) == 0 || repl.conflictWhen == "never" || !triggersConflict(repl, v) {
		return false
	}
	kind := repl.kinds[0]
	if !l.table.findKind(kind).existsIn(l.release) {
		return false
	}

	for _, doc := range l.docsByKind[kind] {
		if !l.conflictsWith(doc, fieldPath.pattern()) {
			continue
		}
		l.addFinding(k, fieldPath, Error, Conflict, fleet.Messagef("%s conflicts with the %s on line %d", fieldPath, kind, doc.Line),
			fleet.Messagef("remove it, and use %s", repl.hint))
		return true
	}

	minor, controlPlane := generatedSince(kind)
	if l.isCompleteConfig || minor == 0 || minor > l.table.minor(l.release) || l.deletedKinds[kind] {
		return false
	}

	subject := "configs"
	if controlPlane {
		subject = "control plane configs"
	}
	l.addFinding(k, fieldPath, Warning, Conflict, fleet.Messagef("the %s that Talos generates since v1.%d have %s, which conflicts with %s",
		subject, minor, withArticle(kind), fieldPath), fleet.Messagef("use %s", repl.hint))
	return true
}

// triggersConflict reports whether the replacing document rejects this value of the field.
func triggersConflict(repl *replacement, v *yaml.Node) bool {
	switch {
	case yamlnode.IsNull(v):
		return false
	case v.Kind == yaml.ScalarNode && hasVariable(v):
		return repl.conflictWhen == "set"
	case repl.conflictWhen == "true":
		return v.Value == "true" || v.Value == "yes" || v.Value == "on"
	case v.Kind == yaml.ScalarNode:
		return v.Value != ""
	}
	return v.Kind == yaml.MappingNode || len(v.Content) > 0
}

// isEmptyValue reports whether v is null or an empty map or list, as generators write for unset fields.
func isEmptyValue(v *yaml.Node) bool {
	return yamlnode.IsNull(v) || v.Kind != yaml.ScalarNode && v.Kind != yaml.AliasNode && len(v.Content) == 0
}

// conflictsWith reports whether this document conflicts with the field. Some documents do so only with certain values.
func (l *linter) conflictsWith(doc *yaml.Node, pattern string) bool {
	switch pattern {
	case "machine.systemDiskEncryption.state", "machine.systemDiskEncryption.ephemeral":
		name := yamlnode.Get(doc, "name")
		encrypted := l.table.minor(l.release) >= 11 && yamlnode.Get(doc, "encryption") != nil
		return encrypted && name != nil && strings.HasSuffix(pattern, "."+strings.ToLower(name.Value))
	case "machine.features.hostDNS":
		return yamlnode.Get(doc, "hostDNS") != nil
	}
	return true
}

// checkFieldCombinations reports incompatible fields within one document.
func (l *linter) checkFieldCombinations(doc *yaml.Node) {
	switch l.kind {
	case "HostnameConfig":
		l.checkHostname(doc)
	case V1Alpha1:
		l.checkKernelArgs(yamlnode.Get(doc, "machine", "install"))
	}
}

// checkHostname reports `hostname` next to `auto`. Every version of the document rejects that, and the generated document has
// `auto: stable`.
func (l *linter) checkHostname(doc *yaml.Node) {
	name, auto := yamlnode.Get(doc, "hostname"), yamlnode.Get(doc, "auto")
	if name == nil || name.Value == "" || auto != nil && (auto.Value == "off" || hasVariable(auto)) {
		return
	}
	p := (*path)(nil).field("hostname")
	switch {
	case auto != nil && !yamlnode.IsNull(auto):
		l.addFinding(auto, (*path)(nil).field("auto"), Error, Conflict,
			fleet.Messagef("hostname and auto: %s cannot be set at the same time", auto.Value), "set `auto: off`")
	case !l.isCompleteConfig && !l.deletedKinds[l.kind]:
		l.addFinding(name, p, Warning, Conflict, "the generated HostnameConfig has `auto: stable`, which conflicts with hostname", "set `auto: off` too")
	}
}

// checkKernelArgs reports extraKernelArgs next to grubUseUKICmdline, which Talos generates since v1.12. With that setting,
// kernel arguments come only from the image.
func (l *linter) checkKernelArgs(install *yaml.Node) {
	args, uki := yamlnode.Get(install, "extraKernelArgs"), yamlnode.Get(install, "grubUseUKICmdline")
	if args == nil || len(args.Content) == 0 || l.table.minor(l.release) < 12 {
		return
	}
	p := (*path)(nil).field("machine").field("install").field("extraKernelArgs")
	deprecated := slices.IndexFunc(l.findings, func(f Finding) bool { return f.Problem == Deprecated && f.Path == p.String() })
	if deprecated < 0 {
		return
	}
	f := &l.findings[deprecated] // replace it with a more specific finding
	switch {
	case uki != nil && uki.Value == "true":
		f.Severity, f.Problem = Error, Conflict
		f.Message = "machine.install.extraKernelArgs and grubUseUKICmdline cannot be used together"
	case uki == nil && !l.isCompleteConfig && l.table.minor(l.release) < 14:
		f.Problem = Conflict
		f.Message = "the configs that Talos generates since v1.12 have grubUseUKICmdline, which conflicts with machine.install.extraKernelArgs"
	}
}

func withArticle(kind string) string {
	if strings.ContainsAny(kind[:1], "AEIOU") {
		return "an " + kind
	}
	return "a " + kind
}
