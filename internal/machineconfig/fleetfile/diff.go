package fleetfile

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Diff compares documents by kind and name, and returns the changes in that order. It ignores Secrets documents, Source and Was,
// and leaves File and Line empty.
func Diff(before, after Fleet) (changes []client.RecordChange) {
	before.Secrets, after.Secrets = nil, nil
	old := map[definition]reflect.Value{}
	for kind, list := range before.documentLists() {
		for _, doc := range list.Seq2() {
			old[definition{kind, headerOf(doc).Name}] = doc
		}
	}

	order := map[string]int{}
	for kind, list := range after.documentLists() {
		order[kind] = len(order)
		for _, doc := range list.Seq2() {
			id, op := definition{kind, headerOf(doc).Name}, "change"
			was, exists := old[id]
			if !exists {
				was, op = reflect.Zero(doc.Type()), "create"
			}
			delete(old, id)

			if fields := diffDocument(was, doc); len(fields) > 0 || !exists {
				changes = append(changes, client.RecordChange{Op: op, Kind: kind, Name: id.name, Fields: fields})
			}
		}
	}
	for id := range old {
		changes = append(changes, client.RecordChange{Op: "remove", Kind: id.kind, Name: id.name})
	}

	slices.SortFunc(changes, func(a, b client.RecordChange) int {
		return cmp.Or(cmp.Compare(order[a.Kind], order[b.Kind]), fleet.CompareNames(a.Name, b.Name))
	})
	return changes
}

// fieldChanges collects the differences in one document.
type fieldChanges []client.FieldChange

func (c *fieldChanges) add(path, before, after string) {
	if before != after {
		*c = append(*c, client.FieldChange{Path: path, Old: before, New: after})
	}
}

func diffDocument(before, after reflect.Value) (c fieldChanges) {
	c.diffStruct(before, after, "", "name", "was")
	if schematic, ok := after.Addr().Interface().(*Schematic); ok {
		c.diffSchematic(before.Interface().(Schematic).YAML, schematic.YAML)
	}
	return c
}

func (c *fieldChanges) diffStruct(before, after reflect.Value, path string, ignore ...string) {
	for _, f := range structFields(after.Type()) {
		if !slices.Contains(ignore, f.name) {
			c.diffValue(before.FieldByIndex(f.index), after.FieldByIndex(f.index), fleet.JoinFieldPath(path, f.name))
		}
	}
}

func (c *fieldChanges) diffValue(before, after reflect.Value, path string) {
	switch t := after.Type(); {
	case isUnset(before) && isUnset(after):
	case t == reflect.TypeFor[[]Patch]():
		c.diffPatches(before.Interface().([]Patch), after.Interface().([]Patch), path)
	case t == reflect.TypeFor[[]Addon]():
		c.diffAddons(before.Interface().([]Addon), after.Interface().([]Addon), path)
	case t.Kind() == reflect.Pointer:
		c.diffValue(orZero(before.Elem(), t.Elem()), orZero(after.Elem(), t.Elem()), path)
	case t.Kind() == reflect.Map:
		c.diffMap(before, after, path)
	case hasFields(t):
		c.diffStruct(before, after, path)
	case isUnset(before):
		c.add(path, "", formatField(after))
	case isUnset(after):
		c.add(path, formatField(before), "")
	default:
		c.add(path, formatField(before), formatField(after))
	}
}

func hasFields(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t != reflect.TypeFor[Value]()
}

func orZero(v reflect.Value, t reflect.Type) reflect.Value {
	if !v.IsValid() {
		return reflect.Zero(t)
	}
	return v
}

// formatField returns a value as YAML, or "" for a missing entry of a map.
func formatField(v reflect.Value) string {
	if !v.IsValid() {
		return ""
	}
	text, _ := formatLeaf(v, "  ")
	return text
}

