package schema

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// Inside [ ] and { }, YAML would parse a ${variable} as the start of a map, so these characters replace its delimiters during
// parsing. Each is one character, so columns stay correct.
const (
	maskedDollar = '\ue000'
	maskedOpen   = '\ue001'
	maskedClose  = '\ue002'
)

func maskVariables(text []byte) []byte {
	if !bytes.Contains(text, []byte("${")) {
		return text
	}
	out := make([]byte, 0, len(text)+64)
	for {
		before, rest, found := bytes.Cut(text, []byte("${"))
		out = append(out, before...)
		if !found {
			return out
		}
		name := bytes.TrimLeftFunc(rest, isVariableNameRune)
		name = rest[:len(rest)-len(name)]
		if len(name) == len(rest) || rest[len(name)] != '}' {
			out = append(out, "${"...)
			text = rest
			continue
		}
		out = utf8.AppendRune(utf8.AppendRune(out, maskedDollar), maskedOpen)
		out = utf8.AppendRune(append(out, name...), maskedClose)
		text = rest[len(name)+1:]
	}
}

func isVariableNameRune(r rune) bool {
	return r == '_' || r == '-' || r == '.' || '0' <= r && r <= '9' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
}

// unmask reverses maskVariables.
func unmask(s string) string {
	if !strings.ContainsRune(s, maskedOpen) {
		return s
	}
	return strings.NewReplacer(string(maskedDollar), "$", string(maskedOpen), "{", string(maskedClose), "}").Replace(s)
}

// hasVariable reports whether a scalar contains a masked variable.
func hasVariable(n *yaml.Node) bool { return strings.ContainsRune(n.Value, maskedOpen) }

// parseMasked masks the variables of text. It returns the documents up to the first error, and that error as a finding.
func parseMasked(text []byte, limits yamlnode.Limits) (docs []*yaml.Node, failure *Finding) {
	text = maskVariables(text)
	if head := bytes.TrimSpace(text); len(head) > 0 && head[0] == '[' {
		text = bytes.ReplaceAll(text, []byte("\t"), []byte(" ")) // JSON allows tab indentation, but YAML does not
	}

	for doc, err := range yamlnode.NewParser(limits).Documents(string(text)) {
		if err != nil {
			return docs, syntaxFinding(string(text), err)
		}
		docs = append(docs, doc.Content[0])
	}
	return docs, nil
}

// FindEllipsisLine returns the 1-based number of the first line that is only "...", or 0. Guides use such lines for omitted text.
func FindEllipsisLine(text string) int {
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "..." || line == "…" {
			return i + 1
		}
	}
	return 0
}

// DetectTemplate checks whether an unparsable line comes from another tool's template. It returns a message and a hint, or empty strings.
func DetectTemplate(text string, line int) (message, hint string) {
	lines := strings.Split(text, "\n")
	if line < 1 || line > len(lines) {
		return "", ""
	}
	switch {
	case strings.HasPrefix(strings.TrimSpace(lines[line-1]), "%{"):
		return "%{ is Terraform template syntax", "save the rendered output (templatefile), not the template"
	case strings.Contains(lines[line-1], "{{"):
		return "{{ is template syntax, as in Helm or talhelper", renderTemplateHint
	}
	return "", ""
}

const renderTemplateHint = "save that tool's rendered output; variables such as ${hostname} are expanded here"

func syntaxFinding(text string, err error) *Finding {
	f := &Finding{Line: 1, Column: 1, Severity: Error, Problem: Syntax, Message: err.Error()}
	if limit := yamlnode.AsLimit(err); limit != nil {
		f.Line, f.Message, f.Hint = limit.Line, limit.Reason, limit.Hint
		return f
	}
	if line := FindEllipsisLine(text); line > 0 {
		f.Line, f.Message, f.Hint = line, "... is a placeholder for omitted lines", fmt.Sprintf("remove line %d", line)
		return f
	}
	var loadErr *yaml.LoadError
	if errors.As(err, &loadErr) {
		f.Line, f.Column, f.Message = max(loadErr.Mark.Line, 1), max(loadErr.Mark.Column, 1), unmask(loadErr.Message)
		if strings.Contains(f.Message, "cannot start any token") {
			f.Hint = "indent with spaces, and quote strings that begin with a special character"
		}
		if message, hint := DetectTemplate(text, f.Line); message != "" {
			f.Message, f.Hint = message, hint
		}
	}
	return f
}
