package recipe

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Type is the type of a parameter.
type Type string

// Parameter types. Unless noted otherwise, a template gets a string, which is empty if the parameter is unset.
const (
	TypeString       Type = "string"       // one line
	TypeText         Type = "text"         // several lines
	TypeSecret       Type = "secret"       // one line, never displayed; ${ is literal
	TypeInt          Type = "int"          // digits, or one ${variable}
	TypeBool         Type = "bool"         // a template gets a bool
	TypeEnum         Type = "enum"         // one of Values
	TypeList         Type = "list"         // elements of ElementType; a template gets []string
	TypeMap          Type = "map"          // keys match KeyPattern, values have ElementType; a template gets sorted []Pair
	TypeAddress      Type = "address"      // IP address
	TypePrefix       Type = "prefix"       // IP address with prefix length
	TypeURL          Type = "url"          // with one of Schemes
	TypeCertificates Type = "certificates" // PEM
	TypeMAC          Type = "mac"          // hardware address
	TypeDisk         Type = "disk"         // CEL expression that selects disks
	TypeMember       Type = "member"       // CEL expression that selects disks and volumes for an array
)

// Parameter describes one input of a recipe.
type Parameter struct {
	Name         string      `json:"name" yaml:"name"`
	Type         Type        `json:"type" yaml:"type"`
	ElementType  Type        `json:"of,omitempty" yaml:"of"` // type of list elements and map values; defaults to string
	Help         string      `json:"help" yaml:"help"`
	Default      any         `json:"default,omitempty" yaml:"default"`
	Required     bool        `json:"required,omitempty" yaml:"required"`
	Secret       bool        `json:"secret,omitempty" yaml:"secret"`   // the value is never displayed
	Values       []EnumValue `json:"values,omitempty" yaml:"values"`   // enum only
	Min          *int        `json:"min,omitempty" yaml:"min"`         // int only
	Max          *int        `json:"max,omitempty" yaml:"max"`         // int only
	Pattern      string      `json:"pattern,omitempty" yaml:"pattern"` // must fully match a string, list element or map value
	PatternHint  string      `json:"write,omitempty" yaml:"write"`     // hint for Pattern: "write a host name, with :port where it is not 443"
	KeyPattern   string      `json:"key,omitempty" yaml:"key"`         // must fully match each map key
	Schemes      []string    `json:"schemes,omitempty" yaml:"schemes"`
	RequiresPort bool        `json:"port,omitempty" yaml:"port"` // the URL needs a port and has no path
	VersionRange `yaml:",inline"`

	patternRegexp, keyRegexp *regexp.Regexp
}

type EnumValue struct {
	Value        string `json:"value"`
	Help         string `json:"help"`
	VersionRange `yaml:",inline"`
}

// Pair is an entry of a map.
type Pair struct{ Key, Value string }

var allTypes = []Type{TypeString, TypeText, TypeSecret, TypeInt, TypeBool, TypeEnum, TypeList, TypeMap, TypeAddress, TypePrefix, TypeURL, TypeCertificates, TypeMAC, TypeDisk, TypeMember}

// compile validates the parameter's definition and compiles its patterns.
func (p *Parameter) compile() (err error) {
	if !dnsLabel.MatchString(p.Name) && !regexp.MustCompile(`^[a-z][a-z0-9_]*$`).MatchString(p.Name) {
		return fmt.Errorf("its name is not of a-z, 0-9 and _")
	}
	p.Secret = p.Secret || p.Type == TypeSecret
	if (p.Type == TypeList || p.Type == TypeMap) && p.ElementType == "" {
		p.ElementType = TypeString
	}

	switch {
	case !slices.Contains(allTypes, p.Type):
		return fmt.Errorf("no such type: %q", p.Type)
	case p.Help == "":
		return fmt.Errorf("it has no help")
	case (p.Type == TypeEnum) != (len(p.Values) > 0):
		return fmt.Errorf("values are for an enum, and an enum needs them")
	case p.Type == TypeURL && len(p.Schemes) == 0 || p.ElementType == TypeURL && len(p.Schemes) == 0:
		return fmt.Errorf("a URL needs schemes")
	case p.Pattern != "" && p.PatternHint == "":
		return fmt.Errorf("a pattern needs the words for it")
	}

	if p.patternRegexp, err = regexp.Compile(`^(?:` + p.Pattern + `)$`); err != nil {
		return err
	}
	if p.keyRegexp, err = regexp.Compile(`^(?:` + p.KeyPattern + `)$`); err != nil {
		return err
	}
	return p.checkVersionsAndDefault()
}

