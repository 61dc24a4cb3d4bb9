package fleetfile

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// MaxSize limits the bytes of all files together.
const MaxSize = client.MaxFleetBytes

// maxProblems is the number of problems at which the rest of a file is not read.
const maxProblems = 1_000

// A parser turns a text into trees of nodes without aliases and merge keys.
type parser struct {
	source
	file     string
	problems Problems
	yaml     *yamlnode.Parser    // shared by all files
	anchors  map[*yaml.Node]bool // that are expanded
	skipped  int                 // lines before the text that is being decoded
}

func newParser(file, text string, shared *yamlnode.Parser) *parser {
	return &parser{source: newSource(normalizeLineEnds(text)), file: file, yaml: shared, anchors: map[*yaml.Node]bool{}}
}

// parseText returns the documents of a text, and whether it is free of mistakes.
func parseText(text string) (docs []*yaml.Node, ok bool) {
	p := newParser("", text, yamlnode.NewParser(yamlnode.Fleet))
	docs = slices.Collect(p.documents)
	return docs, len(p.problems) == 0
}

// ExplainSyntax turns an error of yamlnode for a file into Problems, with the line, the likely cause and a hint.
func ExplainSyntax(file, text string, err error) error {
	p := newParser(file, text, nil)
	if p.checkLines() {
		p.reportSyntax(err)
	}
	return p.problems
}

func invalid(format string, args ...any) *fleet.Error {
	return fleet.Errorf(fleet.Invalid, format, args...)
}

func limitProblem(e *yamlnode.LimitError) error {
	return invalid("%s", e.Reason).WithHint("%s", e.Hint)
}

func (p *parser) report(line int, err error) {
	p.problems = append(p.problems, Problem{Position{p.file, line}, err})
}

// documents yields the root of each document that is neither empty nor broken. After a syntax error it goes on with the next one.
func (p *parser) documents(yield func(*yaml.Node) bool) {
	if !p.checkLines() {
		return
	}
	masked := newSource(maskVariables(p.text))
	for next := 1; next <= p.lines() && len(p.problems) < maxProblems; {
		p.skipped, next = next-1, p.lines()+1
		for doc, err := range p.yaml.Documents(masked.text[masked.starts[p.skipped]:]) {
			if err != nil {
				next = max(p.reportSyntax(err), p.skipped+2)
				break
			}
			root, ok := p.expand(doc.Content[0])
			if ok && !yamlnode.IsNull(root) && !yield(root) || len(p.problems) >= maxProblems {
				return
			}
		}
		for next <= p.lines() && !isSeparator(p.line(next)) {
			next++
		}
	}
}

// checkLines reports the first line that the YAML library would refuse without a position or a useful reason.
func (p *parser) checkLines() bool {
	for n := 1; n <= p.lines(); n++ {
		switch line := p.line(n); {
		case strings.HasPrefix(line, "<<<<<<<"):
			p.report(n, invalid("a Git merge conflict begins here").WithHint("keep one side, and remove the lines <<<<<<<, ======= and >>>>>>>"))
			return false
		case strings.ContainsFunc(line, isControl):
			p.report(n, invalid("this line has a control character").WithHint(`remove it, or escape it in double quotes, like "\x1b"`))
			return false
		}
	}
	return true
}

func isControl(r rune) bool {
	return r < ' ' && r != '\t' && r != '\n' || r >= 0x7f && r < 0xa0 && r != 0x85 || r == 0xfffe || r == 0xffff
}

const quoteHint = "if it is a string, quote it"

// reportSyntax reports an error of the YAML library without quoting the file. It returns the line at which the library stopped.
func (p *parser) reportSyntax(err error) int {
	if limit := yamlnode.AsLimit(err); limit != nil {
		p.report(p.skipped+limit.Line, limitProblem(limit))
		return p.lines() + 1
	}
	e, ok := errors.AsType[*yaml.LoadError](err)
	if !ok || e.Mark.Line == 0 {
		p.report(0, invalid("invalid YAML").WithHint("save the file as UTF-8 text"))
		return p.lines() + 1
	}
	stop, begin := p.skipped+e.Mark.Line, p.skipped+e.ContextMark.Line
	line := min(stop, p.lines())
	text := p.line(line)

	switch {
	case strings.HasPrefix(e.Message, "unknown anchor"):
		p.report(line, invalid("an alias (*) has no anchor (&) above it").WithHint(quoteHint))
	case strings.Contains(e.Message, "YAML tag"):
		p.report(line, invalid("invalid YAML: a value begins with !").WithHint(quoteHint))
	case strings.HasPrefix(strings.TrimLeft(text, " "), "\t") && !strings.Contains(e.ContextMsg, "flow"):
		p.report(line, invalid("this line is indented with a tab").WithHint("indent with spaces"))
	case strings.HasPrefix(text, "```"):
		p.report(line, invalid("this line is a Markdown code fence").WithHint("remove it"))
	case strings.Contains(p.line(max(line-1, 1))+text, ":\u00a0"):
		p.report(line, invalid("a non-breaking space follows a colon on this or the previous line").WithHint("use a regular space"))
	case strings.Contains(e.ContextMsg, "quoted scalar"), strings.Contains(e.ContextMsg, "simple key"):
		p.report(begin, invalid("invalid YAML: %s %s", e.Message, e.ContextMsg).WithHint("check the quotes and colons on this line"))
	default:
		message := e.Message
		if e.ContextMark.Line > 0 && begin != line {
			message += fmt.Sprintf(" %s that begins on line %d", e.ContextMsg, begin)
		}
		p.report(line, invalid("invalid YAML: %s", message).WithHint("check the indentation, brackets and quotes on this and the previous line"))
	}
	return stop
}

