// Package field reads the tags of request structs, so that flags, forms, tables and OpenAPI follow from one line for each field:
//
//	PrivateMTU *int `json:"privateMTU,omitempty" form:"mtu" label:"MTU" doc:"MTU of the private network"`
//
// docs/development/how-to-add/field.md lists the tags. The package handles strings, ints, bools, lists of strings and pointers to them, and skips
// fields of other types. It knows nothing of what a field means: package manage checks that.
package field

import (
	"cmp"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Field is a field of a struct, with its tags and its value.
type Field struct {
	Name     string // in JSON: "privateMTU"
	GoName   string
	Doc      string
	Label    string   // for people; "" if forms and tables handle the field by hand
	Values   []string // allowed values; empty allows any
	Kind     reflect.Kind
	Optional bool // a pointer: nil means "no change"
	Tag      reflect.StructTag

	value reflect.Value
}

// tagSources maps a struct to the struct whose tags it inherits, field by field. Embedding would be simpler, but would break the
// composite literals of programs that use package client.
var tagSources = map[reflect.Type]reflect.Type{
	reflect.TypeFor[client.NewCluster]():  reflect.TypeFor[client.ClusterChange](),
	reflect.TypeFor[client.Cluster]():     reflect.TypeFor[client.ClusterChange](),
	reflect.TypeFor[client.Assignment]():  reflect.TypeFor[client.AssignmentChange](),
	reflect.TypeFor[client.Account]():     reflect.TypeFor[client.NewAccount](),
	reflect.TypeFor[client.Credentials](): reflect.TypeFor[client.NewAccount](),
}

// Of returns the fields of the struct v, including those of embedded structs. They can be set if v is a pointer.
func Of(v any) []Field {
	s := reflect.Indirect(reflect.ValueOf(v))
	var all []Field
	for _, f := range reflect.VisibleFields(s.Type()) {
		kind := kindOf(f.Type)
		if !f.IsExported() || kind == reflect.Invalid {
			continue
		}

		tag := f.Tag
		if source, ok := tagSources[s.Type()]; ok {
			inherited, _ := source.FieldByName(f.Name)
			tag += " " + inherited.Tag // Get returns the first match, so the field's own tags win
		}
		name, _, _ := strings.Cut(tag.Get("json"), ",")
		all = append(all, Field{
			Name: name, GoName: f.Name, Doc: tag.Get("doc"), Label: tag.Get("label"), Values: fleet.SplitList(cmp.Or(tag.Get("enum"), tag.Get("values")), ","),
			Kind: kind, Optional: f.Type.Kind() == reflect.Pointer, Tag: tag, value: s.FieldByIndex(f.Index),
		})
	}
	return all
}

// Labelled returns the fields of v that have a label. Forms, tables and events show them without code of their own.
func Labelled(v any) []Field {
	return slices.DeleteFunc(Of(v), func(f Field) bool { return f.Label == "" })
}

// kindOf returns the kind of t or of what t points to, and reflect.Invalid for a type that this package does not handle.
func kindOf(t reflect.Type) reflect.Kind {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if k := t.Kind(); k == reflect.String || k == reflect.Int || k == reflect.Bool || t == reflect.TypeFor[[]string]() {
		return k
	}
	return reflect.Invalid
}

var wordBoundary = regexp.MustCompile(`([a-z0-9])([A-Z])`)

// Flag returns the name of the field's flag, such as "private-mtu", or "" if it has none.
func (f Field) Flag() string {
	return f.nameFromTag("flag", strings.ToLower(wordBoundary.ReplaceAllString(f.Name, "$1-$2")))
}

// FormName returns the name of the field's form input, or "" if forms omit the field.
func (f Field) FormName() string { return f.nameFromTag("form", f.Name) }

func (f Field) nameFromTag(tagKey, fallback string) string {
	if name := f.Tag.Get(tagKey); name != "-" {
		return cmp.Or(name, fallback)
	}
	return ""
}

// RowLabel returns the field's label in tables and events: the "row" tag, or else Label.
func (f Field) RowLabel() string { return cmp.Or(f.Tag.Get("row"), f.Label) }

// EmptyValue returns the default: the value that an empty field stands for. Its tag is "empty" because huma writes the value of a "default" tag
// into every request that omits the field, which would turn "no change" into a change.
func (f Field) EmptyValue() string { return f.Tag.Get("empty") }

// Help returns Doc with the allowed values and the default.
func (f Field) Help() string {
	help := f.Doc
	if len(f.Values) > 0 {
		help += "; one of " + strings.Join(f.Values, ", ")
	}
	if f.EmptyValue() != "" {
		help += "; default: " + f.EmptyValue()
	}
	return strings.TrimPrefix(help, "; ")
}

// Text returns the value as SetText reads it, and "" for nil and for a zero value.
func (f Field) Text() string {
	v := reflect.Indirect(f.value)
	switch {
	case !v.IsValid() || v.IsZero():
		return ""
	case f.Kind == reflect.Bool:
		return "true"
	case f.Kind == reflect.Int:
		return strconv.FormatInt(v.Int(), 10)
	case f.Kind == reflect.Slice:
		return strings.Join(v.Interface().([]string), ", ")
	}
	return v.String()
}

// Display returns the value for tables and events: "yes" for true, and EmptyValue for an empty field.
func (f Field) Display() string {
	if f.Kind == reflect.Bool && f.Text() != "" {
		return "yes"
	}
	return cmp.Or(f.Text(), f.EmptyValue())
}

// SetText sets the field from text; "" sets the zero value. Commas separate the items of a list.
func (f Field) SetText(text string) error {
	switch f.Kind {
	case reflect.Bool:
		f.Set(IsTrue(text))
	case reflect.Int:
		n, err := strconv.Atoi(cmp.Or(text, "0"))
		if err != nil {
			return fleet.Errorf(fleet.Invalid, "%s: %q is not a number", cmp.Or(f.Label, f.Name), text).WithHint("%s", f.Help())
		}
		f.Set(n)
	case reflect.Slice:
		f.Set(fleet.SplitList(text, ","))
	default:
		f.Set(text)
	}
	return nil
}

// IsTrue reports whether text is the value of a ticked checkbox or a set flag.
func IsTrue(text string) bool { return text == "true" || text == "yes" || text == "on" }

// Set sets the field to value, which must be of the field's Kind. An optional field gets a new pointer.
func (f Field) Set(value any) {
	target := f.value
	if f.Optional {
		target.Set(reflect.New(target.Type().Elem()))
		target = target.Elem()
	}
	target.Set(reflect.ValueOf(value).Convert(target.Type()))
}