// resolve returns the parameter's value on a Talos minor version, or its default.
func (p *Parameter) resolve(minor int, params Params) (any, *Problem) {
	given, ok := params[p.Name]
	if ok && !p.containsMinor(minor) && !isEmpty(given) {
		return nil, p.newProblem(fmt.Sprintf("it is for %s, not for Talos 1.%d", p.VersionRange, minor), "omit it")
	}
	if !ok || isEmpty(given) {
		given = p.Default
		if p.Required && given == nil && p.containsMinor(minor) {
			return p.zeroValue(), p.newProblem("a value is required", p.validValuesHint())
		}
	}
	if given == nil || !p.containsMinor(minor) {
		return p.zeroValue(), nil
	}
	return p.parse(minor, given)
}

func isEmpty(v any) bool {
	s, ok := v.(string)
	return v == nil || ok && strings.TrimSpace(s) == ""
}

func (p *Parameter) zeroValue() any {
	switch p.Type {
	case TypeBool:
		return false
	case TypeList:
		return []string(nil)
	case TypeMap:
		return []Pair(nil)
	}
	return ""
}

func (p *Parameter) parse(minor int, given any) (any, *Problem) {
	switch p.Type {
	case TypeBool:
		switch s := strings.ToLower(fmt.Sprint(given)); s {
		case "true", "yes", "on":
			return true, nil
		case "false", "no", "off":
			return false, nil
		default:
			return nil, p.newProblem(fmt.Sprintf("%s is neither true nor false", p.displayValue(s)), p.validValuesHint())
		}
	case TypeList:
		return p.parseList(given)
	case TypeMap:
		return p.parseMap(given)
	}

	s, ok := scalarToString(given)
	if !ok {
		return nil, p.newProblem("expected a single value, not a list or map", p.validValuesHint())
	}
	if p.Type == TypeEnum {
		return p.parseEnum(minor, s)
	}
	return p.parseScalar(p.Type, s)
}

// parseScalar checks a scalar against a type and the parameter's pattern.
func (p *Parameter) parseScalar(typ Type, s string) (any, *Problem) {
	s, reason := p.normalize(typ, s)
	if reason == "" && p.Pattern != "" && !p.patternRegexp.MatchString(variableRef.ReplaceAllString(s, "x1")) {
		reason = "invalid format"
	}
	if reason != "" {
		return nil, p.newProblem(p.displayValue(s)+": "+reason, p.validValuesHint())
	}
	if p.Type == TypeSecret {
		s = strings.ReplaceAll(s, "${", "$${")
	}
	return s, nil
}

func (p *Parameter) parseEnum(minor int, s string) (any, *Problem) {
	var names []string
	for _, v := range p.Values {
		if v.Value == s && !v.containsMinor(minor) {
			return nil, p.newProblem(fmt.Sprintf("%q is for %s, not for Talos 1.%d", s, v.VersionRange, minor), "use "+p.formatEnumValues(minor))
		}
		if v.containsMinor(minor) {
			names = append(names, v.Value)
		}
	}
	if slices.Contains(names, s) {
		return s, nil
	}
	return nil, p.newProblem(p.displayValue(s)+": unsupported value", "use "+p.formatEnumValues(minor))
}

// formatEnumValues lists the enum values available on a minor version, joined with "or".
func (p *Parameter) formatEnumValues(minor int) string {
	var names []string
	for _, v := range p.Values {
		if v.containsMinor(minor) {
			names = append(names, v.Value)
		}
	}
	return strings.Join(names, " or ")
}

// parseList accepts a list, or a string with elements separated by newlines or commas.
func (p *Parameter) parseList(given any) (any, *Problem) {
	parts, ok := splitElements(given)
	if !ok {
		return nil, p.newProblem("expected a list", p.validValuesHint())
	}
	var out []string
	for _, part := range parts {
		v, problem := p.parseScalar(p.ElementType, part)
		if problem != nil {
			return nil, problem
		}
		out = append(out, v.(string))
	}
	if p.Required && len(out) == 0 {
		return nil, p.newProblem("must not be empty", p.validValuesHint())
	}
	return out, nil
}