// expand replaces the aliases and merge keys in n. An alias becomes the node of its anchor, which is then shared.
func (p *parser) expand(n *yaml.Node) (_ *yaml.Node, ok bool) {
	n.Line += p.skipped
	if n.Kind == yaml.AliasNode {
		if !p.anchors[n.Alias] {
			p.report(n.Line, invalid("the anchor (&) of this alias (*) is in a broken document"))
		}
		return n.Alias, p.anchors[n.Alias]
	}

	for _, text := range []*string{&n.Value, &n.HeadComment, &n.LineComment, &n.FootComment} {
		*text = unmaskVariables(*text)
	}
	for i, child := range n.Content {
		if child, ok = p.expand(child); !ok {
			return nil, false
		}
		n.Content[i] = child
	}
	if n.Kind == yaml.MappingNode && !p.merge(n) {
		return nil, false
	}
	if n.Anchor != "" {
		p.anchors[n] = true
	}
	return n, true
}

// merge replaces the key << of a mapping by the fields that it brings, and reports repeated keys.
func (p *parser) merge(n *yaml.Node) bool {
	var own, merged []*yaml.Node
	lines := make(map[string]int, len(n.Content)/2)
	for key, value := range yamlnode.Pairs(n) {
		first, repeated := lines[key.Value]
		switch {
		case key.Kind != yaml.ScalarNode:
			p.report(key.Line, invalid("a key is a mapping or a list, as in {{ a template }}").WithHint("render the template first; %s", quoteHint))
			return false
		case key.Tag == "!!merge" && value.Kind == yaml.SequenceNode:
			merged = append(merged, value.Content...)
		case key.Tag == "!!merge":
			merged = append(merged, value)
		case repeated && key.Value == "kind":
			p.report(key.Line, invalid("kind is already set on line %d", first).WithHint("separate documents with ---"))
			return false
		case repeated:
			p.report(key.Line, invalid("%s is already set on line %d", showKey(key.Value), first).WithHint("remove one of them"))
		default:
			lines[key.Value], own = key.Line, append(own, key, value)
		}
	}

	for _, other := range merged {
		if other.Kind != yaml.MappingNode {
			p.report(n.Line, invalid("<< takes a mapping, or a list of mappings"))
			return false
		}
		for key, value := range yamlnode.Pairs(other) {
			if _, set := lines[key.Value]; !set {
				lines[key.Value], own = key.Line, append(own, key, value)
			}
		}
	}
	n.Content = own
	return true
}

var keyStart = regexp.MustCompile(`^[\pL\d_./-]{0,32}`)

// showKey shortens a key for a message. A mistyped line, such as token:abc, can make a secret part of a key.
func showKey(key string) string {
	if start := keyStart.FindString(key); start != key {
		return start + "…"
	}
	return key
}

// The braces of a ${variable} would end a plain scalar inside { } or [ ]. While the text is parsed, two private-use characters
// replace them, so that lines and columns stay the same.
const openMask, closeMask = "\U0010FFFC", "\U0010FFFD"

var (
	variable       = regexp.MustCompile(`\$\{([\w.-]*)\}`)
	maskedVariable = regexp.MustCompile(`\$` + openMask + `([\w.-]*)` + closeMask)
)

func maskVariables(text string) string {
	return variable.ReplaceAllString(text, "$$"+openMask+"${1}"+closeMask)
}

func unmaskVariables(text string) string {
	if !strings.Contains(text, openMask) {
		return text
	}
	return maskedVariable.ReplaceAllString(text, "$${${1}}")
}
