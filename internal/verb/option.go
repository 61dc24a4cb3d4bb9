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

// Option is something that an operation can be told. It is a field of the struct that a verb has as its Options, a bool, a string
// or an int, and all is in its tags, as those of package client have them:
//
//	Mode string `json:"mode,omitempty" doc:"what it means" enum:"soft,hard" default:"soft" short:"m" for:"rented"`
type Option struct {
	field.Field
	Default string
	Short   string // letter of its flag
	Rented  bool   // it is for servers that have a provider
	Last    bool   // it is no flag, but the last argument of the command
	File    bool   // a text, which commands read from a file for "@FILE". Forms leave it out
	Upload  bool   // commands take a file for it, send that to the manager, and give its id
	NoForm  bool   // forms leave it out
	Server  bool   // it names a free server, and has to be given
}

// Sure is embedded by the options of operations that ask before they begin.
type Sure struct {
	Yes bool `json:"yes,omitempty" short:"y" doc:"do not ask before it begins"`
}

func (s Sure) sure() bool { return s.Yes }

// IsSure says whether an operation is ordered by somebody who need not be asked.
func IsSure(options any) bool {
	s, asks := options.(interface{ sure() bool })
	return asks && s.sure()
}

// Asks says whether the operation asks before it begins, unless it is told not to.
func (v Verb) Asks() bool {
	_, asks := v.Options.(interface{ sure() bool })
	return asks
}

// Told lists what the operation can be told.
func (v Verb) Told() []Option {
	if v.Options == nil {
		return nil
	}
	var all []Option
	for _, f := range field.Of(v.Options) {
		arg, audience := f.Tag.Get("arg"), f.Tag.Get("for")
		all = append(all, Option{
			Field: f, Default: f.Tag.Get("default"), Short: f.Tag.Get("short"), Rented: audience == "rented", Last: arg == "last", File: arg == "file",
			Upload: arg == "upload", NoForm: arg == "file" || audience == "commands", Server: f.Tag.Get("of") == "free server",
		})
	}
	return all
}

// Flags are those of a command that says the same as options do, but for "yes".
func (v Verb) Flags(options any) (all []string) {
	for _, o := range v.Told() {
		value := reflect.ValueOf(options).FieldByName(o.GoName)
		switch {
		case o.Name == "yes" || value.IsZero() || fmt.Sprint(value) == o.Default:
		case o.Last:
			all = append([]string{value.String()}, all...)
		case o.Kind == reflect.Bool:
			all = append(all, "--"+o.Flag())
		case o.File:
			all = append(all, "--"+o.Flag()+"=@FILE")
		default:
			all = append(all, "--"+o.Flag()+"="+value.String())
		}
	}
	return all
}

// LastArgument is the option that a command has as its last argument; without a name if it has none.
func (v Verb) LastArgument() Option {
	for _, o := range v.Told() {
		if o.Last {
			return o
		}
	}
	return Option{}
}

// Read makes the operation's options of JSON, with the defaults of what is not there. What it cannot be told is refused.
func (v Verb) Read(data []byte) (any, error) {
	if v.Options == nil {
		v.Options = struct{}{}
	}
	options := reflect.New(reflect.TypeOf(v.Options))
	if err := json.Unmarshal(v.defaults(), options.Interface()); err != nil {
		return nil, err
	}

	given := json.NewDecoder(bytes.NewReader(data))
	given.DisallowUnknownFields()
	if err := given.Decode(options.Interface()); err != nil && !errors.Is(err, io.EOF) {
		return nil, v.wrong(strings.TrimPrefix(err.Error(), "json: "))
	}

	for _, o := range v.Told() {
		value := options.Elem().FieldByName(o.GoName)
		if len(o.Values) > 0 && (o.Last || !value.IsZero()) && !slices.Contains(o.Values, value.String()) {
			return nil, v.wrong(fmt.Sprintf("%s: %q is none of %s", o.Name, value, strings.Join(o.Values, ", ")))
		}
	}
	return options.Elem().Interface(), nil
}

// defaults are what it does when it is told nothing, as JSON.
func (v Verb) defaults() []byte {
	var all []string
	for _, o := range v.Told() {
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

func (v Verb) wrong(what string) error {
	var names []string
	for _, o := range v.Told() {
		names = append(names, o.Name)
	}
	return fleet.Errorf(fleet.Invalid, "options of %s: %s", v.Command(), what).WithHint("it can be told %s", cmp.Or(strings.Join(names, ", "), "nothing"))
}
