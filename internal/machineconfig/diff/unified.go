package diff

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/textdiff"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/linediff"
)

// maxLinePairs is the size above which Unified uses Talos' diff, which needs no table of all pairs of lines.
const maxLinePairs = 1_000_000

// Unified compares two machine configs like diff -u. It first normalizes both: it sorts documents and fields, and drops comments
// and unset values. Secrets are replaced with numbered labels, so that changes remain visible. The result is "" if both configs
// mean the same.
func Unified(old, new []byte) (string, error) {
	if bytes.Equal(old, new) {
		return "", nil
	}
	a, err := buildTrees(old)
	if err != nil {
		return "", err
	}

	b, err := buildTrees(new)
	if err != nil {
		return "", err
	}
	n := normalizer{newMasker(nil, a, b)}
	before, err := n.formatConfig(a, b)
	if err != nil {
		return "", err
	}

	after, err := n.formatConfig(b, a)
	if err != nil {
		return "", err
	}
	if strings.Count(before, "\n")*strings.Count(after, "\n") > maxLinePairs {
		return textdiff.Diff(before, after)
	}
	return linediff.Unified(before, after)
}

// normalizer writes configs in a canonical form, so that equivalent configs have the same text.
type normalizer struct {
	mask *masker
}

// formatConfig formats docs. It omits an unset field unless the field is set in other.
func (n *normalizer) formatConfig(docs, other []document) (string, error) {
	docs = slices.Clone(docs)
	others := map[string]*value{}
	for _, d := range other {
		others[d.id()] = d.root
	}

	slices.SortStableFunc(docs, func(a, b document) int {
		if slices.Contains(orderedKinds, a.kind) && a.kind == b.kind {
			return 0
		}
		first := func(d document) int { return min(1, len(strings.TrimPrefix(d.kind, v1alpha1Kind))) }
		return cmp.Or(cmp.Compare(first(a), first(b)), cmp.Compare(a.id(), b.id()))
	})
	var out strings.Builder
	for i, d := range docs {
		if i > 0 {
			out.WriteString("---\n")
		}
		text, err := yaml.Marshal(n.toNode(shapes()[d.kind], "", d.root, others[d.id()]))
		if err != nil {
			return "", fmt.Errorf("write %s: %w", d.kind, err)
		}
		out.Write(text)
	}

	return out.String(), nil
}

func (n *normalizer) toNode(s *shape, name string, v, other *value) *yaml.Node {
	switch {
	case v.isNull():
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"}
	case s != nil && s.secret && !(v.kind == kindScalar && v.text() == ""):
		return newStringValue(n.mask.labelValue(v.toPlain())).node
	case v.kind == kindDict:
		return n.dictToNode(s, v, other)
	case v.kind == kindList:
		return n.listToNode(s, name, v, other)
	}

	if strings.HasPrefix(v.text(), "-----BEGIN ") {
		v = newStringValue(strings.TrimSpace(v.text()) + "\n")
	}
	text := n.mask.maskText(v.text())
	if s.isUntyped() && isSecretAnywhere(name) && !notSecret[strings.ToLower(v.text())] {
		text = n.mask.label(v.text())
	}

	if text != v.text() {
		return newStringValue(text).node
	}
	node := *v.node
	node.Anchor, node.HeadComment, node.LineComment, node.FootComment = "", "", "", ""

	if node.Tag == "!!str" || node.Tag == "" {
		node.Style &= yaml.LiteralStyle
		if node.Tag == "" && v.node.ShortTag() == "!!str" {
			node.Tag = "!!str"
		}
	}
	return &node
}

func newStringValue(text string) *value {
	var node yaml.Node
	node.SetString(text)
	return &value{kind: kindScalar, node: &node}
}

func (n *normalizer) dictToNode(s *shape, v, other *value) *yaml.Node {
	out := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
	for _, key := range unionKeys(s, v, nil) {
		item := v.dict[key]
		if field := s.field(key); s != nil && s.mode == modeObject && field != nil && field.isUnset(item) && field.isUnset(other.get(key)) {
			continue
		}
		out.Content = append(out.Content, newStringValue(n.mask.maskText(key)).node, n.toNode(s.field(key), key, item, other.get(key)))
	}
	return out
}

func (n *normalizer) listToNode(s *shape, name string, v, other *value) *yaml.Node {
	items := v.items
	if s != nil && s.mode == modeList && (s.list.set || s.list.key != "") && !s.list.ordered {
		items = slices.Clone(items)
		if _, ok := indexByKey(s.list.key, v); ok && s.list.key != "" {
			slices.SortStableFunc(items, func(a, b *value) int { return cmp.Compare(a.elementKey(s.list.key), b.elementKey(s.list.key)) })
		} else if s.list.set {
			slices.SortStableFunc(items, func(a, b *value) int { return cmp.Compare(fmt.Sprint(a.toPlain()), fmt.Sprint(b.toPlain())) })
		}
	}
	var counterparts *value
	if s != nil && s.mode == modeList && s.list.key != "" && other != nil {
		counterparts, _ = indexByKey(s.list.key, other)
	}
	out := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq"}
	for _, item := range items {
		var counterpart *value
		if counterparts != nil {
			counterpart = counterparts.dict[item.elementKey(s.list.key)]
		}
		out.Content = append(out.Content, n.toNode(s.field(""), name, item, counterpart))
	}
	return out
}
