package verb

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

// Option describes one option of an operation. It is a bool, string or int field of Verb.Options, defined by the same tags that
// package client uses:
//
//	Mode string `json:"mode,omitempty" doc:"what it means" enum:"soft,hard" default:"soft" short:"m" for:"rented"`
type Option struct {
	field.Field
	Default           string
	Short             string // one-letter flag
	ProviderOnly      bool   // does not apply to manually added servers
	Positional        bool   // the command's last argument instead of a flag
	FromFile          bool   // text that commands can read from "@FILE"; not in forms
	Upload            bool   // commands upload a file and pass its id
	NoForm            bool   // not in forms
	FreeServer        bool   // required; names a free server
	NamesServers      bool   // free text that names any servers
	AdministratorOnly bool   // it runs foreign code, publishes a patch or deletes data, also in a routine operation

	// Pages show the options that have a Label.
	Hint    string
	Main    bool   // shown first, not under "More"
	Source  Source // what its values are; "" if it is a checkbox, an enum or free text
	Loses   string // what is lost if it is set; the page then requires typing the name
	Summary string // replaces Page.Summary if it is set
}

// Source is a kind of value that pages offer as a list. It is the tag "of".
type Source string

const (
	TalosVersions           Source = "Talos version"
	KubernetesVersions      Source = "Kubernetes version"
	LaterKubernetesVersions Source = "later Kubernetes version" // optional, after an upgrade of Talos
	WorkerCounts            Source = "worker count"
	FreeServers             Source = "free server"
	Snapshots               Source = "snapshot"
	EtcdMembers             Source = "etcd member"
	Nodes                   Source = "nodes"
	ControlPlaneNodes       Source = "control planes"
	Volumes                 Source = "volumes"
	Disks                   Source = "disks"
	UploadedExtensions      Source = "uploaded extension"
	InstalledExtensions     Source = "installed extension" // in the settings of the target
)

// Confirmation is embedded in the options of operations that ask before they start.
type Confirmation struct {
	Yes bool `json:"yes,omitempty" short:"y" doc:"skip the confirmation prompt"`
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

// HasOptions reports whether OptionList returns any. It is much faster.
func (v Verb) HasOptions() bool { return v.Options != nil && reflect.TypeOf(v.Options).NumField() > 0 }

// OptionList describes the fields of v.Options.
func (v Verb) OptionList() []Option {
	if v.Options == nil {
		return nil
	}
	var all []Option
	for _, f := range field.Of(v.Options) {
		arg, audience, source := f.Tag.Get("arg"), f.Tag.Get("for"), Source(f.Tag.Get("of"))
		all = append(all, Option{
			Field: f, Default: f.Tag.Get("default"), Short: f.Tag.Get("short"), ProviderOnly: audience == "rented", Positional: arg == "last", FromFile: arg == "file",
			NamesServers: arg == "servers",
			Upload:       arg == "upload", NoForm: arg == "file" || audience == "commands", FreeServer: source == FreeServers,
			AdministratorOnly: f.Tag.Get("needs") == "administrator",
			Hint:              f.Tag.Get("hint"), Main: f.Tag.Get("page") == "main", Source: source, Loses: f.Tag.Get("loses"), Summary: f.Tag.Get("summary"),
		})
	}
	return all
}

// NeedsAdministrator reports whether the options in JSON set one that only administrators may use. Unreadable options count as such.
func (v Verb) NeedsAdministrator(data []byte) bool {
	options, err := v.ParseOptions(data)
	return err != nil || slices.ContainsFunc(v.OptionList(), func(o Option) bool {
		return o.AdministratorOnly && !reflect.ValueOf(options).FieldByName(o.GoName).IsZero()
	})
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

// ParseArgs returns the options that command-line arguments set, by name. It skips unknown flags and placeholders.
func (v Verb) ParseArgs(args []string) url.Values {
	values, options := url.Values{}, v.OptionList()
	for i := 0; i < len(args); i++ {
		flag, value, hasValue := strings.Cut(args[i], "=")
		at := slices.IndexFunc(options, func(o Option) bool {
			isStoredName := strings.EqualFold(strings.ReplaceAll(flag, "-", ""), o.Name) // from before a flag was renamed
			if !strings.HasPrefix(flag, "-") {
				return o.Positional
			}
			return flag == "--"+o.Flag() || isStoredName
		})
		if at < 0 {
			continue
		}

		o := options[at]
		switch {
		case o.Positional:
			value = args[i]
		case hasValue:
		case o.Kind == reflect.Bool:
			value = "true"
		case i+1 < len(args):
			i++
			value = args[i]
		}
		if o.Label != "" && value != "" && value != fleet.NamePlaceholder && value != "FILE" {
			values.Set(o.Name, value)
		}
	}
	return values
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
			return nil, v.optionsError(fmt.Sprintf("%s: %q is not one of %s", o.Name, value, strings.Join(o.Values, ", ")))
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
	names := lists.Map(v.OptionList(), func(o Option) string { return o.Name })
	return fleet.Errorf(fleet.Invalid, "options of %s: %s", fleet.CommandLine(v.Command(), ""), reason).
		WithHint("it accepts %s", cmp.Or(strings.Join(names, ", "), "nothing"))
}
