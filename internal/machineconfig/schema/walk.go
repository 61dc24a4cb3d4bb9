package schema

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// checkValue checks a value against its entry's type in this release.
func (l *linter) checkValue(e *entry, n *yaml.Node, p *path) {
	n = yamlnode.Resolve(n)
	if yamlnode.IsNull(n) || n.Kind == yaml.ScalarNode && hasVariable(n) {
		return
	}
	f := e.typeIn(l.release)
	switch {
	case f.typ == typeAny:
		l.checkFreeForm(n, p)
	case f.typ == typeObject && n.Kind == yaml.MappingNode:
		l.checkFields(e, n, p)
	case f.typ == typeMap && n.Kind == yaml.MappingNode:
		l.checkDuplicateKeys(n, p)
		for i := 0; i+1 < len(n.Content); i += 2 {
			k := n.Content[i]
			if k.ShortTag() == "!!merge" && e.children[0].typeIn(l.release).typ != typeAny {
				l.reportMergeKey(k, p.key(k.Value))
				continue
			}
			l.checkElement(e, n.Content[i+1], p.key(k.Value))
		}
		l.checkDateKeys(n, p)
	case f.typ == typeList && n.Kind == yaml.SequenceNode:
		for i, item := range n.Content {
			if isDelete(item) && !l.isCompleteConfig {
				l.checkElementDeletion(e, item, p.index(i))
				continue
			}
			l.checkElement(e, item, p.index(i))
		}
	case f.typ == typeObject || f.typ == typeMap || f.typ == typeList:
		l.addFinding(n, p, Error, WrongType, fleet.Messagef("%s must be %s, not %s", p, describeType(f), describeNode(n)), fleet.Verbatim(placeholderHint(n)))
	default:
		l.checkScalarValue(e, f, n, p)
	}
}

// checkElement checks a list element or map value.
func (l *linter) checkElement(e *entry, n *yaml.Node, p *path) {
	inner := e.children[0]
	if inner.typeIn(l.release).rejectsNull && yamlnode.IsNull(orDefault(yamlnode.Resolve(n), n)) {
		severity := Error
		if l.table.minor(l.release) < 14 {
			severity = Warning // Talos accepts it, but may crash
		}
		l.addFinding(n, p, severity, WrongType, fleet.Messagef("%s is empty", p.String()), "remove it, or set a value")
		return
	}
	if isDelete(n) && !l.isCompleteConfig {
		l.checkFieldDeletion(p, n)
		return
	}
	l.checkValue(inner, n, p)
}

func orDefault(n, fallback *yaml.Node) *yaml.Node {
	if n == nil {
		return fallback
	}
	return n
}

func (l *linter) checkFields(e *entry, n *yaml.Node, p *path) {
	l.checkDuplicateKeys(n, p)
	for i := 0; i+1 < len(n.Content); i += 2 {
		k, v := n.Content[i], n.Content[i+1]
		fieldPath := p.field(k.Value)
		c := e.child(k.Value)
		switch {
		case k.Kind != yaml.ScalarNode || hasVariable(k):
		case k.Value == "<<" && c == nil:
			l.reportMergeKey(k, fieldPath)
		case k.Value == "$patch" && c == nil:
			l.reportBadDirective(k, v, fieldPath)
		case c == nil:
			l.reportUnknownField(e, k, fieldPath)
		case isDelete(v) && !l.isCompleteConfig:
			l.checkFieldDeletion(fieldPath, v)
		case !c.existsIn(l.release):
			l.reportUnavailable(k, fieldPath, c, fieldPath.String(), l.legacyHintForField(fieldPath, v))
		default:
			l.checkKnownField(c, k, v, fieldPath)
		}
	}
}

// checkKnownField checks the value of a field that the release has, and whether the field is superseded.
func (l *linter) checkKnownField(c *entry, k, v *yaml.Node, fieldPath *path) {
	before := len(l.findings)
	l.checkValue(c, v, fieldPath)
	if l.kind == V1Alpha1 {
		l.checkSuperseded(c, k, v, fieldPath, l.findings[before:])
	}
}

func (l *linter) reportMergeKey(k *yaml.Node, fieldPath *path) {
	l.addFinding(k, fieldPath, Error, UnknownField, "Talos does not support merge keys (<<)", "list the fields explicitly, or repeat the whole value with an alias")
}

