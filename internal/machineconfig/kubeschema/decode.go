package kubeschema

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const talosProgram = "Talos"

// decoder models a program that decodes a file into the Go types of one Kubernetes minor version. It accepts the same input as
// the converter in k8s.io/apimachinery (pkg/runtime/converter.go), and so do the programs' JSON decoders.
type decoder struct {
	program        string
	minor          int
	onWrongType    string // consequence of a wrong type
	onUnknownField string // consequence of an unknown field; empty if the program ignores it
	root           string
}

// strict returns a decoder that treats an unknown field like a wrong type.
func (d decoder) strict() decoder {
	d.onUnknownField = d.onWrongType
	return d
}

// decode reports the faults that prevent decoding v into the struct named root.
func (d decoder) decode(v value, root string) {
	d.root = root
	d.walk(v, root)
}

func (d decoder) walk(v value, typ string) {
	if v.raw == nil || v.isUnknown() {
		return
	}
	if s, ok := scalarTypes[typ]; ok {
		if !s.accepts(v) {
			d.reportWrongType(v, s.name, s.hint(v))
		}
		return
	}

	if item, isList := strings.CutPrefix(typ, "[]"); isList {
		if _, ok := v.raw.([]any); !ok {
			d.reportWrongType(v, "a list", "start each item on its own line with a dash, even a single item")
		}
		for _, i := range v.items() {
			d.walk(i, item)
		}
		return
	}

	if _, ok := v.raw.(map[string]any); !ok {
		d.reportWrongType(v, "a map", d.mapHint(typ))
		return
	}
	element, isMap := strings.CutPrefix(typ, "{}")
	for _, key := range v.keys() {
		if !isMap {
			element = loadFieldTable().typeOf(typ, key, d.minor)
		}
		if element == "" {
			d.reportUnknownField(v.get(key), typ, key)
			continue
		}
		d.walk(v.get(key), element)
	}
}

func (d decoder) reportWrongType(v value, want, hint string) {
	v.report("is not "+want, d.onWrongType, hint, false)
}

func (d decoder) mapHint(typ string) string {
	hint := "add key: value lines under it"
	if names := loadFieldTable().fieldNames(typ, d.minor); 0 < len(names) && len(names) <= 6 {
		hint += ", with the keys " + fleet.JoinOr(names)
	}
	return hint
}

func (d decoder) reportUnknownField(v value, owner, name string) {
	text, hint := "is an unknown field", ""
	switch other := loadFieldTable().structs[owner][name]; {
	case len(other) == 0:
		hint = d.unknownFieldHint(owner, name)
	case other[0].first > d.minor:
		text = "exists only in " + d.releaseName(other[0].first) + " and newer"
		hint = "remove it, or upgrade " + d.productName() + " first"
	default:
		text, hint = "exists only in "+d.releaseName(other[0].last)+" and older", "remove it"
	}

	if d.onUnknownField != "" {
		v.report(text, d.onUnknownField, hint, false)
		return
	}
	v.report(text, d.program+" ignores it", hint, true)
}

func (d decoder) productName() string {
	if d.program == talosProgram {
		return talosProgram
	}
	return "Kubernetes"
}

// releaseName returns the version of the product that uses the types of a Kubernetes minor version.
func (d decoder) releaseName(minor int) string {
	if d.program == talosProgram {
		return "Talos " + strings.TrimSuffix(firstTalosWith(minor).String(), ".0")
	}
	return fmt.Sprintf("Kubernetes v1.%d", minor)
}

// unknownFieldHint suggests the field that the user probably meant.
func (d decoder) unknownFieldHint(owner, name string) string {
	names := loadFieldTable().fieldNames(owner, d.minor)
	if owner == kubeletType {
		name = cmp.Or(flagFields[strings.TrimLeft(name, "-")], name)
	}
	if i := slices.IndexFunc(names, func(n string) bool { return normalizeName(n) == normalizeName(name) }); i >= 0 {
		return "use " + names[i]
	}
	if hint := misplacedKubeletHints[normalizeName(name)]; hint != "" && owner == kubeletType {
		return hint
	}

	_, last, _ := cutLastDot(name)
	if paths := loadFieldTable().findPaths(d.root, last, d.minor); len(paths) == 1 {
		if parent, _, nested := cutLastDot(paths[0]); nested {
			return "move it to its own line under " + parent
		}
		return "set " + paths[0] + " at the top level of this configuration"
	}
	if near := closestName(name, names); near != "" {
		return "use " + near
	}
	if len(names) <= 8 {
		return "use " + fleet.JoinOr(names)
	}
	_, kind, _ := cutLastDot(owner)
	return "remove it, or look up the name under " + kind + " in the Kubernetes reference"
}

func cutLastDot(path string) (before, after string, found bool) {
	i := strings.LastIndex(path, ".")
	return path[:max(i, 0)], path[i+1:], i >= 0
}
