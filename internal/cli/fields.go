package cli

import (
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

// flagWording adapts descriptions that were written for JSON properties.
var flagWording = strings.NewReplacer("absent: ", "default: ", "Absent: ", "Default: ")

// addStructFlags declares a flag for each field of the struct request. It skips flags that cmd already has, and
// those named in except.
func addStructFlags(cmd *cobra.Command, request any, except ...string) {
	flags := cmd.Flags()
	for _, f := range field.Of(request) {
		name := f.Flag()
		if name == "" || flags.Lookup(name) != nil || slices.Contains(except, name) {
			continue
		}

		short, help := f.Tag.Get("short"), flagWording.Replace(f.Help())
		switch {
		case f.Kind == reflect.Bool:
			flags.BoolP(name, short, false, help)
		case f.Kind == reflect.Int:
			flags.IntP(name, short, 0, help)
		case splitsAtCommas(f):
			flags.StringSliceP(name, short, nil, help)
		case f.Kind == reflect.Slice:
			flags.StringArrayP(name, short, nil, help+"; repeatable, '' for none")
		default:
			flags.StringP(name, short, "", help)
		}
		if len(f.Values) > 0 {
			completeFlagValues(cmd, name, f.Values...)
		}
	}
}

func splitsAtCommas(f field.Field) bool { return f.Tag.Get("split") == "true" }

// requestFromFlags returns a new T with the fields whose flags were given.
func requestFromFlags[T any](cmd *cobra.Command) T {
	var request T
	readStructFlags(cmd.Flags(), &request)
	return request
}

// readStructFlags sets the fields of *request whose flags were given, and reports whether there were any.
func readStructFlags(flags *pflag.FlagSet, request any) (changed bool) {
	for _, f := range field.Of(request) {
		if !flags.Changed(f.Flag()) {
			continue
		}

		changed = true
		value := flags.Lookup(f.Flag()).Value
		switch list, isList := value.(pflag.SliceValue); {
		case splitsAtCommas(f):
			f.Set(list.GetSlice()) // empty for '', but not nil: JSON null would mean "no change"
		case isList:
			f.Set(dropEmpty(list.GetSlice()))
		default:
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
