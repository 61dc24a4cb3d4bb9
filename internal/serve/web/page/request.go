package page

import (
	"cmp"
	"net/url"
	"reflect"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

// RequestForm describes the inputs that RequestFields renders for the labelled fields of a request struct. field.ReadForm reads
// them back. Only, Except and Options use the fields' JSON names.
type RequestForm struct {
	Form     string
	Values   any        // the struct, with the values to show
	Only     []string   // empty means all fields
	Except   []string   // fields that the page renders elsewhere
	Proposed url.Values // shown instead of Values, by input name
	Options  map[string][]Option
}

func (r RequestForm) fields() []field.Field {
	return slices.DeleteFunc(field.Labelled(r.Values), func(f field.Field) bool {
		return f.FormName() == "" || slices.Contains(r.Except, f.Name) || len(r.Only) > 0 && !slices.Contains(r.Only, f.Name)
	})
}

func (r RequestForm) input(f field.Field) Field {
	input := Field{
		Form: r.Form, Name: f.FormName(), Label: fleet.Capitalize(f.Label), Value: f.Text(), Hint: fleet.Capitalize(f.Doc) + ".",
		Placeholder: f.Tag.Get("placeholder"), Options: r.Options[f.Name],
	}
	if f.Kind == reflect.Slice {
		input.Hint += " Comma-separated."
	}
	if f.Tag.Get("writeOnly") == "true" {
		input.InputType = "password"
	}
	if input.Options == nil && len(f.Values) > 0 {
		input.Options, input.Value = valueOptions(f), cmp.Or(input.Value, f.EmptyValue())
	}
	if r.Proposed.Has(input.Name) {
		input.Value = r.Proposed.Get(input.Name)
	}
	return input
}

// valueOptions returns the allowed values of f as options, after "None" if f has no default.
func valueOptions(f field.Field) []Option {
	var first []Option
	if f.EmptyValue() == "" {
		first = []Option{{Value: "", Name: "None"}}
	}
	return BuildOptions(first, f.Values, func(value string) Option { return Option{Value: value, Name: value} })
}
