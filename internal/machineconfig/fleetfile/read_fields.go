package fleetfile

import (
	"cmp"
	"encoding/base64"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// readField fills v from the value of a key, and records the key's line.
func (r *reader) readField(key, n *yaml.Node, v reflect.Value, path string) {
	r.fieldLines[path] = key.Line
	comment := cmp.Or(n.LineComment, key.LineComment)
	if _, isValue := v.Addr().Interface().(*Value); (isValue || v.Kind() == reflect.String) && yamlnode.IsNull(n) && len(comment) > 1 && comment[1] != ' ' {
		r.report(key.Line, invalid("%s is empty, because # begins a comment", path).WithHint(quoteHint))
	}
	r.readValue(n, v, path, key.Line)
}

// readValue fills v from n. Null leaves it empty. Mistakes are reported at line.
func (r *reader) readValue(n *yaml.Node, v reflect.Value, path string, line int) {
	if !strings.HasPrefix(n.Tag, "!!") || yamlnode.IsNull(n) && n.Anchor != "" {
		r.report(line, invalid("%s begins with ! or &, which YAML parses as a tag or an anchor", path).WithHint(quoteHint))
		return
	}
	if yamlnode.IsNull(n) {
		return
	}

	if want := r.convert(n, v, path, line); want != "" {
		r.report(line, invalid("%s must be %s, not %s", path, want, describe(n)))
	}
}

// convert fills v from n, or returns a description of what it would accept.
func (r *reader) convert(n *yaml.Node, v reflect.Value, path string, line int) (want string) {
	switch target := v.Addr().Interface().(type) {
	case *YAML:
		*target = r.readPatch(n, path)
		return ""
	case *Value:
		return readSecretValue(n, target)
	}

	switch v.Kind() {
	case reflect.Slice:
		if n.Kind != yaml.SequenceNode && !isEmpty(n) {
			return "a list, like [a, b]"
		}
		r.readList(n, v, path)
	case reflect.Map, reflect.Struct, reflect.Pointer:
		if v.Type() == reflect.TypeFor[*bool]() && !isEmpty(n) {
			v.Set(reflect.ValueOf(new(bool)))
			return readScalar(n, v.Elem())
		}
		if n.Kind != yaml.MappingNode && !isEmpty(n) {
			return "a mapping, like {key: value}"
		}
		r.readMapping(n, v, path, line)
	default:
		return readScalar(n, v)
	}
	return ""
}

var switchWords = map[string]bool{"true": true, "yes": true, "on": true, "false": false, "no": false, "off": false}

func readScalar(n *yaml.Node, v reflect.Value) (want string) {
	switch v.Kind() {
	case reflect.Bool:
		on, ok := switchWords[strings.ToLower(n.Value)]
		if !ok {
			return "true or false"
		}
		v.SetBool(on)
	case reflect.String:
		if n.Kind != yaml.ScalarNode {
			return "a string"
		}
		v.SetString(textOf(n))
	default:
		number, err := strconv.ParseInt(n.Value, 10, v.Type().Bits())
		if err != nil {
			return "an integer"
		}
		v.SetInt(number)
	}
	return ""
}

func readSecretValue(n *yaml.Node, v *Value) (want string) {
	switch name := yamlnode.Get(n, "secret"); {
	case n.Kind == yaml.ScalarNode:
		v.Text = textOf(n)
	case len(n.Content) == 2 && name != nil && name.Value != "" && !yamlnode.IsNull(name):
		v.Secret = textOf(name)
	default:
		return "a string or {secret: NAME}"
	}
	return ""
}

// textOf returns a scalar as it was typed, whatever type YAML would give it.
func textOf(n *yaml.Node) string {
	if n.Tag == "!!binary" {
		if raw, err := base64.StdEncoding.DecodeString(n.Value); err == nil {
			return string(raw)
		}
	}
	return n.Value
}

// describe names the type of a node without quoting it.
func describe(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case n.Tag == "!!int":
		return "this number"
	case n.Tag == "!!float":
		return "a fraction"
	}
	return "a string"
}

func (r *reader) readMapping(n *yaml.Node, v reflect.Value, path string, line int) {
	switch {
	case v.Kind() == reflect.Struct:
		r.readStruct(n, v, path, line)
	case isEmpty(n):
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		r.readStruct(n, v.Elem(), path, line)
	default:
		v.Set(reflect.MakeMap(v.Type()))
		for key, value := range yamlnode.Pairs(n) {
			if r.isBareWord(n, value) {
				r.report(key.Line, errBareWord)
				continue
			}
			element := reflect.New(v.Type().Elem()).Elem()
			r.readField(key, value, element, fleet.JoinFieldPath(path, textOf(key)))
			v.SetMapIndex(reflect.ValueOf(textOf(key)), element)
		}
	}
}

// isBareWord reports whether a key inside { } lacks its colon. YAML reads {a: b,c} and {a:b} that way, so it may be part of a secret.
func (r *reader) isBareWord(mapping, value *yaml.Node) bool {
	if mapping.Style&yaml.FlowStyle == 0 || !yamlnode.IsNull(value) || value.Value != "" {
		return false
	}
	_, offset := r.offset(value)
	return !strings.HasSuffix(strings.TrimRight(r.text[:offset], " \t\n"), ":")
}

