package schema

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// isDelete reports whether n is a map with `$patch: delete`.
func isDelete(n *yaml.Node) bool {
	if n == nil || n.Kind != yaml.MappingNode {
		return false
	}
	v := yamlnode.Get(n, "$patch")
	return v != nil && v.Kind == yaml.ScalarNode && v.Value == "delete"
}

// reportBadDirective reports a $patch that is not `delete`, or that appears in a complete config.
func (l *linter) reportBadDirective(k, v *yaml.Node, fieldPath *path) {
	if l.isCompleteConfig && v.Value == "delete" {
		l.addFinding(k, fieldPath, Error, UnknownField, "$patch is valid only in a patch, not in a full config", "")
		return
	}
	l.addFinding(v, fieldPath, Error, BadPatch, fleet.Messagef("Talos does not support `$patch: %s`", unmask(v.Value)),
		"only `$patch: delete` is supported; by default, maps are merged and lists are appended")
}

// checkDocumentDeletion checks `$patch: delete` on a document. Deleting a kind that this Talos lacks has no effect, and nothing
// of it reaches a node.
func (l *linter) checkDocumentDeletion(e *entry, doc *yaml.Node) {
	fieldPath := (*path)(nil).field("$patch")
	if l.kind == V1Alpha1 {
		l.addFinding(valueOrParent(doc, "$patch"), fieldPath, Error, BadPatch, "the document with machine: and cluster: cannot be deleted", "")
	}
	// Only a deletion that disables a feature has a legacy equivalent. Others find nothing to delete, which the merge reports.
	if !e.existsIn(l.release) && legacyFields()[l.kind+".$patch"] != nil {
		l.reportUnavailable(valueOrParent(doc, "kind"), nil, e, "kind "+e.name, l.legacyHintForDocument(doc))
	}
}

// checkFieldDeletion checks `$patch: delete` on a map field. The rules follow the library's configloader/internal/decoder/delete.go.
func (l *linter) checkFieldDeletion(fieldPath *path, n *yaml.Node) {
	if fieldPath.inList() {
		l.addFinding(valueOrParent(n, "$patch"), fieldPath.field("$patch"), Error, BadPatch,
			fleet.Messagef("%s cannot be deleted, because it is inside a list", fieldPath),
			"delete the whole list element, and add it again with your changes")
	}
}

// checkElementDeletion checks `$patch: delete` on a list element. The first other field selects the element.
func (l *linter) checkElementDeletion(e *entry, n *yaml.Node, fieldPath *path) {
	if fieldPath.parent.inList() {
		l.addFinding(valueOrParent(n, "$patch"), fieldPath.field("$patch"), Error, BadPatch,
			fleet.Messagef("%s cannot be deleted, because its list is inside a list", fieldPath),
			"delete the whole element of the outer list, and add it again with your changes")
		return
	}
	i := 0
	for i < len(n.Content) && n.Content[i].Value == "$patch" {
		i += 2
	}
	inner := e.children[0]
	switch {
	case i >= len(n.Content):
		l.addFinding(valueOrParent(n, "$patch"), fieldPath.field("$patch"), Error, BadPatch, "no field identifies the element", "add one of its fields next to `$patch: delete`")
	case inner.typeIn(l.release).typ != typeObject:
		l.addFinding(n, fieldPath, Error, BadPatch, "only elements that are maps can be deleted", "")
	case inner.child(n.Content[i].Value) == nil:
		l.reportUnknownField(inner, n.Content[i], fieldPath.field(n.Content[i].Value))
	}
}

// checkJSONPatch checks an RFC 6902 patch, which applies to the V1Alpha1 document.
func (l *linter) checkJSONPatch(docs []*yaml.Node) {
	l.kind = V1Alpha1
	if len(docs) > 1 {
		l.addFinding(docs[1], nil, Error, BadPatch, "an RFC 6902 patch must be a single document", "")
	}
	if l.table.minor(l.release) >= 12 && len(docs[0].Content) > 0 {
		l.addFinding(docs[0], nil, Warning, Conflict, "RFC 6902 patches cannot be used with multi-document configs, which Talos generates since v1.12",
			"use a strategic merge patch: only the changed fields, nested as in the config")
	}
	for _, op := range docs[0].Content {
		l.checkOperation(yamlnode.Resolve(op))
	}
}

