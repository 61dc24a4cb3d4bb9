package cli

import (
	"reflect"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

// addStructFlags declares a flag for each field of the struct request. It skips flags that cmd already has.
func addStructFlags(cmd *cobra.Command, request any) {
	flags := cmd.Flags()
	for _, f := range field.Of(request) {
		name := f.Flag()
		if name == "" || flags.Lookup(name) != nil {
			continue
		}

		switch f.Kind {
		case reflect.Bool:
			flags.Bool(name, false, f.Help())
		case reflect.Int:
			flags.Int(name, 0, f.Help())
		case reflect.Slice:
			flags.StringArray(name, nil, f.Help()+"; may be given several times, '' for none")
		default:
			flags.String(name, "", f.Help())
		}
		if len(f.Values) > 0 {
			completeFlagValues(cmd, name, f.Values...)
		}
	}
}

// readStructFlags sets the fields of *request whose flags were given, and reports whether there were any.
func readStructFlags(flags *pflag.FlagSet, request any) (changed bool) {
	for _, f := range field.Of(request) {
		if !flags.Changed(f.Flag()) {
			continue
		}

		changed = true
		value := flags.Lookup(f.Flag()).Value
		if list, ok := value.(pflag.SliceValue); ok {
			f.Set(dropEmpty(list.GetSlice()))
		} else {
			must(f.SetText(value.String())) // pflag has parsed it already
		}
	}
	return changed
}

// writeStructFields adds a "name: value" line for each labelled field of the struct v.
func writeStructFields(t *term.Table, v any) {
	for _, f := range field.Labelled(v) {
		t.Field(f.RowLabel(), f.Display())
	}
}
