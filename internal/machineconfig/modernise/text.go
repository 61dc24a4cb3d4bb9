package modernise

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

type parsedPatch struct {
	docs        []*document // strategic merge
	ops         []*yaml.Node
	isJSONPatch bool
	vars        variableMask
	// rawComments holds all comments, wherever they appear.
	rawComments []string
}

// document is one document of the old or the new patch.
type document struct {
	kind, name   string // kind is "" for the v1alpha1 document
	raw          string // original text, used if the document is untouched
	separator    string // the preceding "---" line, perhaps with a comment
	root         *yaml.Node
	touched      bool
	controlPlane bool // goes to Result.ControlPlane
	fromSource   bool // part of the old patch
	keptOwnValue bool // a legacy field would have replaced one of its values
}

func (d *document) id() string {
	if d.kind == "" {
		return "v1alpha1"
	}
	return strings.TrimSpace(d.kind + " " + d.name)
}

// variableMask replaces the ${names} of a patch during parsing with words that are safe anywhere in YAML.
type variableMask struct {
	prefix string
	texts  []string // original references by index, such as "${vlan}"
}

var variableRef = regexp.MustCompile(`\$\$\{|\$\{[^}\n]*\}`)

func (v *variableMask) mask(text string) string {
	v.prefix = "zqv"
	for strings.Contains(text, v.prefix) {
		v.prefix += "q"
	}
	seen := map[string]int{}
	return variableRef.ReplaceAllStringFunc(text, func(s string) string {
		i, known := seen[s]
		if !known {
			i = len(v.texts)
			seen[s] = i
			v.texts = append(v.texts, s)
		}
		return v.prefix + strconv.Itoa(i) + "z"
	})
}

func (v *variableMask) unmask(text string) string {
	for i, s := range v.texts {
		text = strings.ReplaceAll(text, v.prefix+strconv.Itoa(i)+"z", s)
	}
	return text
}

// hasVariable reports whether text contains a masked variable.
func (v *variableMask) hasVariable(text string) bool {
	return len(v.texts) > 0 && strings.Contains(text, v.prefix)
}

func parsePatch(text string) (*parsedPatch, error) {
	src := &parsedPatch{}
	masked := src.vars.mask(strings.ReplaceAll(text, "\r\n", "\n"))
	line := 0
	for _, chunk := range splitDocuments(masked) {
		root, err := parseDocument(chunk.text, line)
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "patch: %s", src.vars.unmask(err.Error())).
				WithHint("a patch is a strategic merge patch or RFC 6902, in YAML or JSON")
		}
		line += strings.Count(chunk.separator, "\n") + strings.Count(chunk.text, "\n")
		if err := src.addDocument(chunk, root); err != nil {
			return nil, err
		}
	}
	return src, nil
}

func (p *parsedPatch) addDocument(c chunk, root *yaml.Node) error {
	doc := &document{raw: c.text, separator: c.separator, root: root}
	p.collectComments(c, root)
	switch {
	case root == nil: // comments only
	case root.Kind == yaml.SequenceNode:
		p.isJSONPatch = true
		p.ops = append(p.ops, root.Content...)
		return nil
	case root.Kind != yaml.MappingNode:
		return fleet.Errorf(fleet.Invalid, "patch: line %d: expected a map or a list of operations, got %q", root.Line, p.vars.unmask(root.Value))
	default:
		if root.Style&yaml.FlowStyle != 0 {
			p.vars.dropQuotes(root)
		}
		doc.kind, doc.name, doc.fromSource = yamlnode.Text(root, "kind"), yamlnode.Text(root, "name"), true
	}
	p.docs = append(p.docs, doc)
	return nil
}

// collectComments records the comments of nodes, and whole comment lines that the parser may have dropped.
func (p *parsedPatch) collectComments(c chunk, root *yaml.Node) {
	p.rawComments = appendComments(root, p.rawComments)
	var texts []string
	var walk func(n *yaml.Node)
	walk = func(n *yaml.Node) {
		if n == nil {
			return
		}
		if n.Kind == yaml.ScalarNode && strings.Contains(n.Value, "\n") {
			for line := range strings.Lines(n.Value) {
				texts = append(texts, strings.TrimSpace(line))
			}
		}
		for _, child := range n.Content {
			walk(child)
		}
	}
	walk(root)

	for line := range strings.Lines(c.separator + c.text) {
		line = strings.TrimSpace(line)
		if after, ok := strings.CutPrefix(line, "--- #"); ok {
			line = "#" + after
		}
		if strings.HasPrefix(line, "#") && !slices.Contains(texts, line) {
			p.rawComments = append(p.rawComments, line)
		}
	}
}

