package yamlnode

import (
	"bytes"
	"iter"
	"slices"

	"go.yaml.in/yaml/v4"
)

// String returns a string scalar.
func String(value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
}

// Mapping returns a mapping of alternating keys and values.
func Mapping(pairs ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Content: pairs}
}

// List returns a sequence.
func List(items ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq", Content: items}
}

// Get follows a path of keys from n, and any aliases on the way or at its end. It returns nil if n is nil or a key is missing.
func Get(n *yaml.Node, path ...string) *yaml.Node {
	for _, key := range path {
		n = Resolve(n)
		i := KeyIndex(n, key)
		if i < 0 {
			return nil
		}
		n = n.Content[i+1]
	}
	return Resolve(n)
}

// Resolve returns the target of an alias, and any other node unchanged.
func Resolve(n *yaml.Node) *yaml.Node {
	if n != nil && n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// Text returns the scalar at path as it was typed. It returns "" for null and for any other kind of node.
func Text(n *yaml.Node, path ...string) string {
	if n = Get(n, path...); n == nil || IsNull(n) {
		return ""
	}
	return n.Value
}

// Items returns the items of the list at path, or nil.
func Items(n *yaml.Node, path ...string) []*yaml.Node {
	if n = Get(n, path...); n == nil || n.Kind != yaml.SequenceNode {
		return nil
	}
	return n.Content
}

// IsNull reports whether a value is omitted or written as null.
func IsNull(n *yaml.Node) bool {
	n = Resolve(n)
	return n != nil && n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null"
}

// Pairs yields the keys and values of a mapping, and nothing for other nodes.
func Pairs(n *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(key, value *yaml.Node) bool) {
		for i := 0; n != nil && n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
			if !yield(n.Content[i], n.Content[i+1]) {
				return
			}
		}
	}
}

// KeyIndex returns the index of a key in a mapping's Content, or -1.
func KeyIndex(n *yaml.Node, key string) int {
	for i := 0; n != nil && n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return i
		}
	}
	return -1
}

// Set makes key the last key of a mapping, with the given value.
func Set(n *yaml.Node, key string, value *yaml.Node) {
	Delete(n, key)
	n.Content = append(n.Content, String(key), value)
}

// Delete removes a key from a mapping. It returns the key and its value, or nils.
func Delete(n *yaml.Node, name string) (key, value *yaml.Node) {
	i := KeyIndex(n, name)
	if i < 0 {
		return nil, nil
	}
	key, value = n.Content[i], n.Content[i+1]
	n.Content = slices.Delete(n.Content, i, i+2)
	return key, value
}

// Clone returns a deep copy of n. Its aliases still point into the original.
func Clone(n *yaml.Node) *yaml.Node {
	if n == nil {
		return nil
	}
	c := *n
	c.Content = nil
	for _, child := range n.Content {
		c.Content = append(c.Content, Clone(child))
	}
	return &c
}

// Encode writes documents with Talos' indentation.
func Encode(docs []*yaml.Node) ([]byte, error) {
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	for _, doc := range docs {
		if err := encoder.Encode(doc); err != nil {
			return nil, err
		}
	}
	err := encoder.Close()
	return out.Bytes(), err
}

// Mappings removes the nodes that are not mappings.
func Mappings(nodes []*yaml.Node) []*yaml.Node {
	return slices.DeleteFunc(nodes, func(n *yaml.Node) bool { return n.Kind != yaml.MappingNode })
}