var errBareWord = invalid("a key inside { } has no value").WithHint("quote strings that contain commas, and put a space after each colon")

// readStruct fills the fields of v. The mapping may also have the extra keys, which the caller reads.
func (r *reader) readStruct(n *yaml.Node, v reflect.Value, path string, line int, extra ...string) {
	fields := structFields(v.Type())
	var suggested []string // a misspelled field is not also reported as missing
	for key, value := range yamlnode.Pairs(n) {
		isKey := func(f structField) bool { return f.name == key.Value || f.alias != "" && f.alias == key.Value }
		switch i := slices.IndexFunc(fields, isKey); {
		case i >= 0 && fields[i].name != key.Value && yamlnode.Get(n, fields[i].name) != nil:
			r.report(key.Line, invalid("%s is another name for %s", key.Value, fields[i].name).WithHint("keep one of them"))
		case i >= 0:
			r.readField(key, value, v.FieldByIndex(fields[i].index), fleet.JoinFieldPath(path, fields[i].name))
		case slices.Contains(extra, key.Value):
			r.fieldLines[key.Value] = key.Line
		default:
			suggested = append(suggested, r.reportUnknown(key, r.isBareWord(n, value), path, fields, extra)...)
		}
	}

	for _, f := range fields {
		if !f.required || slices.Contains(suggested, f.name) {
			continue
		}
		value, kind := yamlnode.Get(n, f.name), v.FieldByIndex(f.index).Kind()
		missing := value == nil || (kind == reflect.String || kind == reflect.Int) && yamlnode.IsNull(value)
		if missing || f.name == "name" && value.Kind == yaml.ScalarNode && value.Value == "" {
			r.report(line, invalid("%s is missing in %s", fleet.JoinFieldPath(path, f.name), r.title).WithHint("%s", describeField(v.Type(), f)))
		}
	}
}

// describeField returns the hint for a missing field.
func describeField(t reflect.Type, f structField) string {
	tag := fieldTag(t, f)
	return "add " + f.name + ": " + cmp.Or(strings.ReplaceAll(tag.Get("enum"), ",", " or "), tag.Get("doc"), "…")
}

// reportUnknown reports a key that is no field, and returns the fields that it may mean.
func (r *reader) reportUnknown(key *yaml.Node, bare bool, path string, fields []structField, extra []string) (near []string) {
	var known []string
	for _, f := range fields {
		known = append(known, f.name)
	}
	known = append(known, extra...)

	near = fleet.SimilarWords(showKey(key.Value), known)
	if len(near) == 0 && bare {
		r.report(key.Line, errBareWord)
		return nil
	}
	r.report(key.Line, invalid("unknown field %s%s", fleet.JoinFieldPath(path, showKey(key.Value)), didYouMean(near)).
		WithHint("valid fields are %s", strings.Join(known, ", ")))
	return near
}

// readList fills a slice. Structs in it have a name, which is part of their path and must be unique.
func (r *reader) readList(n *yaml.Node, v reflect.Value, path string) {
	lines := map[string]int{}
	for i, item := range n.Content {
		element := reflect.New(v.Type().Elem()).Elem()
		itemPath := path + "[" + strconv.Itoa(i+1) + "]"
		if name := yamlnode.Get(item, "name"); name != nil && name.Value != "" && element.Kind() == reflect.Struct {
			itemPath = fleet.JoinFieldPath(path, textOf(name))
			if first, ok := lines[itemPath]; ok {
				r.report(item.Line, invalid("%s is already defined on line %d", itemPath, first).WithHint("remove or rename one of them"))
			}
			lines[itemPath], r.fieldLines[itemPath] = item.Line, item.Line
		}
		if yamlnode.IsNull(item) {
			r.report(item.Line, invalid("%s is empty", itemPath))
		}
		r.readValue(item, element, itemPath, item.Line)
		v.Set(reflect.Append(v, element))
	}
}

// cutPatch is the text of a patch, and the line on which it begins.
type cutPatch struct {
	text string
	line int
}

func (r *reader) readPatch(n *yaml.Node, path string) YAML {
	patch, ok := r.patches[n]
	switch {
	case ok:
	case n.Kind != yaml.ScalarNode:
		patch.text, patch.line = r.cut(n)
	default:
		patch = cutPatch{textOf(n), n.Line}
		if n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 {
			patch.line++
		}
		r.checkAliases(patch)
	}
	r.patches[n], r.fieldLines[path] = patch, patch.line
	return YAML(patch.text)
}

// checkAliases applies the limit on aliases to a patch that is written as a string. Its other mistakes are found when it is linted.
func (r *reader) checkAliases(patch cutPatch) {
	if !strings.Contains(patch.text, "&") || !strings.Contains(patch.text, "*") {
		return
	}
	if e := yamlnode.AsLimit(r.yaml.Check(maskVariables(patch.text))); e != nil && r.yaml.AliasesExceeded() {
		r.report(patch.line, limitProblem(e))
	}
}
