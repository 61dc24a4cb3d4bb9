package fleetfile

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// A source is a text with an index of its lines. It returns parts of the text as they were typed.
type source struct {
	text   string
	starts []int // offset of each line

	// last is the latest result of offset. The next search continues there, so a line with many patches takes linear time.
	last struct{ line, column, offset int }
}

func newSource(text string) source {
	s := source{text: text, starts: []int{0}}
	for i, r := range text {
		end := i + utf8.RuneLen(r)
		if end < len(text) && (r == '\n' || r == '\u0085' || r == '\u2028' || r == '\u2029') { // as the YAML library counts lines
			s.starts = append(s.starts, end)
		}
	}
	return s
}

func (s *source) lines() int { return len(s.starts) }

// line returns line n, counted from 1, with its line end.
func (s *source) line(n int) string {
	if n == s.lines() {
		return s.text[s.starts[n-1]:]
	}
	return s.text[s.starts[n-1]:s.starts[n]]
}

var anchorPrefix = regexp.MustCompile(`^&[\w-]+(\s|#.*)*`)

// offset returns where the content of n begins, after its anchor.
func (s *source) offset(n *yaml.Node) (line, offset int) {
	at := &s.last
	if at.line != n.Line || at.column > n.Column {
		at.line, at.column, at.offset = n.Line, 1, s.starts[n.Line-1]
	}
	for ; at.column < n.Column; at.column++ {
		_, size := utf8.DecodeRuneInString(s.text[at.offset:])
		at.offset += size
	}

	offset = at.offset
	if n.Anchor != "" {
		offset += len(anchorPrefix.FindString(s.text[offset:]))
	}
	line, _ = slices.BinarySearch(s.starts, offset+1)
	return line, offset
}

// cut returns the unindented text of a mapping or list, and its first line. It encodes n instead if that text has another meaning
// by itself, as with an alias of an outside anchor.
func (p *parser) cut(n *yaml.Node) (text string, line int) {
	line, offset := p.offset(n)
	if n.Style&yaml.FlowStyle != 0 {
		flow := p.text[offset:]
		text = dedent(flow[:flowLength(flow)]+"\n", indentOf(p.line(line)))
	} else {
		indent := indentOf(p.line(line))
		last := p.blockEnd(line, n.Kind == yaml.SequenceNode)
		for above := line - 1; above > 0 && isCommentOrBlank(p.line(above)); above-- {
			line = above
		}
		text = dedent(p.text[p.starts[line-1]:p.starts[last-1]]+p.line(last), indent)
	}

	if !parsesTo(text, n) {
		return p.encode(n), n.Line
	}
	return text, line
}

// cutBody returns the text of a document without its kind and name.
func (p *parser) cutBody(root *yaml.Node) string {
	body := withoutKeys(root, "kind", "name")
	if len(body.Content) == 0 {
		return ""
	}

	var omit []int
	for key := range yamlnode.Pairs(root) {
		if key.Value == "kind" || key.Value == "name" {
			omit = append(omit, key.Line)
		}
	}
	var text strings.Builder
	for n, last := root.Line, p.blockEnd(root.Line, false); n <= last; n++ {
		if !slices.Contains(omit, n) {
			text.WriteString(p.line(n))
		}
	}
	if !parsesTo(text.String(), body) {
		return p.encode(body)
	}
	return text.String()
}

// encode is encodeNode within limits, because it writes out all aliases.
func (p *parser) encode(n *yaml.Node) string {
	if e := yamlnode.AsLimit(yamlnode.NewParser(yamlnode.Patch).CheckNode(n)); e != nil {
		p.report(n.Line, limitProblem(e))
		return ""
	}
	return encodeNode(n)
}

// blockEnd returns the last line of the block mapping or list that begins on line first. Comments at its end belong to it if they
// are indented as far.
func (s *source) blockEnd(first int, list bool) (last int) {
	indent := indentOf(s.line(first))
	last = first
	for n := first + 1; n <= s.lines(); n++ {
		line := s.line(n)
		switch own := indentOf(line); {
		case isCommentOrBlank(line):
			if own >= indent && strings.TrimSpace(line) != "" {
				last = n
			}
		case own < indent, isSeparator(line), list && own == indent && line[own] != '-':
			return last
		default:
			last = n
		}
	}
	return last
}

// flowLength returns the length of the { } or [ ] at the start of text.
func flowLength(text string) int {
	var depth int
	var quote, previous byte // previous is the last character that is not blank
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quote == '"' && c == '\\', quote == '\'' && strings.HasPrefix(text[i:], "''"):
			i++
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '#' && i > 0 && text[i-1] <= ' ':
			quote = '\n' // a comment ends with its line
		case (c == '"' || c == '\'') && strings.IndexByte("{[,:", previous) >= 0:
			quote, previous = c, c
		case c == '{' || c == '[':
			depth, previous = depth+1, c
		case c == '}' || c == ']':
			if depth, previous = depth-1, c; depth == 0 {
				return i + 1
			}
		case c > ' ':
			previous = c
		}
	}
	return 0
}

func indentOf(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }

func isCommentOrBlank(line string) bool {
	line = strings.TrimLeft(line, " \t\n")
	return line == "" || line[0] == '#'
}

// isSeparator reports whether a line begins or ends a document.
func isSeparator(line string) bool {
	return (strings.HasPrefix(line, "---") || strings.HasPrefix(line, "...")) && (len(line) == 3 || line[3] <= ' ')
}

// dedent removes up to n spaces from the start of each line.
func dedent(text string, n int) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		out.WriteString(line[min(n, indentOf(line)):])
	}
	return out.String()
}

// indentLines puts prefix before each line that is not empty.
func indentLines(text, prefix string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if line != "\n" {
			out.WriteString(prefix)
		}
		out.WriteString(line)
	}
	return out.String()
}
