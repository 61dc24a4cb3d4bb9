package verb

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/field"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Option describes one option of an operation. It is a bool, string or int field of Verb.Options, defined by the same tags that
// package client uses:
//
//	Mode string `json:"mode,omitempty" doc:"what it means" enum:"soft,hard" default:"soft" short:"m" for:"rented"`
type Option struct {
	field.Field
	Default      string
	Short        string // one-letter flag
	ProviderOnly bool   // does not apply to manually added servers
	Positional   bool   // the command's last argument instead of a flag
	FromFile     bool   // text that commands can read from "@FILE"; not in forms
	Upload       bool   // commands upload a file and pass its id
	NoForm       bool   // not in forms
	FreeServer   bool   // required; names a free server
}

// Confirmation is embedded in the options of operations that ask before they start.
type Confirmation struct {
	Yes bool `json:"yes,omitempty" short:"y" doc:"do not ask before it begins"`
}

func (c Confirmation) isConfirmed() bool { return c.Yes }

// IsConfirmed reports whether options waives the confirmation.
func IsConfirmed(options any) bool {
	s, ok := options.(interface{ isConfirmed() bool })
	return ok && s.isConfirmed()
}

// NeedsConfirmation reports whether the operation asks before it starts, unless "yes" is set.
func (v Verb) NeedsConfirmation() bool {
	_, ok := v.Options.(interface{ isConfirmed() bool })
	return ok
}

// OptionList describes the fields of v.Options.
func (v Verb) OptionList() []Option {
	if v.Options == nil {
		return nil
	}
	var all []Option
	for _, f := range field.Of(v.Options) {
		arg, audience := f.Tag.Get("arg"), f.Tag.Get("for")
		all = append(all, Option{
			Field: f, Default: f.Tag.Get("default"), Short: f.Tag.Get("short"), ProviderOnly: audience == "rented", Positional: arg == "last", FromFile: arg == "file",
			Upload: arg == "upload", NoForm: arg == "file" || audience == "commands", FreeServer: f.Tag.Get("of") == "free server",
		})
	}
	return all
}

// FormatArgs returns the command-line arguments equivalent to options, except "yes".
func (v Verb) FormatArgs(options any) (all []string) {
	for _, o := range v.OptionList() {
		value := reflect.ValueOf(options).FieldByName(o.GoName)
		switch {
		case o.Name == "yes" || value.IsZero() || fmt.Sprint(value) == o.Default:
		case o.Positional:
			all = append([]string{fmt.Sprint(value)}, all...)
		case o.Kind == reflect.Bool:
			all = append(all, "--"+o.Flag())
		case o.FromFile:
			all = append(all, "--"+o.Flag()+"=@FILE")
		default:
			all = append(all, "--"+o.Flag()+"="+fmt.Sprint(value))
		}
	}
	return all
}

// PositionalOption returns the positional option, or the zero Option if there is none.
func (v Verb) PositionalOption() Option {
	for _, o := range v.OptionList() {
		if o.Positional {
			return o
		}
	}
	return Option{}
}

// ParseOptions decodes the operation's options from JSON and fills in defaults. It rejects unknown options and invalid values.
func (v Verb) ParseOptions(data []byte) (any, error) {
	if v.Options == nil {
		v.Options = struct{}{}
	}
	options := reflect.New(reflect.TypeOf(v.Options))
	if err := json.Unmarshal(v.defaultsJSON(), options.Interface()); err != nil {
		return nil, err
	}

	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(options.Interface()); err != nil && !errors.Is(err, io.EOF) {
		return nil, v.optionsError(strings.TrimPrefix(err.Error(), "json: "))
	}

	for _, o := range v.OptionList() {
		value := options.Elem().FieldByName(o.GoName)
		if len(o.Values) > 0 && (o.Positional || !value.IsZero()) && !slices.Contains(o.Values, value.String()) {
			return nil, v.optionsError(fmt.Sprintf("%s: %q is none of %s", o.Name, value, strings.Join(o.Values, ", ")))
		}
	}
	return options.Elem().Interface(), nil
}

func (v Verb) defaultsJSON() []byte {
	var all []string
	for _, o := range v.OptionList() {
		switch {
		case o.Default == "":
		case o.Kind == reflect.String:
			all = append(all, fmt.Sprintf("%q:%q", o.Name, o.Default))
		default:
			all = append(all, fmt.Sprintf("%q:%s", o.Name, o.Default))
		}
	}
	return []byte("{" + strings.Join(all, ",") + "}")
}

func (v Verb) optionsError(reason string) error {
	var names []string
	for _, o := range v.OptionList() {
		names = append(names, o.Name)
	}
	return fleet.Errorf(fleet.Invalid, "options of %s: %s", v.Command(), reason).WithHint("it can be told %s", cmp.Or(strings.Join(names, ", "), "nothing"))
}
