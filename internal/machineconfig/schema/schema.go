package schema

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
)

// V1Alpha1 is the pseudo-kind of the document with machine: and cluster:.
const V1Alpha1 = "v1alpha1"

// Versions returns the Talos minor versions in the table, starting with v1.6.
func Versions() []string {
	t := loadTable()
	var out []string
	for r := range t.releases {
		if r == 0 || t.minor(release(r-1)) != t.minor(release(r)) {
			out = append(out, t.formatMinor(release(r)))
		}
	}
	return out
}

// Releases returns the Talos releases that the table knows, oldest first.
func Releases() []string { return slices.Clone(loadTable().releases) }

// Kinds returns the document kinds of a Talos version: V1Alpha1 first, then by name.
func Kinds(version string) []client.FieldInfo {
	t := loadTable()
	r := t.findRelease(version)
	var out []client.FieldInfo
	for _, e := range t.kinds {
		if e.existsIn(r) {
			out = append(out, t.describe(e.name, "", e, r))
		}
	}
	return out
}

// LookupField returns the field at a path, or false if the Talos version lacks it. List elements are written [] or [0], and map
// values [] or ["key"]. An empty path is the document itself.
func LookupField(kind, path, version string) (client.FieldInfo, bool) {
	t := loadTable()
	r := t.findRelease(version)
	e := t.find(kind, path)
	if e == nil || !e.existsIn(r) {
		return client.FieldInfo{}, false
	}
	var p *pathPattern
	for _, s := range splitPath(path) {
		p = p.extend(s)
	}
	return t.describe(kind, p.String(), e, r), true
}

// pathPattern builds the path of an entry, with [] for list elements and map values.
type pathPattern struct{ text string }

func (p *pathPattern) String() string {
	if p == nil {
		return ""
	}
	return p.text
}

func (p *pathPattern) extend(s string) *pathPattern {
	switch {
	case strings.HasPrefix(s, "["), s == "*":
		return &pathPattern{p.String() + "[]"}
	case p == nil:
		return &pathPattern{s}
	}
	return &pathPattern{p.text + "." + s}
}

// describe returns the description of an entry in a release.
func (t *table) describe(kind, path string, e *entry, r release) client.FieldInfo {
	f := e.typeIn(r)
	i := client.FieldInfo{
		Kind: kind, Path: path, Type: typeName(e, r), Values: f.values, Required: e.required,
		Since: t.formatRelease(e.releases[0].from), Description: e.description, Examples: e.examples,
	}
	if len(i.Values) == 0 && f.typ != typeMap {
		i.Values = e.values
	}
	if last := e.releases[len(e.releases)-1].to; int(last) < len(t.releases)-1 {
		i.Until = t.releases[last]
	}
	if e.deprecated >= 0 && e.deprecated <= r {
		i.Deprecated, i.Instead = t.formatRelease(e.deprecated), t.deprecationHint(e, r)
	}
	return i
}

// typeName returns the type of an entry for display, without an article.
func typeName(e *entry, r release) string {
	f := e.typeIn(r)
	switch f.typ {
	case typeList, typeMap:
		return f.typ + " of " + plural(typeName(e.children[0], r))
	case typeObject:
		return "map"
	case "enum", "disk type":
		return "text"
	}
	s := describeType(f)
	for _, a := range []string{"a ", "an "} {
		s = strings.TrimPrefix(s, a)
	}
	return s
}

func plural(s string) string {
	word, rest, more := strings.Cut(s, " ")
	switch {
	case word == "text", word == "true", word == "anything", word == "base64", strings.HasSuffix(word, "s"):
		return s
	case strings.HasSuffix(word, "x"), word == "address":
		word += "es"
	case word == "whole":
		return strings.Replace(s, "number", "numbers", 1)
	default:
		word += "s"
	}
	if more {
		return word + " " + rest
	}
	return word
}
