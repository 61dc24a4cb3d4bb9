package machineconfig

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// A template is a parsed patch whose ${name} references are located but not yet substituted. Substitution changes only scalar
// values, so a variable cannot alter the structure of a document.
//
// Before parsing, each reference is replaced with the same number of private-use characters. YAML accepts them in plain, quoted
// and block scalars, and lines and columns stay the same.
type template struct {
	text string
	refs []varRef       // every ${, in text order
	docs []*yaml.Node   // root of each non-empty document
	uses map[string]int // how often each variable is filled in, including through aliases
}

// varRef is one occurrence of ${ in a patch.
type varRef struct {
	offset   int // byte offset of the first $
	runes    int // number of private-use characters that replace it
	name     string
	escaped  bool // written as $${, a literal ${
	unclosed bool // the } is missing
}

const (
	firstMark = '\U000F0000' // a masked reference starts with firstMark plus its index
	lastMark  = '\U000FFFEF'
	filler    = '\U00100000' // pads the rest of a masked reference
)

// parseTemplate locates the variables in a patch and parses it as YAML, which includes JSON.
func parseTemplate(text string) (*template, error) {
	t := &template{text: text}
	masked, err := t.mask()
	if err != nil {
		return nil, err
	}
	if t.docs, err = parseYAML(masked); len(t.refs) > 0 {
		t.uses = map[string]int{}
		t.countUses(t.docs)
	}
	return t, err
}

func (t *template) countUses(nodes []*yaml.Node) {
	for _, n := range nodes {
		n = yamlnode.Resolve(n)
		for _, r := range n.Value {
			if i := int(r - firstMark); i >= 0 && i < len(t.refs) && !t.refs[i].escaped {
				t.uses[t.refs[i].name]++
			}
		}
		t.countUses(n.Content)
	}
}

// mask records the references in t.refs and returns the text with private-use characters in their place.
func (t *template) mask() (string, error) {
	if !strings.Contains(t.text, "${") {
		return t.text, nil
	}
	if i := strings.IndexFunc(t.text, func(r rune) bool { return r >= firstMark }); i >= 0 {
		return "", errorAtOffset(t.text, i, "a Unicode private-use character cannot be combined with variables")
	}

	var out strings.Builder
	for pos := 0; ; {
		i := strings.Index(t.text[pos:], "${")
		if i < 0 {
			out.WriteString(t.text[pos:])
			return out.String(), nil
		}
		ref, end := parseVarRef(t.text, pos, pos+i)
		if firstMark+rune(len(t.refs)) > lastMark {
			return "", errorAtOffset(t.text, ref.offset, "too many variables in one patch")
		}
		out.WriteString(t.text[pos:ref.offset])
		out.WriteRune(firstMark + rune(len(t.refs)))
		out.WriteString(strings.Repeat(string(filler), ref.runes-1))
		t.refs = append(t.refs, ref)
		pos = end
	}
}

// parseVarRef parses the reference whose ${ is at offset i and returns its end. The text before from belongs to the previous reference.
func parseVarRef(text string, from, i int) (ref varRef, end int) {
	const maxLength = 1024 // keeps a long line of unclosed references from taking quadratic time
	inside := text[i+2 : min(i+maxLength, len(text))]
	if n := strings.IndexAny(inside, "}\n"); n >= 0 && inside[n] == '}' {
		ref.name, end = inside[:n], i+2+n+1
	} else {
		ref.unclosed, end = true, i+2
	}
	ref.offset = i
	if i > from && text[i-1] == '$' {
		ref.offset, ref.escaped = i-1, true
		if ref.unclosed || !isPlainName(ref.name) {
			end = i + 2 // mask only the $${; any text may follow
			ref.name, ref.unclosed = "", true
		}
	}
	ref.runes = utf8.RuneCountInString(text[ref.offset:end])
	return ref, end
}