// parseMap accepts a map, or key=value entries.
func (p *Parameter) parseMap(given any) (any, *Problem) {
	entries, problem := p.toStringMap(given)
	if problem != nil {
		return nil, problem
	}
	var out []Pair
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		if singleLineProblem(key) != "" || key == "" || p.KeyPattern != "" && !p.keyRegexp.MatchString(key) {
			return nil, p.newProblem(fmt.Sprintf("the key %q has an invalid format", key), p.validValuesHint())
		}
		v, problem := p.parseScalar(p.ElementType, entries[key])
		if problem != nil {
			problem.Text = key + ": " + problem.Text
			return nil, problem
		}
		out = append(out, Pair{Key: key, Value: v.(string)})
	}
	if p.Required && len(out) == 0 {
		return nil, p.newProblem("must not be empty", p.validValuesHint())
	}
	return out, nil
}

func (p *Parameter) toStringMap(given any) (map[string]string, *Problem) {
	out := map[string]string{}
	switch m := given.(type) {
	case map[string]string:
		maps.Copy(out, m)
		return out, nil
	case map[string]any:
		for key, v := range m {
			s, ok := scalarToString(v)
			if !ok && v != nil {
				return nil, p.newProblem(fmt.Sprintf("the value of %q is not a single value", key), p.validValuesHint())
			}
			out[key] = s
		}
		return out, nil
	}

	parts, ok := splitElements(given)
	if !ok {
		return nil, p.newProblem("expected a map", p.validValuesHint())
	}
	for _, part := range parts {
		key, value, found := strings.Cut(part, "=")
		if key = strings.TrimSpace(key); !found {
			return nil, p.newProblem(p.displayValue(part)+" is not key=value", p.validValuesHint())
		}
		if _, duplicate := out[key]; duplicate {
			return nil, p.newProblem(fmt.Sprintf("duplicate key %q", key), p.validValuesHint())
		}
		out[key] = strings.TrimSpace(value)
	}

	return out, nil
}

// splitElements splits at newlines if there are any, and otherwise at commas. It drops empty elements.
func splitElements(given any) ([]string, bool) {
	var parts []string
	switch v := given.(type) {
	case string:
		separator := ","
		if strings.Contains(strings.TrimSpace(v), "\n") {
			separator = "\n"
		}
		parts = strings.Split(v, separator)
	case []string:
		parts = v
	case []any:
		for _, e := range v {
			s, ok := scalarToString(e)
			if !ok {
				return nil, false
			}
			parts = append(parts, s)
		}
	default:
		s, ok := scalarToString(given)
		if !ok {
			return nil, false
		}
		parts = []string{s}
	}

	var out []string
	for _, part := range parts {
		if part = strings.TrimSpace(part); part != "" {
			out = append(out, part)
		}
	}
	return out, true
}

// scalarToString formats a YAML or JSON scalar. Whole numbers print without decimals, although JSON decodes 1320 as a float.
func scalarToString(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case bool, int, int64, uint64, json.Number:
		return fmt.Sprint(v), true
	case float64:
		return strings.TrimSuffix(fmt.Sprintf("%.6f", v), ".000000"), true
	}
	return "", false
}

// maskSecrets returns values with every secret replaced. Empty secrets stay empty, so that templates take the same branches.
func (r *Recipe) maskSecrets(values map[string]any) map[string]any {
	out := maps.Clone(values)
	for _, p := range r.Parameters {
		if !p.Secret {
			continue
		}
		switch v := out[p.Name].(type) {
		case string:
			if v != "" {
				out[p.Name] = SecretPlaceholder
			}
		case []string:
			out[p.Name] = slices.Repeat([]string{SecretPlaceholder}, len(v))
		case []Pair:
			list := slices.Clone(v)
			for i := range list {
				list[i].Value = SecretPlaceholder
			}
			out[p.Name] = list
		}
	}
	return out
}

// FormatValue formats a parameter's value as users enter it, with sep between the entries of a list or map.
func FormatValue(v any, sep string) string {
	var entries []string
	switch v := v.(type) {
	case nil:
		return ""
	case []any:
		for _, e := range v {
			entries = append(entries, FormatValue(e, sep))
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			entries = append(entries, key+"="+FormatValue(v[key], sep))
		}
	default:
		return fmt.Sprint(v)
	}
	return strings.Join(entries, sep)
}
