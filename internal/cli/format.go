package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// outputValue is the value of --output. As in hcloud, -o noheader can be given beside a format.
type outputValue struct{ p *program }

func (v outputValue) String() string { return v.p.Output }
func (v outputValue) Type() string   { return "string" }

func (v outputValue) Set(text string) error {
	if text == "noheader" {
		v.p.Format.NoHeaders = true
	} else {
		v.p.Output = text
	}
	return nil
}

func (p *program) addOutputFlag(root *cobra.Command) {
	p.Output = "table"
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
	given, f := p.Output, &p.Format
	kind, value, _ := strings.Cut(given, "=")
	switch {
	case given == "table", given == "json", given == "yaml":
		return nil
	case kind == "jsonpath" && value != "":
		if !strings.Contains(value, "{") { // otherwise the path would be printed as a text
			value = "{" + value + "}"
		}
		p.Output, f.Template = kind, value
		_, err := term.ParseJSONPath(value)
		return err
	case given == "wide":
		f.Wide = true
	case given == "name":
		f.OnlyNames, f.NoHeaders = true, true
	case kind == "columns" && value != "":
		f.Columns, f.Wide = strings.Split(value, ","), true
	default:
		return &term.UsageError{
			Text: fmt.Sprintf("--output: unknown format %q", given),
			Hint: "use table, wide, json, yaml or jsonpath=TEMPLATE; for lists also name or columns=A,B",
		}
	}

	p.Output = "table"
	if given != "wide" && !isList(p.cmd) {
		return &term.UsageError{Text: fmt.Sprintf("--output %s is only for lists, not for %s", kind, p.cmd.CommandPath()), Hint: "choose fields with -o jsonpath='{.name}'"}
	}
	return nil
}
