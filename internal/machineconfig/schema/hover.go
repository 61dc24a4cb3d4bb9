package schema

import (
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// Hover describes the kind or field whose key or value is at a position. Line and column are 1-based, and columns count characters.
func Hover(text []byte, line, column int, version string) (client.FieldInfo, bool) {
	t := loadTable()
	r := t.findRelease(version)
	cur, ok := cursorFromNodes(text, line, column)
	if !ok {
		cur, ok = cursorFromLine(text, line, column)
	}
	if !ok {
		return client.FieldInfo{}, false
	}
	if len(cur.path) == 1 && cur.path[0] == "kind" {
		cur.path = nil // describe the document, not its kind field
	}
	e, fieldPath, ok := t.lookupCursor(cur, releaseWithKind(t, cur.kind, r))
	if !ok {
		return client.FieldInfo{}, false
	}
	return t.describe(cur.kind, fieldPath.String(), e, r), true
}

// releaseWithKind returns r if it has the kind, and otherwise the last release that does. This lets Hover describe documents
// that are too new.
func releaseWithKind(t *table, kind string, r release) release {
	if e := t.findKind(kind); e != nil && !e.existsIn(r) {
		return e.releases[len(e.releases)-1].to
	}
	return r
}

// cursorFromNodes locates a position in a text that parses.
func cursorFromNodes(text []byte, line, column int) (cursor, bool) {
	docs, failure := parseMasked(text, yamlnode.Patch)
	if failure != nil {
		return cursor{}, false
	}
	for _, doc := range docs {
		if path, ok := findPathAt(doc, nil, line, column, 0); ok {
			return cursor{kind: documentKind(doc), path: path}, true
		}
	}
	return cursor{}, false
}

// findPathAt returns the path of the key or value under n that covers a position.
func findPathAt(n *yaml.Node, path []string, line, column, depth int) ([]string, bool) {
	if depth > 100 {
		return nil, false
	}
	switch n.Kind {
	case yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			fieldPath := append(path[:len(path):len(path)], n.Content[i].Value)
			if coversPosition(n.Content[i], line, column) {
				return fieldPath, true
			}
			if found, ok := findPathAt(n.Content[i+1], fieldPath, line, column, depth+1); ok {
				return found, true
			}
		}
	case yaml.SequenceNode:
		for _, item := range n.Content {
			if found, ok := findPathAt(item, append(path[:len(path):len(path)], "[]"), line, column, depth+1); ok {
				return found, true
			}
		}
	case yaml.ScalarNode:
		return path, coversPosition(n, line, column)
	}

	return nil, false
}

// coversPosition reports whether a scalar covers a position. It considers only the first line of a multi-line scalar.
func coversPosition(n *yaml.Node, line, column int) bool {
	width := utf8.RuneCountInString(n.Value)
	if n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0 {
		width += 2
	}
	return n.Kind == yaml.ScalarNode && n.Line == line && n.Column <= column && column <= n.Column+width
}

// cursorFromLine locates the key on a line of a text that does not parse.
func cursorFromLine(text []byte, line, column int) (cursor, bool) {
	lines := strings.Split(string(text), "\n")
	if line < 1 || line > len(lines) {
		return cursor{}, false
	}
	r := parseBlockLine(strings.TrimRight(lines[line-1], "\r"))
	if !r.hasKey || column <= r.indent {
		return cursor{}, false
	}
	return locateCursor(text, line, max(column, r.indent+utf8.RuneCountInString(r.key)+3)), true
}
