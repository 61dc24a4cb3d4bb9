package foreign

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// node is a YAML value with its aliases and merge keys resolved. A nil node is an absent field, and can be read like an
// empty one. Once get was called on a mapping, the importer reports the fields that stay unread.
type node struct {
	im       *importer
	at       fleetfile.Position
	key      string // if it is a field
	yaml     *yaml.Node
	children []*node // fields or items
}

// quotedValue matches a value in a message of the YAML library. It may be a secret that begins with !.
var quotedValue = regexp.MustCompile("(?s)`.*`")

// parse returns the documents of a YAML or JSON text that are not empty.
func (im *importer) parse(file, text string) (docs []*node, err error) {
	roots, err := yamlnode.Parse(text, yamlnode.File)
	if err != nil {
		return nil, fleetfile.ExplainSyntax(file, text, err)
	}
	for _, root := range roots {
		if err := root.Decode(new(any)); err != nil { // repeated keys and wrong tags
			e, _ := errors.AsType[*yaml.LoadError](err)
			e = cmp.Or(e, &yaml.LoadError{Message: err.Error()})
			return nil, errorAt(fleetfile.Position{File: file, Line: max(e.Mark.Line, 1)}, "invalid YAML: %s", quotedValue.ReplaceAllString(e.Message, "…"))
		}
		docs = append(docs, im.newNode(file, root))
	}
	return docs, nil
}

// checkNotEncrypted refuses encrypted values outside the fields with the given key, because the output would show them.
func checkNotEncrypted(except string, nodes ...*node) error {
	for _, n := range nodes {
		if n.key == except || n.key == "sops" {
			continue
		}
		if strings.HasPrefix(n.yaml.Value, "ENC[") {
			return errorAt(n.at, "%s is encrypted, and this field cannot be secret: import a decrypted copy of the file", n.name())
		}
		if err := checkNotEncrypted(except, n.children...); err != nil {
			return err
		}
	}
	return nil
}

// parseOne returns the fields of all documents of a text as one mapping.
func (im *importer) parseOne(path, text string) (*node, error) {
	root := im.newNode(path, &yaml.Node{Kind: yaml.MappingNode, Line: 1})
	docs, err := im.parse(path, text)
	for _, doc := range docs {
		if !doc.is(yaml.MappingNode) {
			return nil, errorAt(doc.at, "expected a mapping (NAME: VALUE)")
		}
		root.children = append(root.children, doc.children...)
	}
	return root, err
}

// atNode gives an error the position of n, unless it has one.
func atNode(n *node, err error) error {
	if _, ok := errors.AsType[fleetfile.Problems](err); ok || err == nil {
		return err
	}
	return fleetfile.Problems{{At: n.at, Err: err}}
}

func (im *importer) newNode(file string, y *yaml.Node) *node {
	if y.Kind == yaml.AliasNode {
		return im.newNode(file, y.Alias)
	}
	n := &node{im: im, at: fleetfile.Position{File: file, Line: y.Line}, yaml: y}
	var merged []*node
	for i, content := range y.Content {
		if y.Kind == yaml.MappingNode && i%2 == 0 {
			continue
		}
		child := im.newNode(file, content)
		if y.Kind == yaml.MappingNode {
			child.key, child.at.Line = im.newNode(file, y.Content[i-1]).yaml.Value, y.Content[i-1].Line
		}
		if child.key != "<<" {
			n.children = append(n.children, child)
			continue
		}
		for _, source := range child.items() {
			merged = append(merged, source.children...)
		}
	}
	for _, field := range merged {
		if n.find(field.key) == nil {
			n.children = append(n.children, field)
		}
	}
	return n
}

func (n *node) is(kind yaml.Kind) bool { return n != nil && n.yaml.Kind == kind }

// find returns a field without marking it as read.
func (n *node) find(key string) *node {
	if !n.is(yaml.MappingNode) {
		return nil
	}
	if i := slices.IndexFunc(n.children, func(field *node) bool { return field.key == key }); i >= 0 {
		return n.children[i]
	}
	return nil
}

// lookup returns a nested field without marking anything as read. It returns nil if the field is absent or null.
func (n *node) lookup(path ...string) *node {
	for _, key := range path {
		n = n.find(key)
	}
	if n == nil || n.yaml.Tag == "!!null" {
		return nil
	}
	return n
}

// value returns the scalar that lookup finds, or "".
func (n *node) value(path ...string) string {
	if n = n.lookup(path...); n == nil {
		return ""
	}
	return n.yaml.Value
}

// get is lookup that marks the field as read.
func (n *node) get(key string) *node {
	if n.is(yaml.MappingNode) {
		for _, field := range n.children {
			n.im.fields[field] = n.im.fields[field] || field.key == key
		}
	} else if n != nil {
		n.skip("%s: expected a mapping", n.name())
	}
	return n.lookup(key)
}

// text returns a scalar as it was typed, and reports any other value.
func (n *node) text() string {
	if n == nil {
		return ""
	}
	if !n.is(yaml.ScalarNode) {
		n.skip("%s: expected a single value", n.name())
	}
	return n.yaml.Value
}

// isTrue returns a boolean, and reports any other value.
func (n *node) isTrue() (is bool) {
	if n != nil && yamlnode.Unmarshal([]byte(n.text()), &is, yamlnode.File) != nil {
		n.skip("%s: expected true or false; using false", n.name())
	}
	return is
}

// items returns the items of a list. Any other value counts as a list of one.
func (n *node) items() []*node {
	switch {
	case n == nil:
		return nil
	case n.is(yaml.SequenceNode):
		return n.children
	}
	return []*node{n}
}

func (n *node) descendants() (count int) {
	for _, child := range n.children {
		count += 1 + child.descendants()
	}
	return count
}

func (n *node) name() string { return cmp.Or(n.key, "entry") }

// skip reports that n is not carried over.
func (n *node) skip(format string, args ...any) { n.im.skip(n.at, format, args...) }

// skipFields reports the fields of n that reasons names.
func (n *node) skipFields(reasons map[string]string) {
	for key, reason := range reasons {
		if field := n.get(key); field != nil {
			field.skip("%s: %s", key, reason)
		}
	}
}

// MarshalYAML returns n in block style, without anchors and comments. Scalars keep their quotes.
func (n *node) MarshalYAML() (any, error) {
	out := &yaml.Node{Kind: n.yaml.Kind, Tag: n.yaml.Tag, Value: n.yaml.Value, Style: n.yaml.Style &^ yaml.FlowStyle}
	for _, child := range n.children {
		if n.is(yaml.MappingNode) {
			out.Content = append(out.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: child.key})
		}
		value, _ := child.MarshalYAML()
		out.Content = append(out.Content, value.(*yaml.Node))
	}
	return out, nil
}

// encode returns documents as YAML. They consist of nodes, maps, lists and scalars.
func encode[T any](docs ...T) string {
	texts := make([]string, len(docs))
	for i, doc := range docs {
		text, err := yaml.Dump(doc, yaml.WithIndent(2), yaml.WithCompactSeqIndent(false), yaml.WithLineWidth(-1))
		if err != nil {
			panic(err) // such values always encode
		}
		texts[i] = string(text)
	}
	return strings.Join(texts, "---\n")
}