// checkDuplicateKeys reports duplicate and non-scalar keys.
func (l *linter) checkDuplicateKeys(n *yaml.Node, p *path) {
	seen := make(map[string]*yaml.Node, len(n.Content)/2)
	for i := 0; i+1 < len(n.Content); i += 2 {
		k := n.Content[i]
		if yamlnode.Resolve(k).Kind != yaml.ScalarNode {
			l.addFinding(k, p, Error, WrongType, fleet.Messagef("a key must be a string, not %s", describeNode(yamlnode.Resolve(k))), "")
			continue
		}
		if first := seen[k.Value]; first != nil {
			l.addFinding(k, p.field(k.Value), Error, DuplicateKey, fleet.Messagef("%s is already set on line %d", p.field(k.Value), first.Line), "")
			continue
		}
		seen[k.Value] = k
	}
}

// checkDateKeys reports keys that the YAML decoder parses as dates.
func (l *linter) checkDateKeys(n *yaml.Node, p *path) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if k := n.Content[i]; k.ShortTag() == "!!timestamp" {
			l.addFinding(k, p.key(k.Value), Error, WrongType, fleet.Messagef("a key must be a string: put quotes around %s", k.Value), "")
		}
	}
}

// checkFreeForm checks only the keys of a free-form value.
func (l *linter) checkFreeForm(n *yaml.Node, p *path) {
	switch n.Kind {
	case yaml.MappingNode:
		l.checkDuplicateKeys(n, p)
		for i := 0; i+1 < len(n.Content); i += 2 {
			l.checkFreeForm(n.Content[i+1], p.key(n.Content[i].Value))
		}
	case yaml.SequenceNode:
		for i, item := range n.Content {
			l.checkFreeForm(item, p.index(i))
		}
	}
}

func (l *linter) checkScalarValue(e *entry, f fieldType, n *yaml.Node, p *path) {
	if err := checkScalar(f, n); err != nil {
		problem := WrongType
		if n.Kind == yaml.ScalarNode && f.typ != "bool" {
			problem = WrongValue
		}
		hint := placeholderHint(n)
		if near := closestName(n.Value, f.values); near != "" {
			hint = "did you mean " + near + "?"
		}
		if n.Kind == yaml.MappingNode && len(n.Content) > 0 && n.Content[0].Kind == yaml.MappingNode {
			hint = renderTemplateHint // {{ .name }} parses as a map with a map as its key
		}
		l.addFinding(n, p, Error, problem, fleet.Messagef("%s: %s", p, err), fleet.Verbatim(hint))
		return
	}

	if hint := placeholderHint(n); hint != "" {
		l.addFinding(n, p, Warning, WrongValue, fleet.Messagef("%s: %s is a placeholder", p.String(), n.Value), fleet.Verbatim(hint))
		return
	}
	if strings.HasPrefix(f.typ, "size") && strings.HasPrefix(n.Value, "-") && l.table.minor(l.release) < 13 {
		l.addFinding(n, p, Error, TooNew, fleet.Messagef("%s: negative sizes require Talos v1.13", p.String()), "")
	}

	if n.Value == "init" && l.kind == V1Alpha1 && p.pattern() == "machine.type" {
		l.addFinding(n, p, Warning, WrongValue, "machine.type: with an empty disk, a node of type init bootstraps a second etcd cluster", "use controlplane")
		return
	}

	if len(e.values) == 0 {
		return
	}
	allowed, severity := l.allowedValues(p.pattern())
	if len(allowed) > 0 && n.Value != "" && !slices.Contains(allowed, n.Value) {
		l.addFinding(n, p, severity, WrongValue, fleet.Messagef("%s: %q is not one of %s", p, n.Value, strings.Join(allowed, ", ")), "")
	}
}

// placeholder matches text such as <number-of-pages>, which guides use for values that the user must supply.
var placeholder = regexp.MustCompile(`^<[A-Za-z][\w .-]*>$`)

func placeholderHint(n *yaml.Node) string {
	if n.Kind != yaml.ScalarNode || !placeholder.MatchString(n.Value) {
		return ""
	}
	return "use your own value instead of " + n.Value
}

// allowedValues returns the values that Talos allows for a string field after decoding, and the severity of any other value. It
// returns nil for unrestricted fields.
func (l *linter) allowedValues(pattern string) ([]string, Severity) {
	if l.kind != V1Alpha1 {
		return nil, Error
	}
	switch pattern {
	case "machine.type":
		return []string{"controlplane", "worker", "init", "join"}, Error
	case "machine.logging.destinations[].format":
		return []string{"json_lines"}, Error
	case "cluster.network.cni.name":
		return []string{"flannel", "custom", "none"}, Error
	case "machine.install.diskSelector.type":
		if l.table.minor(l.release) < 9 {
			return []string{"ssd", "hdd", "nvme", "sd"}, Error
		}
		return []string{"ssd", "hdd", "nvme", "sd"}, Warning
	case "machine.files[].op":
		return []string{"create", "append", "overwrite"}, Warning
	}
	return nil, Error
}
