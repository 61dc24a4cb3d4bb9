package machineconfig

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// diagnoseLoadError maps an error of the library's loader to a line of the original patch. text is the YAML that the library
// parsed; nodes is the same content with the original positions.
func diagnoseLoadError(cause error, text string, nodes []*yaml.Node) error {
	lines := newLineMap(text, nodes)
	message := cause.Error()
	doc := nodes[0]
	if m := documentLine.FindStringSubmatch(message); m != nil {
		doc = documentAt(nodes, lines.original(m[1]))
	}

	kind := yamlnode.Text(doc, "kind")
	switch {
	case errors.Is(cause, configloader.ErrNoConfig):
		return errorAtNode(doc, "", "a document with only a kind has no effect").WithHint("add apiVersion: v1alpha1 and the fields to change, or remove the document")
	case strings.HasSuffix(message, "missing kind"):
		return errorAtNode(doc, "", "the document has no kind, machine: or cluster:").
			WithHint("%s", missingKindHint)
	case strings.HasSuffix(message, "missing apiVersion"):
		return errorAtNode(doc, "", "document %s has no apiVersion", kind).WithHint("set apiVersion: v1alpha1")
	case strings.HasSuffix(message, "not registered"):
		return errorAtNode(doc, "", "unknown document %s %s", yamlnode.Text(doc, "apiVersion"), kind).
			WithHint("apiVersion must be v1alpha1; check kind against the reference for this Talos version")
	case strings.Contains(message, unknownKeysFound):
		return diagnoseUnknownKey(cause, doc)
	case strings.Contains(message, "null value is not allowed"):
		return diagnoseNullError(message, lines)
	case strings.Contains(message, "patch delete statements"):
		return diagnoseDeleteError(message, doc)
	}

	if m := constructErrors.FindStringSubmatch(message); m != nil {
		return diagnoseTypeError(m[1], doc, lines)
	}
	return errorAtNode(doc, "", "%s", stripYAMLValues(message))
}

var (
	documentLine    = regexp.MustCompile(`\(line (\d+)\)|statements at line (\d+)`)
	constructErrors = regexp.MustCompile(`(?s)construct errors: (.*)`)
	constructError  = regexp.MustCompile(`(?s)^(?:line (\d+)|<unknown position>): (.*)$`)
	cannotConstruct = regexp.MustCompile("(?s)cannot construct !!(\\w+)(?: `.*`)? into (.+)")
	nullValue       = regexp.MustCompile(`null value is not allowed at "([^"]*)" \(line (\d+)\)`)
	quotedValue     = regexp.MustCompile("`[^`]*`")
)

const unknownKeysFound = "unknown keys found during decoding:\n"

// stripYAMLValues removes quoted values from an error message of the YAML library. The library truncates values, and redaction
// would not recognize half a secret.
func stripYAMLValues(message string) string {
	return quotedValue.ReplaceAllString(message, "the value")
}

// lineMap maps lines of the text that the library parsed to lines of the original patch.
type lineMap map[int]int

func (m lineMap) original(line string) int {
	n, _ := strconv.Atoi(line)
	for ; n > 0; n-- {
		if original, ok := m[n]; ok {
			return original
		}
	}
	return 1
}

func newLineMap(text string, nodes []*yaml.Node) lineMap {
	m := lineMap{}
	read, err := parseYAML(text)
	if err != nil || len(read) != len(nodes) {
		return m
	}
	for i := range read {
		m.addNodes(read[i], nodes[i])
	}
	return m
}

func (m lineMap) addNodes(read, original *yaml.Node) {
	if _, ok := m[read.Line]; !ok {
		m[read.Line] = original.Line
	}
	for i := range min(len(read.Content), len(original.Content)) {
		m.addNodes(read.Content[i], original.Content[i])
	}
}

// documentAt returns the last document that starts at or before line.
func documentAt(nodes []*yaml.Node, line int) *yaml.Node {
	doc := nodes[0]
	for _, n := range nodes {
		if n.Line <= line {
			doc = n
		}
	}
	return doc
}

func diagnoseTypeError(list string, doc *yaml.Node, lines lineMap) error {
	first, more, _ := strings.Cut(list, "; line ")
	m := constructError.FindStringSubmatch(first)
	if m == nil {
		return errorAtNode(doc, "", "%s", stripYAMLValues(first))
	}
	line, message, hint := lines.original(m[1]), m[2], ""
	if c := cannotConstruct.FindStringSubmatch(message); c != nil {
		message, hint = fmt.Sprintf("found %s, expected %s", describeYAMLTag(c[1]), describeGoType(c[2])), genericHint
	}
	n, path := findValueOnLine(doc, "", line)
	if n == nil {
		n = &yaml.Node{Line: line, Column: 1}
	}
	e := errorAtNode(n, path, "%s", stripYAMLValues(message))
	if more != "" {
		hint = strings.TrimPrefix(hint+"; more errors follow", "; ")
	}
	return e.WithHint("%s", hint)
}

// findValueOnLine returns the first value that starts on a line, and its path.
func findValueOnLine(n *yaml.Node, path string, line int) (*yaml.Node, string) {
	for i, child := range n.Content {
		p := path
		switch {
		case n.Kind == yaml.SequenceNode:
			p = elementPath(path, i)
		case i%2 == 0:
			continue
		default:
			p = keyPath(path, n.Content[i-1].Value)
		}
		if len(child.Content) == 0 {
			if child.Line == line {
				return child, p
			}
			continue
		}
		if found, foundPath := findValueOnLine(child, p, line); found != nil {
			return found, foundPath
		}
		if child.Line == line {
			return child, p
		}
	}

	return nil, ""
}