// diffMap compares maps entry by entry. An empty entry differs from a missing one.
func (c *fieldChanges) diffMap(before, after reflect.Value, path string) {
	union, t := reflect.MakeMap(after.Type()), after.Type().Elem()
	for _, m := range []reflect.Value{before, after} {
		for key, value := range m.Seq2() {
			union.SetMapIndex(key, value)
		}
	}

	for key := range sortedEntries(union) {
		a, b := before.MapIndex(reflect.ValueOf(key)), after.MapIndex(reflect.ValueOf(key))
		if hasFields(t) && (!isUnset(orZero(a, t)) || !isUnset(orZero(b, t))) {
			c.diffStruct(orZero(a, t), orZero(b, t), fleet.JoinFieldPath(path, key))
		} else {
			c.add(fleet.JoinFieldPath(path, key), formatField(a), formatField(b))
		}
	}
}

// diffPatches compares patches by name. The text of a patch has the path of the patch itself.
func (c *fieldChanges) diffPatches(before, after []Patch, path string) {
	oldNames, old := indexPatches(before)
	newNames, current := indexPatches(after)
	missingIn := func(patches map[string]Patch) func(string) bool {
		return func(name string) bool { return patches[name].Name == "" }
	}
	if !slices.Equal(slices.DeleteFunc(slices.Clone(oldNames), missingIn(current)), slices.DeleteFunc(slices.Clone(newNames), missingIn(old))) {
		c.add(path, formatList(oldNames), formatList(newNames))
	}

	for _, patch := range after {
		was, exists := old[patch.Name]
		switch text := cmp.Or(string(patch.Patch), `""`); {
		case !exists:
			c.add(fleet.JoinFieldPath(path, patch.Name), "", text)
		case !SameYAML(was.Patch, patch.Patch):
			c.add(fleet.JoinFieldPath(path, patch.Name), cmp.Or(string(was.Patch), `""`), text)
		}
		c.diffStruct(reflect.ValueOf(was), reflect.ValueOf(patch), fleet.JoinFieldPath(path, patch.Name), "name", "patch")
	}
	for _, patch := range before {
		if _, stays := current[patch.Name]; !stays {
			c.add(fleet.JoinFieldPath(path, patch.Name), cmp.Or(string(patch.Patch), `""`), "")
		}
	}
}

func indexPatches(patches []Patch) (names []string, byName map[string]Patch) {
	byName = make(map[string]Patch, len(patches))
	for _, patch := range patches {
		names, byName[patch.Name] = append(names, patch.Name), patch
	}
	return names, byName
}

// diffAddons compares add-ons by name. An added or removed one is shown with its version.
func (c *fieldChanges) diffAddons(before, after []Addon, path string) {
	old := lists.KeyBy(before, func(a Addon) string { return a.Name })
	for _, a := range after {
		was, exists := old[a.Name]
		if !exists {
			c.add(fleet.JoinFieldPath(path, a.Name), "", cmp.Or(a.Version, "{}"))
			was.Version = a.Version
		}
		c.diffStruct(reflect.ValueOf(was), reflect.ValueOf(a), fleet.JoinFieldPath(path, a.Name), "name")
		delete(old, a.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(old)) {
		c.add(fleet.JoinFieldPath(path, name), cmp.Or(old[name].Version, "{}"), "")
	}
}

// diffSchematic compares the top-level fields of two schematics.
func (c *fieldChanges) diffSchematic(before, after YAML) {
	field := func(schematic YAML, key string) YAML {
		docs, _ := parseText(formatSchematic(string(schematic)))
		var value *yaml.Node
		if len(docs) > 0 {
			value = yamlnode.Get(docs[0], key)
		}
		if value == nil || isEmpty(value) {
			return ""
		}
		return YAML(strings.TrimLeft(encodeNode(value), "\n"))
	}
	for _, key := range schematicKeys {
		if a, b := field(before, key), field(after, key); !SameYAML(a, b) {
			c.add(key, string(a), string(b))
		}
	}
}
