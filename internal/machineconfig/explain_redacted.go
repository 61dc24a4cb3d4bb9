package machineconfig

import (
	"strings"

	"go.yaml.in/yaml/v4"
)

// Redacted returns the config without its secrets, and the origin of each line of that text.
func (e Explanation) Redacted() (text []byte, lineOrigins []string, err error) {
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
	origins := map[string]string{}
	for _, d := range before {
		walkLines(d, func(id string, line int) {
			if line >= 1 && line <= len(e.LineOrigins) {
				origins[id] = e.LineOrigins[line-1]
			}
		})
	}

	lineOrigins = make([]string, strings.Count(string(text), "\n"))
	set := make([]bool, len(lineOrigins))
	for _, d := range after {
		walkLines(d, func(id string, line int) {
			if line >= 1 && line <= len(lineOrigins) && !set[line-1] {
				lineOrigins[line-1], set[line-1] = origins[id], true
			}
		})
	}

	for i := 1; i < len(lineOrigins); i++ { // continuation lines of multi-line scalars
		if !set[i] {
			lineOrigins[i] = lineOrigins[i-1]
		}
	}
	return text, lineOrigins, nil
}

// walkLines visits each line on which a key or value starts. id identifies the document and the path.
func walkLines(d *parsedDocument, visit func(id string, line int)) {
	prefix := d.kind + "\x00" + d.name + "\x00"
	visit(prefix, d.line-1) // the --- separator
	(&originTracer{}).walkValues(d, "", d.root, func(path string, key, value *yaml.Node) {
		if key != nil {
			visit(prefix+path, key.Line)
			return
		}
		visit(prefix+path, value.Line)
	})
}
