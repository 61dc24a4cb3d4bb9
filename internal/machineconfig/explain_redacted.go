package machineconfig

import (
	"strings"

	"go.yaml.in/yaml/v4"
)

// Redacted returns the config without its secrets, and the origin of each line of that text.
func (e Explanation) Redacted() (text []byte, lines []string, err error) {
	before, err := parseConfigText(e.YAML)
	if err != nil {
		return nil, nil, err
	}
	if text, err = Redact(e.YAML); err != nil {
		return nil, nil, err
	}

	after, err := parseConfigText(text)
	if err != nil {
		return nil, nil, err
	}
	by := map[string]string{}
	for _, d := range before {
		walkLines(d, func(at string, line int) {
			if line >= 1 && line <= len(e.LineOrigins) {
				by[at] = e.LineOrigins[line-1]
			}
		})
	}

	lines = make([]string, strings.Count(string(text), "\n"))
	set := make([]bool, len(lines))
	for _, d := range after {
		walkLines(d, func(at string, line int) {
			if line >= 1 && line <= len(lines) && !set[line-1] {
				lines[line-1], set[line-1] = by[at], true
			}
		})
	}

	for i := 1; i < len(lines); i++ { // continuation lines of multi-line scalars
		if !set[i] {
			lines[i] = lines[i-1]
		}
	}
	return text, lines, nil
}

// walkLines visits each line on which a key or value starts. at identifies the document and the path.
func walkLines(d *parsedDocument, visit func(at string, line int)) {
	of := d.kind + "\x00" + d.name + "\x00"
	visit(of, d.line-1) // the --- separator
	(&originTracer{}).walkValues(d, "", d.root, func(path string, key, value *yaml.Node) {
		if key != nil {
			visit(of+path, key.Line)
			return
		}
		visit(of+path, value.Line)
	})
}
