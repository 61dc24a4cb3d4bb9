package term

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"
	kjson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/util/jsonpath"
)

// PrintData prints v as JSON, as YAML, or through the template of jsonpath.
func (tm *Terminal) PrintData(v any) error {
	text, err := tm.FormatData(v)
	if err != nil {
		return err
	}
	if Width(tm.Out) > 0 { // a pipe gets exactly what the template says, as from kubectl
		text = endLine(text)
	}
	_, err = io.WriteString(tm.Out, text)
	return err
}

// PrintStreamed is like PrintData for one of many values. In JSON, each takes one line.
func (tm *Terminal) PrintStreamed(v any) error {
	if tm.Output == "json" {
		enc := json.NewEncoder(tm.Out)
		enc.SetEscapeHTML(false)
		return enc.Encode(v)
	}

	text, err := tm.FormatData(v)
	if err != nil {
		return err
	}
	if tm.Output == "yaml" {
		text = "---\n" + text
	}
	_, err = io.WriteString(tm.Out, endLine(text))
	return err
}

// FormatData returns v as JSON, YAML or JSONPath.
func (tm *Terminal) FormatData(v any) (_ string, err error) {
	var text strings.Builder
	switch tm.Output {
	case "json":
		err = printJSON(&text, v)
	case "yaml":
		err = printYAML(&text, v)
	default:
		err = printJSONPath(&text, tm.Format.Template, v)
		if Width(tm.Out) > 0 { // nothing has escaped the values; templates separate them with tabs
			cells := strings.Split(text.String(), "\t")
			for i, cell := range cells {
				cells[i] = StripControlChars(cell)
			}
			return strings.Join(cells, "\t"), err
		}
	}
	return text.String(), err
}

func endLine(text string) string {
	if text == "" || strings.HasSuffix(text, "\n") {
		return text
	}
	return text + "\n"
}

func printJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// printYAML converts the JSON output, so both formats have the same fields in the same order.
func printYAML(w io.Writer, v any) error {
	var text bytes.Buffer
	if err := printJSON(&text, v); err != nil {
		return err
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(text.Bytes(), &doc); err != nil {
		return err
	}
	resetYAMLStyle(&doc)
	enc := yaml.NewEncoder(w)
	enc.SetIndent(2)
	if err := enc.Encode(&doc); err != nil {
		return err
	}
	return enc.Close()
}

// resetYAMLStyle removes JSON's quotes and braces from a YAML tree.
func resetYAMLStyle(n *yaml.Node) {
	n.Style = 0
	if n.Kind == yaml.ScalarNode && strings.Contains(n.Value, "\n") {
		n.Style = yaml.LiteralStyle
	}
	for _, c := range n.Content {
		resetYAMLStyle(c)
	}
}

// printJSONPath applies a template to the JSON output, so both have the same fields.
func printJSONPath(w io.Writer, template string, v any) error {
	var text bytes.Buffer
	if err := printJSON(&text, v); err != nil {
		return err
	}
	var data any
	if err := kjson.Unmarshal(text.Bytes(), &data); err != nil { // it keeps integers, which filters compare
		return err
	}

	path, err := ParseJSONPath(template) // a template with a range can be executed only once
	if err != nil {
		return err
	}
	if err := path.Execute(w, data); err != nil {
		return &UsageError{Text: "--output jsonpath: " + err.Error(), Hint: "-o json shows the fields"}
	}
	return nil
}

// ParseJSONPath parses a template as kubectl does: a missing field prints nothing.
func ParseJSONPath(template string) (*jsonpath.JSONPath, error) {
	path := jsonpath.New("output").AllowMissingKeys(true)
	if err := path.Parse(template); err != nil {
		return nil, &UsageError{Text: "--output jsonpath: " + err.Error(), Hint: "use kubectl syntax: -o jsonpath='{.items[*].name}'"}
	}
	return path, nil
}
