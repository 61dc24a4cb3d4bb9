package diff

import (
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Limits on input size. A full config has about 2,000 values and 12 levels, but YAML aliases can expand one page into more
// values than fit in memory.
const (
	maxValues = 500_000
	maxDepth  = 200
)

type valueKind int8

const (
	kindNull valueKind = iota
	kindScalar
	kindList
	kindDict
)

// value is a YAML value with its aliases and merges resolved.
type value struct {
	kind  valueKind
	node  *yaml.Node // source node; nil for a synthesized value
	keys  []string   // dict keys in source order
	dict  map[string]*value
	items []*value // list elements
}

func (v *value) isNull() bool { return v == nil || v.kind == kindNull }

// isEmpty reports whether v is null, or an empty string, list or dict.
func (v *value) isEmpty() bool {
	return v.isNull() || len(v.items) == 0 && len(v.dict) == 0 && v.text() == ""
}

// get returns the value of a key, or nil if it is missing or v is not a dict.
func (v *value) get(key string) *value {
	if v == nil {
		return nil
	}
	return v.dict[key]
}

// text returns the text of a scalar, or "" for other values.
func (v *value) text() string {
	if v == nil || v.kind != kindScalar {
		return ""
	}
	return v.node.Value
}

type document struct {
	kind, apiVersion, name string
	root                   *value
}

func (d *document) id() string { return d.kind + "\x00" + d.apiVersion + "\x00" + d.name }

// v1alpha1Kind is the pseudo-kind of the document that has no kind field.
const v1alpha1Kind = "v1alpha1"

// buildTrees parses a config. Empty text yields no documents.
func buildTrees(text []byte) (docs []document, err error) {
	nodes, err := yamlnode.Parse(string(text), yamlnode.Stored)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "machine config: %w", err)
	}
	b := treeBuilder{}
	for _, node := range nodes {
		root, err := b.build(node, 0)
		if err != nil {
			return nil, err
		}
		if root.kind != kindDict {
			return nil, fleet.Errorf(fleet.Invalid, "machine config: line %d: a document must be a map", node.Line).
				WithHint("a machine config starts with `version: v1alpha1`, or with `apiVersion:` and `kind:`")
		}
		docs = append(docs, newDocument(root))
	}
	return docs, nil
}

// newDocument reads a document's kind, API version and name. Documents with the same identity are later paired by order.
func newDocument(root *value) document {
	d := document{kind: root.get("kind").text(), apiVersion: root.get("apiVersion").text(), root: root}
	if d.kind == "" {
		d.kind, d.apiVersion = v1alpha1Kind, ""
		return d
	}
	d.name = root.get("name").text()
	return d
}

// treeBuilder converts YAML nodes to values, and counts them to enforce maxValues.
type treeBuilder struct{ count int }

func (b *treeBuilder) build(n *yaml.Node, depth int) (*value, error) {
	if b.count++; b.count > maxValues || depth > maxDepth {
		return nil, fleet.Errorf(fleet.Invalid, "machine config: line %d: too many values or nesting levels", n.Line)
	}
	switch n.Kind {
	case yaml.AliasNode:
		return b.build(n.Alias, depth+1)
	case yaml.SequenceNode:
		v := &value{kind: kindList, node: n, items: make([]*value, 0, len(n.Content))}
		for _, c := range n.Content {
			item, err := b.build(c, depth+1)
			if err != nil {
				return nil, err
			}
			v.items = append(v.items, item)
		}
		return v, nil
	case yaml.MappingNode:
		return b.buildMapping(n, depth)
	case yaml.ScalarNode:
		if n.ShortTag() == "!!null" {
			return &value{node: n}, nil
		}
		return &value{kind: kindScalar, node: n}, nil
	}

	return &value{node: n}, nil
}

func (b *treeBuilder) buildMapping(n *yaml.Node, depth int) (*value, error) {
	v := &value{kind: kindDict, node: n, dict: make(map[string]*value, len(n.Content)/2)}
	var merges []*value
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, node := n.Content[i], n.Content[i+1]
		child, err := b.build(node, depth+1)
		if err != nil {
			return nil, err
		}
		if key.Kind == yaml.AliasNode {
			key = key.Alias
		}
		if key.Kind != yaml.ScalarNode {
			return nil, fleet.Errorf(fleet.Invalid, "machine config: line %d: a key must be a string", key.Line)
		}
		if key.ShortTag() == "!!merge" {
			merges = append(merges, child)
			continue
		}
		if _, duplicate := v.dict[key.Value]; !duplicate {
			v.keys = append(v.keys, key.Value)
		}
		v.dict[key.Value] = child
	}

	for _, m := range merges {
		v.merge(m)
	}
	return v, nil
}

// merge implements YAML's <<. It copies the keys that v lacks from a map or a list of maps.
func (v *value) merge(from *value) {
	for _, item := range from.items {
		v.merge(item)
	}
	for _, key := range from.keys {
		if _, own := v.dict[key]; !own {
			v.keys = append(v.keys, key)
			v.dict[key] = from.dict[key]
		}
	}
}

// toPlain converts v to the types that encoding/json uses. It does not redact secrets.
func (v *value) toPlain() any {
	if v == nil {
		return nil
	}
	switch v.kind {
	case kindList:
		return lists.Map(v.items, (*value).toPlain)
	case kindDict:
		out := make(map[string]any, len(v.dict))
		for key, item := range v.dict {
			out[key] = item.toPlain()
		}
		return out
	case kindScalar:
		return v.scalarValue()
	}
	return nil
}

// scalarValue returns a string, bool or number. Values that JSON cannot represent (dates, .inf, binary) stay strings.
func (v *value) scalarValue() any {
	switch v.node.ShortTag() {
	case "!!bool", "!!int":
		var out any
		if v.node.Decode(&out) == nil {
			return out
		}
	case "!!float":
		var out float64
		if v.node.Decode(&out) == nil && !strings.ContainsAny(v.node.Value, "nN") {
			return out
		}
	}
	return v.node.Value
}
