package schema

import (
	"strings"
	"unicode/utf8"
)

// cursor is a position in a possibly unfinished text, with the path of the enclosing maps and lists. The path is derived from
// indentation and brackets, or from the YAML nodes where the text parses.
type cursor struct {
	kind        string   // the document's kind
	path        []string // field names, and "[]" for a list element
	word        string   // the part of the key or value before the cursor
	inValue     bool     // the cursor is after "key:"
	siblingKeys []string // keys that the map already has
}

// locateCursor takes a 1-based line and column; columns count characters.
func locateCursor(text []byte, line, column int) cursor {
	lines := strings.Split(string(text), "\n")
	line = min(max(line, 1), len(lines))
	first, last := documentBounds(lines, line-1)
	before := firstRunes(lines[line-1], column-1)
	cur := cursor{kind: scanKind(lines[first:last])}
	if head := strings.TrimSpace(strings.Join(lines[first:last], "\n")); strings.HasPrefix(head, "{") || strings.HasPrefix(head, "[") {
		cur.locateInFlow(strings.Join(append(lines[first:line-1:line-1], before), "\n"))
		return cur
	}
	cur.locateInBlock(lines[first:last], line-1-first, before)
	return cur
}

func firstRunes(line string, characters int) string {
	for i := range line {
		if characters <= 0 {
			return line[:i]
		}
		characters--
	}
	return line
}

// documentBounds returns the half-open line range of the document that contains lines[index].
func documentBounds(lines []string, index int) (first, last int) {
	first, last = 0, len(lines)
	for i, l := range lines {
		if !strings.HasPrefix(l, "---") {
			continue
		}
		if i <= index {
			first = i + 1
			continue
		}
		last = i
		break
	}
	return min(first, index), max(last, index+1)
}

func scanKind(lines []string) string {
	for _, l := range lines {
		for _, start := range []string{"kind:", `"kind":`, `{"kind":`, "{kind:"} {
			if v, ok := strings.CutPrefix(strings.TrimRight(l, " \r"), start); ok {
				v, _, _ = strings.Cut(v, " #")
				if v = strings.Trim(v, ` "',}`); v != "" {
					return v
				}
			}
		}
		if _, v, ok := strings.Cut(l, `"kind":`); ok && strings.Count(l, "{") <= 1 {
			v, _, _ = strings.Cut(v, ",")
			return strings.Trim(v, ` "}`)
		}
	}
	return V1Alpha1
}

// blockLine is a parsed line of block-style YAML.
type blockLine struct {
	dashes []int // columns of "- "
	indent int   // column of the text after the dashes
	key    string
	rest   string // the text after "key:"
	hasKey bool
}

func parseBlockLine(line string) blockLine {
	var r blockLine
	i := 0
	for i < len(line) {
		switch {
		case line[i] == ' ':
			i++
		case line[i] == '-' && (i+1 == len(line) || line[i+1] == ' '):
			r.dashes = append(r.dashes, i)
			i++
		default:
			r.indent = i
			r.parseKey(line[i:])
			return r
		}
	}
	r.indent = len(line)
	return r
}

func (l *blockLine) parseKey(s string) {
	if strings.HasPrefix(s, "#") {
		return
	}
	end := strings.Index(s, ": ")
	if end < 0 && strings.HasSuffix(strings.TrimRight(s, " \r"), ":") {
		end = strings.LastIndexByte(s, ':')
	}
	if end < 0 {
		l.rest = s
		return
	}
	l.key, l.rest, l.hasKey = strings.Trim(s[:end], `"'`), s[end+1:], true
}

func (l *blockLine) isEmpty() bool { return !l.hasKey && l.rest == "" && len(l.dashes) == 0 }

// locateInBlock derives the path from indentation.
func (c *cursor) locateInBlock(lines []string, index int, before string) {
	here := parseBlockLine(before)
	var inner cursor
	if here.hasKey {
		c.inValue = true
		value := strings.TrimLeft(here.rest, " ")
		if strings.HasPrefix(value, "{") || strings.HasPrefix(value, "[") {
			inner.locateInFlow(value)
			c.inValue, c.siblingKeys = inner.inValue, inner.siblingKeys
			value = inner.word
		}
		c.word = value
	} else {
		c.word = here.rest
	}

	limit := here.indent
	ancestors := dashesToPath(&limit, here.dashes)
	for i := index - 1; i >= 0 && (limit > 0 || endsInList(ancestors)); i-- {
		r := parseBlockLine(strings.TrimRight(lines[i], "\r"))
		if r.isEmpty() || strings.HasPrefix(strings.TrimSpace(lines[i]), "#") {
			continue
		}
		c.addAncestor(r, &limit, &ancestors)
	}

	for i := len(ancestors) - 1; i >= 0; i-- {
		c.path = append(c.path, ancestors[i])
	}
	if here.hasKey {
		c.path = append(c.path, here.key)
	}

	c.path = append(c.path, inner.path...)
	if !c.inValue && len(inner.path) == 0 && !here.hasKey {
		c.siblingKeys = append(c.siblingKeys, findSiblingKeys(lines, index, here)...)
	}
}