func (p *parsedPatch) isBlank() bool {
	for _, d := range p.docs {
		if d.root != nil {
			return false
		}
	}
	return len(p.ops) == 0
}

type chunk struct{ separator, text string }

// splitDocuments splits text at YAML document markers. No line inside a document can start with "---".
func splitDocuments(text string) []chunk {
	var out []chunk
	cur := chunk{}
	for line := range strings.Lines(text) {
		if bare := strings.TrimRight(line, "\n"); bare == "---" || strings.HasPrefix(bare, "--- ") {
			if cur.separator != "" || strings.TrimSpace(cur.text) != "" {
				out = append(out, cur)
				cur = chunk{}
			}
			cur = chunk{separator: cur.text + line}
			continue
		}
		cur.text += line
	}
	return append(out, cur)
}

// parseDocument parses one document, or returns nil if it is empty. Node lines count from the start of the patch.
func parseDocument(text string, lineOffset int) (*yaml.Node, error) {
	var doc yaml.Node
	if err := yamlnode.Unmarshal([]byte(text), &doc, yamlnode.Stored); err != nil {
		if IsBlank(text) {
			return nil, nil
		}
		if node, ok := parseJSON(text); ok {
			return node, nil
		}
		return nil, fmt.Errorf("%s%w", documentErrorPrefix(lineOffset), err)
	}
	if doc.Kind != yaml.DocumentNode || len(doc.Content) == 0 || doc.Content[0].Tag == "!!null" {
		return nil, nil
	}
	root := doc.Content[0]
	root.HeadComment = joinComments(doc.HeadComment, root.HeadComment)
	root.FootComment = joinComments(root.FootComment, doc.FootComment)
	return expandAliases(root, lineOffset), nil
}

func documentErrorPrefix(lineOffset int) string {
	if lineOffset == 0 {
		return ""
	}
	return fmt.Sprintf("in the document after line %d: ", lineOffset)
}

// parseJSON parses JSON that is invalid YAML because it is indented with tabs.
func parseJSON(text string) (*yaml.Node, bool) {
	var b bytes.Buffer
	if err := json.Indent(&b, []byte(text), "", "  "); err != nil {
		return nil, false
	}
	var doc yaml.Node
	if err := yamlnode.Unmarshal(b.Bytes(), &doc, yamlnode.Stored); err != nil || len(doc.Content) == 0 {
		return nil, false
	}
	return doc.Content[0], true
}

// expandAliases returns a copy of n with aliases and merge keys resolved, since they cannot cross documents. It adds lineOffset
// to all lines.
func expandAliases(n *yaml.Node, lineOffset int) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		target := expandAliases(n.Alias, lineOffset)
		target.Line = n.Line + lineOffset
		return target
	}

	c := *n
	c.Anchor, c.Content, c.Line = "", nil, n.Line+lineOffset
	for _, child := range n.Content {
		c.Content = append(c.Content, expandAliases(child, lineOffset))
	}

	if c.Kind == yaml.MappingNode {
		resolveMergeKeys(&c)
	}
	return &c
}

func resolveMergeKeys(m *yaml.Node) {
	_, from := yamlnode.Delete(m, "<<")
	if from == nil {
		return
	}
	sources := []*yaml.Node{from}
	if from.Kind == yaml.SequenceNode {
		sources = from.Content
	}
	for _, s := range sources {
		for _, p := range keyValuePairs(s) {
			if yamlnode.KeyIndex(m, p[0].Value) < 0 {
				m.Content = append(m.Content, p[0], p[1])
			}
		}
	}
}

// encode returns the original text if the document is untouched.
func (d *document) encode() (string, error) {
	if !d.touched {
		return d.raw, nil
	}
	var b bytes.Buffer
	dump, err := yaml.NewDumper(&b, yaml.WithV3Defaults(), yaml.WithIndent(2), yaml.WithLineWidth(-1))
	if err != nil {
		return "", err
	}
	if err := dump.Dump(d.root); err != nil {
		return "", err
	}
	if err := dump.Close(); err != nil {
		return "", err
	}
	return b.String(), nil
}
