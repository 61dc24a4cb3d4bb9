package machineconfig

import (
	"reflect"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
)

// parsedPatch is a patch parsed as far as possible without a server's variables. It is shared and must not be modified.
type parsedPatch struct {
	*template
	static        *expandedPatch // the loaded patch, if it has no variables
	fixedKeys     bool           // no variable affects the keys, and nothing is deleted
	replacedKinds []string       // documents that the patch replaces with v1alpha1 sections
	types         atomic.Pointer[[]reflect.Type]
	// types caches the document types of a strategic merge with fixed keys, after the library has loaded it once.
}

// expandedPatch is a patch with the variables of one server substituted.
type expandedPatch struct {
	nodes []*yaml.Node      // positions refer to the original text
	merge []config.Document // set for a strategic merge
	ops   []jsonPatchOp     // set for RFC 6902
}

// parsePatch parses a patch. The first document decides the format: a map is a strategic merge, and a list is RFC 6902.
func parsePatch(text string) (*parsedPatch, error) {
	t, err := parseTemplate(text)
	if err != nil {
		return nil, err
	}
	p := &parsedPatch{template: t, replacedKinds: kindsReplacedBySections(t.docs)}
	if len(t.refs) > 0 {
		p.fixedKeys = !t.isJSONPatch() && !slices.ContainsFunc(t.docs, hasDynamicKeys)
		return p, checkPatchFormat(t.docs)
	}
	p.static, err = loadExpandedPatch(t.docs, func() (string, error) { return t.text, nil })
	return p, err
}

// expand substitutes the variables and loads the result.
func (p *parsedPatch) expand(v Variables) (*expandedPatch, error) {
	if p.static != nil {
		return p.static, nil
	}
	nodes, err := p.substitute(v)
	if err != nil {
		return nil, err
	}
	if types := p.types.Load(); types != nil {
		if expanded, ok := decodeKnownTypes(nodes, *types); ok {
			return expanded, nil
		}
	}
	expanded, err := loadPatchNodes(nodes)
	if err == nil && p.fixedKeys && len(expanded.merge) == len(nodes) {
		types := make([]reflect.Type, len(expanded.merge))
		for i, d := range expanded.merge {
			types[i] = reflect.TypeOf(d).Elem()
		}
		p.types.Store(&types)
	}
	return expanded, err
}

// hasDynamicKeys reports whether the keys of a document may differ between servers, or whether it deletes something.
func hasDynamicKeys(n *yaml.Node) bool {
	for i, child := range n.Content {
		key := n.Kind == yaml.MappingNode && i%2 == 0
		if key && (child.Value == "$patch" || strings.ContainsFunc(child.Value, func(r rune) bool { return r >= firstMark })) {
			return true
		}
		if child.Kind == yaml.AliasNode || child.Tag == "!!null" || hasDynamicKeys(child) {
			return true
		}
	}
	return false
}

// decodeKnownTypes decodes the documents of a strategic merge directly from their nodes. It skips the library's check for
// unknown keys, which the same keys have already passed. On failure it returns false, and the library reports the error.
func decodeKnownTypes(nodes []*yaml.Node, types []reflect.Type) (expanded *expandedPatch, ok bool) {
	defer func() {
		if recover() != nil {
			expanded, ok = nil, false
		}
	}()
	expanded = &expandedPatch{nodes: nodes}
	for i, n := range nodes {
		target := reflect.New(types[i]).Interface()
		doc, isDocument := target.(config.Document)
		if !isDocument || n.Decode(target) != nil {
			return nil, false
		}
		expanded.merge = append(expanded.merge, doc)
	}
	return expanded, true
}

func loadPatchNodes(nodes []*yaml.Node) (*expandedPatch, error) {
	return loadExpandedPatch(nodes, func() (string, error) { return encodeNodes(nodes) })
}

func (t *template) isJSONPatch() bool { return len(t.docs) > 0 && t.docs[0].Kind == yaml.SequenceNode }

// checkPatchFormat rejects documents that are neither a strategic merge nor RFC 6902.
func checkPatchFormat(docs []*yaml.Node) error {
	for i, d := range docs {
		switch {
		case d.Kind == yaml.MappingNode && (i == 0 || docs[0].Kind == yaml.MappingNode):
		case d.Kind == yaml.SequenceNode && len(docs) == 1:
		case d.Kind == yaml.SequenceNode, docs[0].Kind == yaml.SequenceNode:
			return errorAtNode(d, "", "a JSON patch (RFC 6902) must be a list in a single document").
				WithHint("put its operations into one list, and documents into another patch")
		default:
			return errorAtNode(d, "", "neither a map nor a list").
				WithHint("a patch is a map as in a machine config, or a list of operations (RFC 6902)")
		}
	}
	return nil
}

// loadExpandedPatch loads a patch with the library. text must return the YAML form of nodes.
func loadExpandedPatch(nodes []*yaml.Node, text func() (string, error)) (*expandedPatch, error) {
	expanded := &expandedPatch{nodes: nodes}
	if err := checkPatchFormat(nodes); err != nil || len(nodes) == 0 {
		return expanded, err
	}
	if nodes[0].Kind == yaml.SequenceNode {
		ops, err := parseJSONPatch(nodes[0])
		expanded.ops = ops
		return expanded, err
	}
	s, err := text()
	if err != nil {
		return expanded, err
	}
	p, err := configloader.NewFromBytes([]byte(s), configloader.WithAllowPatchDelete(), configloader.WithNoValidation())
	if err != nil {
		return expanded, diagnoseLoadError(err, s, nodes)
	}
	expanded.merge = p.Documents()
	return expanded, nil
}

func (p *expandedPatch) apply(d *documents) error {
	if len(p.ops) > 0 {
		return d.applyJSONPatch(p.ops)
	}
	if len(p.merge) == 0 {
		return nil
	}
	if err := parse.CheckCopyable(p.merge); err != nil && !d.unchecked {
		return err
	}
	return d.merge(p.merge)
}

func errorAtNode(n *yaml.Node, path, format string, args ...any) *fleet.Error {
	return fleet.MessageAt(fleet.PatchLocation{Line: n.Line, Column: n.Column, Path: path}, fleet.Messagef(format, args...))
}
