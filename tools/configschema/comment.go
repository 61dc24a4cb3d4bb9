package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strconv"
	"strings"
)

// docComment is a field's parsed doc comment, in the format of Talos' documentation generator.
type docComment struct {
	description      string
	documentedValues []string // from the section "values:"
	examples         []string
	required         bool
	deprecated       string
}

// parseComment parses the sections of a comment: `description: |` with indented lines, `values:` and `examples:` with a list,
// and `Deprecated: ...` up to the end of its paragraph.
func parseComment(group *ast.CommentGroup) docComment {
	if group == nil {
		return docComment{}
	}
	var c docComment
	lines := strings.Split(strings.ReplaceAll(group.Text(), "\t", "    "), "\n")
	for i := 0; i < len(lines); i++ {
		line := strings.TrimSpace(lines[i])
		key, rest, _ := strings.Cut(line, ":")
		rest = strings.TrimSpace(rest)
		switch key {
		case "description":
			body := nestedLines(lines, i)
			if rest != "" && rest != "|" && rest != ">" {
				body = append([]string{rest}, body...)
			}
			c.description = unwrapParagraphs(body)
		case "values":
			c.documentedValues = parseListItems(nestedLines(lines, i))
		case "examples":
			c.examples = parseExamples(nestedLines(lines, i))
		case "schemaRequired":
			c.required = rest == "true"
		case "Deprecated":
			for c.deprecated = rest; i+1 < len(lines) && strings.TrimSpace(lines[i+1]) != ""; i++ {
				c.deprecated += " " + strings.TrimSpace(lines[i+1])
			}
		}
	}
	if c.description == "" && c.deprecated == "" {
		c.description = firstParagraph(group.Text())
	}
	return c
}

// firstParagraph returns the first paragraph of an ordinary Go comment, as on types. It returns "" if that contains generator directives.
func firstParagraph(text string) string {
	text, _, _ = strings.Cut(text, "\n\n")
	if strings.Contains(text, "docgen:") || strings.Contains(text, "examples:") || strings.Contains(text, "schema:") {
		return ""
	}
	return strings.TrimSpace(strings.ReplaceAll(text, "\n", " "))
}

func indentWidth(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }

// nestedLines returns the lines after line i that are indented more deeply.
func nestedLines(lines []string, i int) []string {
	start := i + 1
	end := start
	for end < len(lines) && (strings.TrimSpace(lines[end]) == "" || indentWidth(lines[end]) > indentWidth(lines[i])) {
		end++
	}
	return lines[start:end]
}

// unwrapParagraphs removes the indentation and joins the lines of each paragraph.
func unwrapParagraphs(lines []string) string {
	var out strings.Builder
	fresh := true
	for _, line := range lines {
		line = strings.TrimSpace(line)
		switch {
		case line == "":
			fresh = true
			continue
		case fresh || strings.HasPrefix(line, "- ") || strings.HasPrefix(line, "* "):
			if out.Len() > 0 {
				out.WriteString("\n")
			}
		default:
			out.WriteString(" ")
		}
		out.WriteString(line)
		fresh = false
	}
	return strings.TrimSpace(out.String())
}

func parseListItems(lines []string) []string {
	var out []string
	for _, line := range lines {
		if item, ok := strings.CutPrefix(strings.TrimSpace(line), "- "); ok {
			item = strings.TrimSpace(item)
			item = strings.Trim(item, "'")
			if s, err := strconv.Unquote(item); err == nil {
				item = s
			}
			out = append(out, item)
		}
	}
	return out
}

// parseExamples returns the examples that are literals. It skips examples that call Go functions.
func parseExamples(lines []string) []string {
	var out []string
	for i, line := range lines {
		line = strings.TrimPrefix(strings.TrimSpace(line), "- ")
		value, ok := strings.CutPrefix(strings.TrimSpace(line), "value:")
		if !ok {
			continue
		}
		value = strings.TrimSpace(value)
		if value == ">" || value == "|" {
			value = strings.TrimSpace(strings.Join(nestedLines(lines, i), " "))
		}
		if len(value) > 1 && value[0] == '\'' {
			value = strings.ReplaceAll(strings.Trim(value, "'"), "''", "'")
		} else if inner, err := strconv.Unquote(value); err == nil && strings.HasPrefix(value, `"\"`) {
			value = inner
		}
		if text, ok := literalText(value); ok {
			out = append(out, text)
		}
	}
	return out
}

// literalText converts a Go literal to YAML: a string, number, boolean, or a list of these. A call like
// netip.MustParsePrefix("10.0.0.0/8") yields its argument.
func literalText(value string) (string, bool) {
	e, err := parser.ParseExpr(value)
	if err != nil {
		return "", false
	}
	return exprText(e)
}

func exprText(e ast.Expr) (string, bool) {
	switch e := e.(type) {
	case *ast.BasicLit:
		if e.Kind != token.STRING {
			return e.Value, true
		}
		s, err := strconv.Unquote(e.Value)
		return s, err == nil && s != "" && !strings.Contains(s, "\n")
	case *ast.Ident:
		return e.Name, e.Name == "true" || e.Name == "false"
	case *ast.CallExpr:
		if len(e.Args) == 1 {
			return exprText(e.Args[0])
		}
	case *ast.CompositeLit:
		if _, ok := e.Type.(*ast.ArrayType); ok {
			return listText(e)
		}
		if len(e.Elts) == 1 {
			return exprText(e.Elts[0])
		}
	}
	return "", false
}

func listText(e *ast.CompositeLit) (string, bool) {
	var items []string
	for _, elt := range e.Elts {
		s, ok := exprText(elt)
		if !ok {
			return "", false
		}
		items = append(items, s)
	}
	return "[" + strings.Join(items, ", ") + "]", len(items) > 0
}
