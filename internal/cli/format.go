package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	kjson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/util/jsonpath"
)

// outputFormat holds the details of --output. Its kind is program.output: table, json, yaml or jsonpath.
type outputFormat struct {
	template  string   // of jsonpath
	wide      bool     // a table has its extra columns, and keeps those that do not fit
	columns   []string // a list has only these columns
	onlyNames bool
	noHeaders bool
}

// outputValue is the value of --output. As in hcloud, -o noheader can be given beside a format.
type outputValue struct{ p *program }

func (v outputValue) String() string { return v.p.output }
func (v outputValue) Type() string   { return "string" }

func (v outputValue) Set(text string) error {
	if text == "noheader" {
		v.p.format.noHeaders = true
	} else {
		v.p.output = text
	}
	return nil
}

func (p *program) addOutputFlag(root *cobra.Command) {
	p.output = "table"
	root.PersistentFlags().VarP(outputValue{p}, "output", "o", "table, wide, json, yaml or jsonpath=TEMPLATE; for lists also name or columns=A,B")
	must(root.RegisterFlagCompletionFunc("output", func(cmd *cobra.Command, _ []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		formats, directive := []string{"table", "wide", "json", "yaml", "jsonpath="}, cobra.ShellCompDirectiveNoFileComp
		if isList(cmd) {
			formats = append(formats, "name", "columns=")
		}
		if strings.HasPrefix(word, "c") || strings.HasPrefix(word, "jsonp") { // a value follows
			directive |= cobra.ShellCompDirectiveNoSpace
		}
		return formats, directive
	}))
}

// parseOutputFormat splits --output into its kind and its details. It runs before the command, so a mistake changes nothing.
func (p *program) parseOutputFormat() error {
	given, f := p.output, &p.format
	kind, value, _ := strings.Cut(given, "=")
	switch {
	case given == "table", given == "json", given == "yaml":
		return nil
	case kind == "jsonpath" && value != "":
		if !strings.Contains(value, "{") { // otherwise the path would be printed as a text
			value = "{" + value + "}"
		}
		p.output, f.template = kind, value
		_, err := parseJSONPath(value)
		return err
	case given == "wide":
		f.wide = true
	case given == "name":
		f.onlyNames, f.noHeaders = true, true
	case kind == "columns" && value != "":
		f.columns, f.wide = strings.Split(value, ","), true
	default:
		return &usageError{
			text: fmt.Sprintf("--output: %q is not a format", given),
			hint: "use table, wide, json, yaml or jsonpath=TEMPLATE; for lists also name or columns=A,B",
		}
	}

	p.output = "table"
	if given != "wide" && !isList(p.cmd) {
		return &usageError{text: fmt.Sprintf("--output %s is for lists, and %s is none", kind, p.cmd.CommandPath()), hint: "choose fields with -o jsonpath='{.name}'"}
	}
	return nil
}

// printData prints v as JSON, as YAML, or through the template of jsonpath.
func (p *program) printData(v any) error {
	text, err := p.formatData(v)
	if err != nil {
		return err
	}
	if terminalWidth(p.out) > 0 { // a pipe gets exactly what the template says, as from kubectl
		text = endLine(text)
	}
	_, err = io.WriteString(p.out, text)
	return err
}

// printStreamed is like printData for one of many values. In JSON, each takes one line.
func (p *program) printStreamed(v any) error {
	if p.output == "json" {
		enc := json.NewEncoder(p.out)
		enc.SetEscapeHTML(false)
		return enc.Encode(v)
	}

	text, err := p.formatData(v)
	if err != nil {
		return err
	}
	if p.output == "yaml" {
		text = "---\n" + text
	}
	_, err = io.WriteString(p.out, endLine(text))
	return err
}

func (p *program) formatData(v any) (_ string, err error) {
	var text strings.Builder
	switch p.output {
	case "json":
		err = printJSON(&text, v)
	case "yaml":
		err = printYAML(&text, v)
	default:
		err = printJSONPath(&text, p.format.template, v)
		if terminalWidth(p.out) > 0 { // nothing has escaped the values; templates separate them with tabs
			return strings.Join(mapSlice(strings.Split(text.String(), "\t"), stripControlChars), "\t"), err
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

	path, err := parseJSONPath(template) // a template with a range can be executed only once
	if err != nil {
		return err
	}
	if err := path.Execute(w, data); err != nil {
		return &usageError{text: "--output jsonpath: " + err.Error(), hint: "-o json shows the fields"}
	}
	return nil
}

// parseJSONPath parses a template as kubectl does: a missing field prints nothing.
func parseJSONPath(template string) (*jsonpath.JSONPath, error) {
	path := jsonpath.New("output").AllowMissingKeys(true)
	if err := path.Parse(template); err != nil {
		return nil, &usageError{text: "--output jsonpath: " + err.Error(), hint: "write it as for kubectl: -o jsonpath='{.items[*].name}'"}
	}
	return path, nil
}
