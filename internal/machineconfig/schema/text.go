package schema

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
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

// parseDocuments returns the documents up to the first syntax error, and that error as a finding.
func parseDocuments(text []byte) (docs []*yaml.Node, failure *Finding) {
	defer func() {
		if p := recover(); p != nil {
			failure = &Finding{Line: 1, Column: 1, Severity: Error, Problem: Syntax, Message: fmt.Sprintf("cannot be read: %v", p)}
		}
	}()
	text = maskVariables(text)
	if head := bytes.TrimSpace(text); len(head) > 0 && head[0] == '[' {
		text = bytes.ReplaceAll(text, []byte("\t"), []byte(" ")) // JSON allows tab indentation, but YAML does not
	}

	for d := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var n yaml.Node
		err := d.Decode(&n)
		if errors.Is(err, io.EOF) {
			return docs, nil
		}
		if line := FindEllipsisLine(string(text)); err != nil && line > 0 {
			return docs, &Finding{
				Line: line, Column: 1, Severity: Error, Problem: Syntax, Message: "... stands for what a guide leaves out", Hint: fmt.Sprintf("remove line %d", line),
			}
		}
		if err != nil {
			return docs, syntaxFinding(string(text), err)
		}
		if n.Kind == yaml.DocumentNode && len(n.Content) == 1 {
			docs = append(docs, n.Content[0])
		}
	}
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
		return "%{ is from a template of Terraform", "save what Terraform makes of the template (templatefile), not the template"
	case strings.Contains(lines[line-1], "{{"):
		return "{{ is from a template of Helm, talhelper or the like", renderTemplateHint
	}
	return "", ""
}

const renderTemplateHint = "save what that tool makes of its template; ${hostname} and the like are filled in here"

func syntaxFinding(text string, err error) *Finding {
	f := &Finding{Line: 1, Column: 1, Severity: Error, Problem: Syntax, Message: err.Error()}
	var loadErr *yaml.LoadError
	if errors.As(err, &loadErr) {
		f.Line, f.Column, f.Message = max(loadErr.Mark.Line, 1), max(loadErr.Mark.Column, 1), unmask(loadErr.Message)
		if strings.Contains(f.Message, "cannot start any token") {
			f.Hint = "indent with spaces, and put quotes around text that begins with a sign"
		}
		if message, hint := DetectTemplate(text, f.Line); message != "" {
			f.Message, f.Hint = message, hint
		}
	}
	return f
}