// isPlainName reports whether an escaped name is free of characters that YAML treats specially.
func isPlainName(name string) bool {
	return strings.Trim(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-") == ""
}

// literal returns the text that an escaped reference stands for.
func (r varRef) literal() string {
	if r.unclosed {
		return "${"
	}
	return "${" + r.name + "}"
}

// parseYAML is yamlnode.Parse for text that has passed CheckLimits or is stored. Its errors have a position and a hint.
func parseYAML(text string) ([]*yaml.Node, error) {
	docs, err := yamlnode.Parse(text, yamlnode.Stored)
	if err != nil {
		return nil, syntaxError(text, err)
	}
	return docs, nil
}

// syntaxError converts a YAML parser error to an error with a position and a hint.
func syntaxError(text string, err error) error {
	if err := explainLimit(err); err != nil {
		return err
	}
	if line := schema.FindEllipsisLine(text); line > 0 {
		return fleet.ErrorAt(fleet.PatchLocation{Line: line, Column: 1, Reason: "invalid YAML: ... is a placeholder for omitted lines"}).
			WithHint("remove line %d", line)
	}
	e, ok := errors.AsType[*yaml.LoadError](err)
	if !ok || e.Mark.Line == 0 {
		_, reason, found := strings.Cut(err.Error(), "<unknown position>: ")
		if !found {
			reason = err.Error()
		}
		return fleet.Errorf(fleet.Invalid, "invalid YAML: %s", reason).WithHint("use plain UTF-8 text")
	}
	loc := fleet.PatchLocation{Line: e.Mark.Line, Column: max(e.Mark.Column, 1), Reason: "invalid YAML: " + e.Message}
	if message, hint := schema.DetectTemplate(text, e.Mark.Line); message != "" {
		loc.Reason = "invalid YAML: " + message
		return fleet.ErrorAt(loc).WithHint("%s", hint)
	}
	return fleet.ErrorAt(loc).
		WithHint("check the indentation and quotes on this and the previous line; use spaces, not tabs")
}

// substitute returns a copy of the documents with all variables replaced. Nodes keep their positions in the original text.
func (t *template) substitute(v Variables) ([]*yaml.Node, error) {
	sub := substitution{template: t, variables: v, copies: map[*yaml.Node]*yaml.Node{}}
	out := lists.Map(t.docs, func(doc *yaml.Node) *yaml.Node { return sub.copyNode(doc, false) })
	return out, sub.combinedError()
}

type substitution struct {
	*template
	variables   Variables
	copies      map[*yaml.Node]*yaml.Node // copies of anchored nodes
	err         error                     // the first error
	errVariable string                    // the variable that caused err
	unknown     []string                  // names of undefined variables
}

// copyNode copies a node in the plainest style that preserves its meaning.
func (s *substitution) copyNode(n *yaml.Node, isKey bool) *yaml.Node {
	c := &yaml.Node{Kind: n.Kind, Tag: n.Tag, Value: n.Value, Anchor: n.Anchor, Line: n.Line, Column: n.Column, Style: n.Style & yaml.TaggedStyle}
	switch n.Kind {
	case yaml.AliasNode:
		c.Alias = s.copies[n.Alias]
	case yaml.ScalarNode:
		s.expandScalar(c, n, isKey)
	default:
		c.Content = make([]*yaml.Node, len(n.Content))
	}
	if n.Anchor != "" {
		s.copies[n] = c
	}
	for i, child := range n.Content {
		c.Content[i] = s.copyNode(child, n.Kind == yaml.MappingNode && i%2 == 0)
	}
	return c
}

const quotedStyles = yaml.SingleQuotedStyle | yaml.DoubleQuotedStyle | yaml.LiteralStyle | yaml.FoldedStyle

// expandScalar substitutes the variables of scalar n into its copy c. An unquoted result that parses as a number or boolean gets
// that type; any other scalar with a variable is a string.
func (s *substitution) expandScalar(c, n *yaml.Node, isKey bool) {
	value, substituted := s.expandString(n.Value)
	c.Value = value
	if substituted && n.Style&yaml.TaggedStyle == 0 {
		c.Tag = "!!str"
		if n.Style&quotedStyles == 0 && !isKey {
			c.Tag = resolvePlainTag(value)
		}
	}
	if c.Tag == "!!str" || c.Tag == "" {
		c.Tag, c.Style = "!!str", yaml.DoubleQuotedStyle
	} else if n.Style&yaml.TaggedStyle != 0 {
		c.Style |= n.Style & quotedStyles
	}
}

// resolvePlainTag returns the YAML tag of an unquoted scalar: a number, a boolean or a string, but never null.
func resolvePlainTag(value string) string {
	const digits = "0123456789"
	switch {
	case value == "" || len(value) > 64, !strings.ContainsRune(digits+"+-.tTfFyYnNoO", rune(value[0])),
		strings.Count(value, ".") > 1, strings.ContainsAny(value, "/ "): // fast path for most variables
		return "!!str"
	case value[0] != '0' && strings.Trim(value, digits) == "":
		return "!!int"
	}
	var n yaml.Node
	err := yamlnode.Unmarshal([]byte(value), &n, yamlnode.File)
	if err != nil || len(n.Content) != 1 || n.Content[0].Kind != yaml.ScalarNode || n.Content[0].Value != value {
		return "!!str"
	}
	switch tag := n.Content[0].Tag; tag {
	case "!!int", "!!float", "!!bool":
		return tag
	}
	return "!!str"
}

// expandString replaces the masked references in one value.
func (s *substitution) expandString(value string) (_ string, substituted bool) {
	if len(s.refs) == 0 || !strings.ContainsFunc(value, func(r rune) bool { return r >= firstMark }) {
		return value, false
	}
	var out strings.Builder
	skip := 0
	for _, r := range value {
		switch {
		case skip > 0:
			skip--
		case r >= firstMark && int(r-firstMark) < len(s.refs):
			ref := s.refs[r-firstMark]
			skip = ref.runes - 1
			out.WriteString(s.resolve(ref))
		default:
			out.WriteRune(r)
		}
	}
	return out.String(), true
}

func (s *substitution) resolve(ref varRef) string {
	if ref.escaped {
		return ref.literal()
	}
	value, known := s.variables[ref.name]
	switch {
	case ref.unclosed:
		s.fail(ref, "${ without }")
	case !known:
		if !slices.Contains(s.unknown, ref.name) {
			s.unknown = append(s.unknown, ref.name)
		}
		s.fail(ref, fmt.Sprintf("unknown variable ${%s}", ref.name))
	case value == "":
		s.fail(ref, fmt.Sprintf("variable ${%s} has no value for this server", ref.name))
	case !utf8.ValidString(value):
		s.fail(ref, fmt.Sprintf("variable ${%s} is not valid text", ref.name))
	}
	return value
}

// combinedError returns the first error, extended with the names of the other unknown variables.
func (s *substitution) combinedError() error {
	first, more := s.err, slices.DeleteFunc(s.unknown, func(name string) bool { return name == s.errVariable })
	if len(more) == 0 {
		return first
	}
	further := ", and also ${" + strings.Join(more, "}, ${") + "}"
	locations := slices.Clone(fleet.LocationsOf(first))
	for i := range locations {
		locations[i].Reason += further
	}
	return fleet.Errorf(fleet.Invalid, "%w%s", first, further).WithHint("%s", fleet.AdviceOf(first)).WithLocations(locations...)
}

func (s *substitution) fail(ref varRef, reason string) {
	if s.err != nil {
		return
	}
	s.errVariable, s.err = ref.name, errorAtOffset(s.text, ref.offset, reason).WithHint("%s", s.variables.missingVariableHint(ref.name))
}
