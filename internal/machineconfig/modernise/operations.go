package modernise

import (
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// convertJSONPatch converts RFC 6902 operations to a strategic merge patch, because they cannot patch a multi-document config.
// List indexes refer to the single document that older versions generate.
func (w *rewriter) convertJSONPatch(ops []*yaml.Node) {
	d := &document{root: yamlnode.Mapping(), touched: true}
	w.docs = []*document{d}
	w.current = d
	base := legacyBaseTree()
	for _, op := range ops {
		w.convertOperation(d, op, base)
	}
	if len(d.root.Content) == 0 {
		d.root, d.raw = nil, ""
	}
}

func (w *rewriter) convertOperation(d *document, op, base *yaml.Node) {
	opName, path := yamlnode.Text(op, "op"), yamlnode.Text(op, "path")
	f := legacyField{path: path, line: op.Line}
	key, val := yamlnode.String(""), yamlnode.Get(op, "value")
	key.Line = op.Line
	if len(op.Content) > 0 {
		key.HeadComment = joinComments(op.HeadComment, op.Content[0].HeadComment)
	}

	switch opName {
	case "add", "replace":
		if val == nil {
			val = yamlnode.String("")
		}
	case "remove":
		val = deleteDirective()
	case "test":
		w.addNote(Hint, f, "a test has no equivalent in a merge patch: omitted")
		return
	default:
		w.addNote(ByHand, f, "%q has no equivalent in a merge patch", opName)
		return
	}

	steps, reason := pointerToSteps(path, base)
	if reason != "" {
		w.addNote(ByHand, f, "%s: %s", opName, reason)
		if opName != "remove" {
			w.notes[len(w.notes)-1].Text += ": " + w.vars.unmask(machineconfig.FormatAsMergePatch(path, val))
		}
		return
	}

	w.vars.dropQuotes(val)
	if w.replacesGeneratedList(opName, steps, val, base) {
		w.addNote(ByHand, f, "%s replaces a generated list; a merge appends to it", opName)
	}
	if !insertAtPath(d.root, steps, key, useBlockStyle(val)) {
		w.addNote(ByHand, f, "%s: an earlier operation set a different value there", opName)
		return
	}

	w.changes = append(w.changes, client.FieldRewrite{
		Line: op.Line, Path: w.vars.unmask(path), To: []string{"v1alpha1"}, Since: fleet.FormatMinor(minorMultiDocument),
		Why: "RFC 6902 cannot patch a multi-document config",
	})
}

// replacesGeneratedList reports whether the operation replaces a generated list that a merge would append to.
func (w *rewriter) replacesGeneratedList(opName string, steps []pathStep, val, base *yaml.Node) bool {
	if opName == "remove" || val.Kind != yaml.SequenceNode {
		return false
	}
	var path []string
	for _, s := range steps {
		if s.isListItem {
			return false
		}
		path = append(path, s.key)
	}
	last := path[len(path)-1]
	return last != "podSubnets" && last != "serviceSubnets" && len(yamlnode.Items(base, path...)) > 0
}

// pathStep is one segment of a JSON pointer in merge terms: a map key, or a list element identified by its merge field.
type pathStep struct {
	key        string
	isListItem bool
	mergeField string // such as "name" or "interface"; empty to append a new element
	mergeValue string
}

// mergeFields returns the fields that identify list elements in a merge.
func mergeFields() []string { return []string{"name", "interface", "vlanId", "deviceSelector"} }

func pointerToSteps(path string, base *yaml.Node) (steps []pathStep, reason string) {
	if !strings.HasPrefix(path, "/") {
		return nil, "the whole config cannot be replaced by a merge"
	}
	parts := strings.Split(path[1:], "/")
	here := base
	for i, part := range parts {
		part = strings.NewReplacer("~1", "/", "~0", "~").Replace(part)
		index, err := strconv.Atoi(part)
		switch {
		case part == "-":
			if i != len(parts)-1 {
				return nil, "- is valid only at the end of a path"
			}
			steps = append(steps, pathStep{isListItem: true})
			here = nil
		case err == nil && (here == nil || here.Kind != yaml.MappingNode):
			s, elem, ok := stepForElement(here, index)
			if !ok {
				return nil, "a merge cannot address element " + part + " of a list: specify its interface or name"
			}
			steps = append(steps, s)
			here = elem
		default:
			steps = append(steps, pathStep{key: part})
			here = yamlnode.Get(here, part)
		}
	}

	return steps, ""
}

// stepForElement returns the step that identifies an element of a generated list, and the element.
func stepForElement(list *yaml.Node, index int) (pathStep, *yaml.Node, bool) {
	all := yamlnode.Items(list)
	if index < 0 || index >= len(all) {
		return pathStep{}, nil, false
	}
	for _, name := range mergeFields() {
		if v := yamlnode.Text(all[index], name); v != "" {
			return pathStep{isListItem: true, mergeField: name, mergeValue: v}, all[index], true
		}
	}
	return pathStep{}, nil, false
}

// insertAtPath writes val at the end of steps. It returns false if a node on the path has the wrong type.
func insertAtPath(m *yaml.Node, steps []pathStep, key, val *yaml.Node) bool {
	s := steps[0]
	if s.isListItem != (m.Kind == yaml.SequenceNode) || !s.isListItem && m.Kind != yaml.MappingNode || isDelete(m) {
		return false
	}

	next := yamlnode.Mapping()
	if len(steps) > 1 && steps[1].isListItem {
		next = yamlnode.List()
	}
	switch {
	case len(steps) == 1 && s.isListItem:
		val.HeadComment = joinComments(key.HeadComment, val.HeadComment)
		if s.mergeField != "" {
			merged := yamlnode.Mapping(yamlnode.String(s.mergeField), yamlnode.String(s.mergeValue))
			for _, p := range keyValuePairs(val) {
				mergeKey(merged, p[0], p[1])
			}
			val = merged
		}
		m.Content = append(m.Content, val)
	case len(steps) == 1:
		k := yamlnode.String(s.key)
		k.HeadComment, k.Line = key.HeadComment, key.Line
		if i := yamlnode.KeyIndex(m, s.key); i >= 0 {
			m.Content[i+1] = val // a later operation wins
			return true
		}
		m.Content = append(m.Content, k, val)
	case s.isListItem:
		return insertAtPath(ensureElement(m, s), steps[1:], key, val)
	default:
		if yamlnode.Get(m, s.key) == nil {
			k := yamlnode.String(s.key)
			k.Line = key.Line
			m.Content = append(m.Content, k, next)
		}
		return insertAtPath(yamlnode.Get(m, s.key), steps[1:], key, val)
	}

	return true
}

// ensureElement returns the list element that a step identifies, and creates it if necessary.
func ensureElement(list *yaml.Node, s pathStep) *yaml.Node {
	for _, n := range list.Content {
		if s.mergeField != "" && yamlnode.Text(n, s.mergeField) == s.mergeValue {
			return n
		}
	}
	n := yamlnode.Mapping()
	if s.mergeField != "" {
		n.Content = append(n.Content, yamlnode.String(s.mergeField), yamlnode.String(s.mergeValue))
	}
	list.Content = append(list.Content, n)
	return n
}