// dashesToPath returns one "[]" for each dash, innermost first, and moves limit to the outermost dash.
func dashesToPath(limit *int, dashes []int) []string {
	var ancestors []string
	for i := len(dashes) - 1; i >= 0; i-- {
		ancestors = append(ancestors, "[]")
		*limit = dashes[i]
	}
	return ancestors
}

func endsInList(ancestors []string) bool {
	return len(ancestors) > 0 && ancestors[len(ancestors)-1] == "[]"
}

// addAncestor extends the path with a preceding line if it is a parent, which means it is indented less. A list may have the
// same indentation as its key.
func (c *cursor) addAncestor(line blockLine, limit *int, ancestors *[]string) {
	parent := line.indent < *limit || endsInList(*ancestors) && line.indent == *limit && len(line.dashes) == 0
	if line.hasKey && parent {
		*ancestors = append(*ancestors, line.key)
		*limit = line.indent
	}
	for i := len(line.dashes) - 1; i >= 0; i-- {
		if line.dashes[i] < *limit {
			*ancestors = append(*ancestors, "[]")
			*limit = line.dashes[i]
		}
	}
}

// findSiblingKeys returns the keys of the map that contains lines[index].
func findSiblingKeys(lines []string, index int, here blockLine) []string {
	var keys []string
	scan := func(line string) bool {
		r := parseBlockLine(strings.TrimRight(line, "\r"))
		switch {
		case r.isEmpty() || strings.HasPrefix(strings.TrimSpace(line), "#"):
			return true
		case r.indent < here.indent:
			return false
		case r.indent == here.indent && r.hasKey:
			keys = append(keys, r.key)
		}
		return r.indent > here.indent || len(r.dashes) == 0
	}

	if len(here.dashes) == 0 {
		for i := index - 1; i >= 0 && scan(lines[i]); i-- {
		}
	}
	for i := index + 1; i < len(lines); i++ {
		if r := parseBlockLine(lines[i]); len(r.dashes) > 0 && r.indent <= here.indent || !scan(lines[i]) {
			break
		}
	}

	return keys
}

// locateInFlow derives the path from brackets, in JSON and flow-style YAML.
func (c *cursor) locateInFlow(s string) {
	type frame struct {
		list  bool
		key   string
		value bool // after the colon
		keys  []string
	}
	var stack []frame
	word, quote := "", byte(0)
	for i := 0; i < len(s); i++ {
		c := s[i]
		top := len(stack) - 1
		switch {
		case quote != 0 && c == '\\' && quote == '"':
			i++
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			word += string(c)
		case c == '"' || c == '\'':
			quote, word = c, ""
		case c == '{' || c == '[':
			stack, word = append(stack, frame{list: c == '['}), ""
		case (c == '}' || c == ']') && top >= 0:
			stack, word = stack[:top], ""
		case c == ',' && top >= 0:
			stack[top].key, stack[top].value, word = "", false, ""
		case c == ':' && top >= 0 && !stack[top].list && !stack[top].value:
			stack[top].key, stack[top].value, word = strings.TrimSpace(word), true, ""
			stack[top].keys = append(stack[top].keys, stack[top].key)
		case c == ' ' || c == '\n' || c == '\t' || c == '\r':
			if word != "" {
				word += " "
			}
		default:
			word += string(c)
		}
	}

	for _, f := range stack {
		switch {
		case f.list:
			c.path = append(c.path, "[]")
		case f.value:
			c.path = append(c.path, f.key)
		}
	}

	if len(stack) > 0 {
		f := stack[len(stack)-1]
		c.inValue, c.siblingKeys = f.list || f.value, f.keys
		if c.inValue {
			c.siblingKeys = nil
		}
	}

	c.word = strings.TrimSpace(word)
	if !utf8.ValidString(c.word) {
		c.word = ""
	}
}