func describeYAMLTag(tag string) string {
	if w, ok := map[string]string{"str": "text", "int": "a number", "float": "a number", "bool": "true or false", "seq": "a list", "map": "a map", "null": "nothing"}[tag]; ok {
		return w
	}
	return tag
}

func describeGoType(typ string) string {
	switch {
	case strings.HasPrefix(typ, "int"), strings.HasPrefix(typ, "uint"):
		return "an integer"
	case typ == "bool":
		return "true or false"
	case typ == "string":
		return "text"
	case typ == "time.Duration":
		return "a duration such as 1h30m"
	case strings.HasPrefix(typ, "[]"), strings.HasSuffix(typ, "List"):
		return "a list"
	case strings.HasPrefix(typ, "map["), strings.HasSuffix(typ, "Config"), strings.HasSuffix(typ, "Spec"):
		return "a map"
	}
	return typ[strings.LastIndexByte(typ, '.')+1:]
}

func diagnoseNullError(message string, lines lineMap) error {
	m := nullValue.FindStringSubmatch(message)
	if m == nil {
		return fleet.Errorf(fleet.Invalid, "%s", stripYAMLValues(message))
	}
	return errorAtNode(&yaml.Node{Line: lines.original(m[2]), Column: 1}, m[1], "missing value").WithHint("remove the line, or set a value")
}

func diagnoseDeleteError(message string, doc *yaml.Node) error {
	n := findKey(doc, "$patch")
	if n == nil {
		n = doc
	}
	reason := message[strings.LastIndex(message, ": ")+2:]
	return errorAtNode(n, "", "$patch: delete: %s", reason).
		WithHint("delete a document by apiVersion, kind and name (if any); a list element by its first key, next to $patch; a key by its path")
}

// findKey searches n recursively for a mapping key.
func findKey(n *yaml.Node, key string) *yaml.Node {
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 && child.Value == key {
			return child
		}
		if found := findKey(child, key); found != nil {
			return found
		}
	}
	return nil
}

// diagnoseUnknownKey returns an error that points to the first unknown key in doc.
func diagnoseUnknownKey(cause error, doc *yaml.Node) error {
	var tree yaml.Node
	_, list, _ := strings.Cut(cause.Error(), unknownKeysFound)
	if err := yamlnode.Unmarshal([]byte(list), &tree, yamlnode.Stored); err == nil && len(tree.Content) == 1 {
		if n, path := findFirstUnknownKey(tree.Content[0], doc, ""); n != nil {
			return errorAtNode(n, path, "no such field").WithHint("%s", genericHint)
		}
	}
	return errorAtNode(doc, "", "a field is unknown to Talos")
}

// findFirstUnknownKey walks n along the library's tree of unknown keys. That tree omits known siblings and list elements.
func findFirstUnknownKey(unknown, n *yaml.Node, path string) (*yaml.Node, string) {
	switch {
	case unknown.Kind == yaml.MappingNode && n.Kind == yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			key := n.Content[i]
			below := yamlnode.Get(unknown, key.Value)
			if below == nil {
				continue
			}
			if coversNode(below, n.Content[i+1]) && (path != "" || !slices.Contains(v1alpha1Keys(), key.Value)) {
				return key, keyPath(path, key.Value)
			}
			if found, foundPath := findFirstUnknownKey(below, n.Content[i+1], keyPath(path, key.Value)); found != nil {
				return found, foundPath
			}
		}
	case unknown.Kind == yaml.SequenceNode && n.Kind == yaml.SequenceNode:
		for i, e := range n.Content {
			for _, u := range unknown.Content {
				if found, foundPath := findFirstUnknownKey(u, e, elementPath(path, i)); found != nil {
					return found, foundPath
				}
			}
		}
	}

	return nil, ""
}

// coversNode reports whether the tree of unknown keys contains all of n. If so, the key of n itself is unknown.
func coversNode(unknown, n *yaml.Node) bool {
	if unknown.Kind != n.Kind || len(unknown.Content) != len(n.Content) {
		return unknown.Kind != yaml.MappingNode && unknown.Kind != yaml.SequenceNode || n.Kind == yaml.AliasNode
	}
	for i := range n.Content {
		j := i
		if n.Kind == yaml.MappingNode {
			key := n.Content[i&^1].Value
			j = slices.IndexFunc(unknown.Content, func(k *yaml.Node) bool { return k.Value == key })
			if j < 0 {
				return false
			}
			j += i & 1
		}
		if !coversNode(unknown.Content[j], n.Content[i]) {
			return false
		}
	}
	return true
}

// parseUnknownKeys returns the paths of the unknown keys in a library error, without list indexes.
func parseUnknownKeys(cause error) []string {
	_, list, found := strings.Cut(cause.Error(), unknownKeysFound)
	var tree yaml.Node
	if !found || yamlnode.Unmarshal([]byte(list), &tree, yamlnode.Stored) != nil || len(tree.Content) != 1 {
		return nil
	}
	var out []string
	var walk func(n *yaml.Node, path string)
	walk = func(n *yaml.Node, path string) {
		if n.Kind != yaml.MappingNode {
			out = append(out, path)
			return
		}
		for i := 0; i+1 < len(n.Content); i += 2 {
			walk(n.Content[i+1], keyPath(path, n.Content[i].Value))
		}
	}
	walk(tree.Content[0], "")
	return out
}
