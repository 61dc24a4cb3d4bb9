package modernise

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// These helpers work on YAML nodes, because nodes preserve comments and the style of values.

func boolNode(value bool) *yaml.Node {
	text := "false"
	if value {
		text = "true"
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: text}
}

// deleteDirective returns {$patch: delete}.
func deleteDirective() *yaml.Node {
	return yamlnode.Mapping(yamlnode.String("$patch"), yamlnode.String("delete"))
}

// isDelete reports whether n is a mapping with `$patch: delete`.
func isDelete(n *yaml.Node) bool {
	v := yamlnode.Get(n, "$patch")
	return v != nil && v.Value == "delete"
}

// containsDelete reports whether `$patch: delete` occurs anywhere in n.
func containsDelete(n *yaml.Node) bool {
	if n == nil {
		return false
	}
	return isDelete(n) || slices.ContainsFunc(n.Content, containsDelete)
}

func keyValuePairs(m *yaml.Node) [][2]*yaml.Node {
	if m == nil || m.Kind != yaml.MappingNode {
		return nil
	}
	var out [][2]*yaml.Node
	for i := 0; i+1 < len(m.Content); i += 2 {
		out = append(out, [2]*yaml.Node{m.Content[i], m.Content[i+1]})
	}
	return out
}

// parseBool parses a YAML boolean. ok is false for a variable or any other value.
func parseBool(n *yaml.Node) (value, ok bool) {
	if n == nil || n.Kind != yaml.ScalarNode {
		return false, false
	}
	switch strings.ToLower(n.Value) {
	case "true", "yes", "on", "y":
		return true, true
	case "false", "no", "off", "n":
		return false, true
	}
	return false, false
}

// mergeKey sets a key in a mapping. It merges mappings, appends sequences and replaces other values.
func mergeKey(m, key, val *yaml.Node) {
	i := yamlnode.KeyIndex(m, key.Value)
	if i < 0 {
		m.Content = append(m.Content, key, val)
		return
	}
	old := m.Content[i+1]
	switch {
	case old.Kind == yaml.MappingNode && val.Kind == yaml.MappingNode && !isDelete(old) && !isDelete(val):
		for _, p := range keyValuePairs(val) {
			mergeKey(old, p[0], p[1])
		}
	case old.Kind == yaml.SequenceNode && val.Kind == yaml.SequenceNode:
		old.Content = append(old.Content, val.Content...)
	default:
		m.Content[i+1] = val
	}
	m.Content[i].HeadComment = joinComments(m.Content[i].HeadComment, key.HeadComment)
}

// renamedKey returns a key node with the given name and the comments of key, which may be nil.
func renamedKey(key *yaml.Node, name string) *yaml.Node {
	k := yamlnode.String(name)
	if key != nil {
		k.HeadComment, k.LineComment, k.FootComment = key.HeadComment, key.LineComment, key.FootComment
	}
	return k
}

// withText returns a copy of scalar n with new text, and the same comments and position.
func withText(n *yaml.Node, text string) *yaml.Node {
	c := *n
	c.Value, c.Tag, c.Style = text, "!!str", 0
	return &c
}

func joinComments(a, b string) string {
	if a == "" || b == "" || a == b {
		return a + strings.TrimPrefix(b, a)
	}
	return a + "\n" + b
}

// useBlockStyle switches n and its descendants to block style. Moved values must not depend on their parent's style, and a
// variable's closing brace would end a flow mapping.
func useBlockStyle(n *yaml.Node) *yaml.Node {
	if n == nil {
		return nil
	}
	if n.Kind != yaml.ScalarNode && len(n.Content) > 0 {
		n.Style &^= yaml.FlowStyle
	}
	for _, c := range n.Content {
		useBlockStyle(c)
	}
	return n
}

// dropQuotes removes unnecessary quotes from keys and strings, for patches that were JSON.
func (v *variableMask) dropQuotes(n *yaml.Node) {
	if n.Kind == yaml.ScalarNode && n.Tag == "!!str" && !v.hasVariable(n.Value) { // a quoted variable must stay a string, whatever its value
		n.Style = 0
		if strings.Contains(n.Value, "\n") {
			n.Style = yaml.LiteralStyle
		}
	}
	for _, c := range n.Content {
		v.dropQuotes(c)
	}
}
