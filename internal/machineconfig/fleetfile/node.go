package fleetfile

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// SameYAML reports whether a and b have the same meaning. The order of keys, comments, line ends and anchors do not count, and
// quotes only if they change a type. Numbers are compared as typed, because 1.30 and 1.3 differ in a field that holds a string.
func SameYAML(a, b YAML) bool {
	if a == b {
		return true
	}
	docsA, okA := parseText(string(a))
	docsB, okB := parseText(string(b))
	if !okA || !okB {
		return strings.TrimRight(normalizeLineEnds(string(a)), "\n") == strings.TrimRight(normalizeLineEnds(string(b)), "\n")
	}
	return slices.EqualFunc(docsA, docsB, sameNode)
}

// parsesTo reports whether text is one document with the meaning of n.
func parsesTo(text string, n *yaml.Node) bool {
	docs, ok := parseText(text)
	return ok && len(docs) == 1 && sameNode(docs[0], n)
}

func sameNode(a, b *yaml.Node) bool {
	switch {
	case a.Kind != b.Kind || a.Tag != b.Tag || len(a.Content) != len(b.Content):
		return false
	case a.Kind == yaml.ScalarNode:
		return yamlnode.IsNull(a) || a.Value == b.Value && takesTypeOfVariable(a) == takesTypeOfVariable(b)
	case a.Kind == yaml.SequenceNode:
		return slices.EqualFunc(a.Content, b.Content, sameNode)
	}

	values := make(map[string]*yaml.Node, len(b.Content)/2)
	for key, value := range yamlnode.Pairs(b) {
		values[key.Value] = value
	}
	for key, value := range yamlnode.Pairs(a) {
		if other := values[key.Value]; other == nil || !sameNode(value, other) {
			return false
		}
	}
	return true
}

var numberLike = regexp.MustCompile(`^(0[xo]|[\d+.-])[\d_.eE+-]*$`)

// takesTypeOfVariable reports whether a scalar can become a number or a boolean when its variables are filled in.
func takesTypeOfVariable(n *yaml.Node) bool {
	return n.Style == 0 && strings.Contains(n.Value, "${") && numberLike.MatchString(variable.ReplaceAllString(n.Value, "1"))
}

// isEmpty reports whether n is null, {} or [].
func isEmpty(n *yaml.Node) bool {
	return yamlnode.IsNull(n) || n.Kind != yaml.ScalarNode && len(n.Content) == 0
}

// withoutKeys returns a copy of a mapping without the named keys.
func withoutKeys(n *yaml.Node, names ...string) *yaml.Node {
	rest := *n
	rest.Content = nil
	for key, value := range yamlnode.Pairs(n) {
		if !slices.Contains(names, key.Value) {
			rest.Content = append(rest.Content, key, value)
		}
	}
	return &rest
}

// encodeNode writes n in block style. It keeps comments and text blocks unless the library would change the meaning with them.
func encodeNode(n *yaml.Node) (text string) {
	for _, bare := range []bool{false, true} {
		var out bytes.Buffer
		encoder := yaml.NewEncoder(&out)
		encoder.SetIndent(2)
		if encoder.Encode(blockCopy(n, bare)) != nil || encoder.Close() != nil {
			continue
		}
		if text = out.String(); parsesTo(text, n) {
			break
		}
	}
	return text
}

// blockCopy copies n without anchors and flow style. A bare copy has no comments, and quotes in place of text blocks.
func blockCopy(n *yaml.Node, bare bool) *yaml.Node {
	c := *n
	c.Anchor, c.Style, c.Content = "", n.Style&^yaml.FlowStyle, nil
	if bare {
		c.HeadComment, c.LineComment, c.FootComment = "", "", ""
		if strings.Contains(c.Value, "\n") {
			c.Style = c.Style&yaml.TaggedStyle | yaml.DoubleQuotedStyle
		}
	}
	for _, child := range n.Content {
		c.Content = append(c.Content, blockCopy(child, bare))
	}
	for key, value := range yamlnode.Pairs(&c) {
		if len(value.Content) > 0 && value.LineComment != "" { // in block style, the library writes it only from the key
			key.LineComment, value.LineComment = value.LineComment, ""
		}
	}
	return &c
}