func (l *linter) checkOperation(op *yaml.Node) {
	if op == nil || op.Kind != yaml.MappingNode {
		if op != nil {
			l.addFinding(op, nil, Error, BadPatch, "an RFC 6902 operation must be a map with op and path", "")
		}
		return
	}

	l.checkDuplicateKeys(op, nil)
	l.checkDateKeys(op, nil)
	name, pointer, value := yamlnode.Get(op, "op"), yamlnode.Get(op, "path"), yamlnode.Get(op, "value")
	known := []string{"add", "remove", "replace", "move", "copy", "test"}
	switch {
	case name == nil:
		l.addFinding(op, nil, Error, BadPatch, "the operation has no op", fleet.Messagef("use one of %s", strings.Join(known, ", ")))
	case !slices.Contains(known, name.Value):
		l.addFinding(name, nil, Error, BadPatch, fleet.Messagef("RFC 6902 has no operation %q", name.Value),
			fleet.Messagef("use one of %s", strings.Join(known, ", ")))
	case (name.Value == "add" || name.Value == "replace") && value == nil:
		l.addFinding(op, nil, Error, BadPatch, "the operation has no value", "")
	case (name.Value == "move" || name.Value == "copy") && yamlnode.Get(op, "from") == nil:
		l.addFinding(op, nil, Error, BadPatch, "the operation has no from", "")
	}

	if pointer == nil {
		l.addFinding(op, nil, Error, BadPatch, "the operation has no path", "")
		return
	}
	removes := name != nil && (name.Value == "remove" || name.Value == "test")
	steps := l.resolvePointer(pointer)
	if len(steps) > 0 && value != nil && !removes {
		l.checkOperationValue(steps, pointer, value)
	}

	if from := yamlnode.Get(op, "from"); from != nil {
		l.resolvePointer(from)
	}
}

// pointerStep is one resolved segment of a JSON pointer.
type pointerStep struct {
	entry *entry
	path  *path
}

// checkOperationValue checks the value of an operation, and whether a field on its path is superseded.
func (l *linter) checkOperationValue(steps []pointerStep, pointer, value *yaml.Node) {
	before := len(l.findings)
	last := steps[len(steps)-1]
	l.checkKnownField(last.entry, pointer, value, last.path)
	for _, s := range slices.Backward(steps[:len(steps)-1]) {
		if len(l.findings) > before {
			return
		}
		l.checkSuperseded(s.entry, pointer, value, s.path, nil)
	}
}

// resolvePointer resolves a JSON pointer, and reports the first segment that this release lacks. It returns nil if the target is
// unknown or free-form.
func (l *linter) resolvePointer(n *yaml.Node) []pointerStep {
	if n.Kind != yaml.ScalarNode || hasVariable(n) || n.Value == "" {
		return nil
	}
	if n.Value[0] != '/' {
		l.addFinding(n, nil, Error, BadPatch, fleet.Messagef("%q is not an RFC 6902 path", n.Value),
			"start with / and separate fields with /: /machine/network")
		return nil
	}
	here := pointerStep{l.table.findKind(V1Alpha1), nil}
	var steps []pointerStep
	for s := range strings.SplitSeq(n.Value[1:], "/") {
		next, ok := l.resolveSegment(here, strings.NewReplacer("~1", "/", "~0", "~").Replace(s), n)
		if !ok {
			return nil
		}
		here, steps = next, append(steps, next)
	}
	return steps
}

func (l *linter) resolveSegment(from pointerStep, s string, n *yaml.Node) (pointerStep, bool) {
	switch from.entry.typeIn(l.release).typ {
	case typeMap:
		return pointerStep{from.entry.children[0], from.path.key(s)}, true
	case typeList:
		i, err := strconv.Atoi(s)
		if err != nil && s != "-" {
			l.addFinding(n, from.path, Error, BadPatch, fleet.Messagef("%s is a list, and %q is not a valid index", from.path, s),
				"use a zero-based index, or - to append")
			return pointerStep{}, false
		}
		return pointerStep{from.entry.children[0], from.path.index(i)}, true
	case typeObject:
		c, fieldPath := from.entry.child(s), from.path.field(s)
		if c == nil {
			l.reportUnknownField(from.entry, &yaml.Node{Value: s, Line: n.Line, Column: n.Column}, fieldPath)
			return pointerStep{}, false
		}
		if !c.existsIn(l.release) {
			l.reportUnavailable(n, fieldPath, c, fieldPath.String(), l.legacyHintForField(fieldPath, n))
			return pointerStep{}, false
		}
		return pointerStep{c, fieldPath}, true
	}

	return pointerStep{}, false
}
