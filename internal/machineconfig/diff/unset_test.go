//go:build !race

// This test uses one goroutine, and takes a minute with the race detector.

package diff

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	blockresource "github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// readAccessors calls all parameterless methods of a document, recursively, and records the results. Talos reads a config
// through these methods, so two configs with equal results are the same to Talos.
//
// If whole is set, it also queries the container, which is slower.
func readAccessors(doc config.Document, whole bool) (out string, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	q := accessorLog{visited: map[any]string{}}
	if !whole {
		q.record(reflect.ValueOf(doc), 0)
		return q.String(), nil
	}
	c, err := container.New(doc)
	if err != nil {
		return "", err
	}
	q.record(reflect.ValueOf(c), 0)
	q.record(reflect.ValueOf(doc), 0)
	return q.String(), nil
}

// accessorLog records accessor results. It caches a checksum for each value it has visited.
type accessorLog struct {
	strings.Builder
	visited map[any]string
}

func (l *accessorLog) record(v reflect.Value, depth int) {
	for v.Kind() == reflect.Interface && !v.IsNil() {
		v = v.Elem()
	}
	if !v.IsValid() || depth > 9 || (v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface) && v.IsNil() {
		l.WriteString("none;")
		return
	}
	if v.Kind() == reflect.Pointer && v.Type().Elem().Kind() == reflect.Struct && v.Type().Elem().Size() > 0 {
		if known, ok := l.visited[v.Interface()]; ok {
			l.WriteString(known)
			return
		}
		l.visited[v.Interface()] = "itself;"
		within := accessorLog{visited: l.visited}
		within.recordValue(v, depth)
		l.visited[v.Interface()] = fmt.Sprintf("%x;", sha256.Sum256([]byte(within.String())))
		l.WriteString(l.visited[v.Interface()])
		return
	}
	l.recordValue(v, depth)
}

func (l *accessorLog) recordValue(v reflect.Value, depth int) {
	switch v.Kind() {
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			break
		}
		fmt.Fprintf(l, "[%d:", v.Len())
		for i := range v.Len() {
			l.record(v.Index(i), depth+1)
		}
		l.WriteString("]")
		return
	case reflect.Map:
		keys := v.MapKeys()
		slices.SortFunc(keys, func(x, y reflect.Value) int { return strings.Compare(fmt.Sprint(x), fmt.Sprint(y)) })
		l.WriteString("{")
		for _, key := range keys {
			fmt.Fprintf(l, "%v=", key)
			l.record(v.MapIndex(key), depth+1)
		}
		l.WriteString("}")
		return
	}

	if asked := l.recordMethods(v, depth); asked {
		return
	}
	if v.Kind() == reflect.Pointer {
		v = v.Elem()
	}

	if v.Kind() == reflect.Struct && strings.Contains(v.Type().PkgPath(), "siderolabs") {
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				fmt.Fprintf(l, "%s:", v.Type().Field(i).Name)
				l.record(v.Field(i), depth+1)
			}
		}
		return
	}
	fmt.Fprintf(l, "%+v;", v)
}

func (l *accessorLog) recordMethods(v reflect.Value, depth int) bool {
	list := accessorNames(v.Type())
	for i, name := range list {
		if name == "" {
			continue
		}
		l.WriteString(name + "(")
		for _, result := range callAccessor(v.Method(i)) {
			l.record(result, depth+1)
		}
		l.WriteString(")")
	}
	return slices.ContainsFunc(list, func(name string) bool { return name != "" })
}

// accessorNames returns the names of the callable accessors of t, by method index.
func accessorNames(t reflect.Type) []string {
	if known, ok := accessorCache.Load(t); ok {
		return known.([]string)
	}
	out := make([]string, t.NumMethod())
	for i := range out {
		if strings.HasSuffix(t.String(), ".DefaultOOMConfig") {
			break // present in every config, and slow to read
		}
		if m := t.Method(i); m.Type.NumIn() == 1 && m.Type.NumOut() > 0 && !isInternalMethod(m.Name) {
			out[i] = m.Name
		}
	}
	accessorCache.Store(t, out)
	return out
}

var accessorCache sync.Map

// callAccessor returns nil if the method panics, as some do for an incomplete config.
func callAccessor(method reflect.Value) (out []reflect.Value) {
	defer func() { _ = recover() }()
	return method.Call(nil)
}

// isInternalMethod reports whether the library uses a method to copy, validate or encode configs. Talos does not read through these.
func isInternalMethod(name string) bool {
	return slices.Contains([]string{
		"Clone", "DeepCopy", "EncodeString", "EncodeBytes", "Bytes", "Documents", "RawV1Alpha1", "MarshalYAML", "MarshalText",
		"Readonly", "Doc", "CompleteForBoot", "Validate", "V1Alpha1Config", "GoString", "Format",
	}, name) || strings.HasPrefix(name, "ConflictsWith") || strings.HasPrefix(name, "Marshal") || strings.HasPrefix(name, "Eval") || strings.HasPrefix(name, "Parse")
}

// optionalField is a field for which the library can distinguish absent from zero.
type optionalField struct {
	kind, path string
	set        func(doc reflect.Value, v reflect.Value) // sets the field in an otherwise empty document
	typ        reflect.Type
}

// findOptionalFields returns all pointers, lists and maps in a document type, recursively.
func findOptionalFields(kind, path string, typ reflect.Type, reach func(doc reflect.Value) reflect.Value, depth int) []optionalField {
	var out []optionalField
	base := typ
	if base.Kind() == reflect.Pointer {
		base = base.Elem()
	}

	if depth > 12 || base.Kind() != reflect.Struct || hasUnmarshaler(base) {
		return nil
	}
	for i := range base.NumField() {
		f := base.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		if !f.IsExported() || name == "-" || f.Type.Kind() == reflect.Interface || strings.Contains(options, "inline") && f.Type.Kind() == reflect.Map {
			continue
		}
		at := fleet.JoinFieldPath(path, name)
		if strings.Contains(options, "inline") {
			at = path
		} else if name == "" {
			continue
		}
		field := func(doc reflect.Value) reflect.Value { return derefOrAlloc(reach(doc)).Field(i) }
		switch f.Type.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map:
			out = append(out, optionalField{kind, at, func(doc, v reflect.Value) { field(doc).Set(v) }, f.Type})
		}
		switch f.Type.Kind() {
		case reflect.Struct, reflect.Pointer:
			out = append(out, findOptionalFields(kind, at, f.Type, field, depth+1)...)
		case reflect.Slice:
			out = append(out, findOptionalFields(kind, at+"[]", f.Type.Elem(), func(doc reflect.Value) reflect.Value {
				list := field(doc)
				if list.Len() == 0 {
					list.Set(reflect.MakeSlice(list.Type(), 1, 1))
				}
				return list.Index(0)
			}, depth+1)...)
		}
	}

	return out
}

func derefOrAlloc(v reflect.Value) reflect.Value {
	if v.Kind() != reflect.Pointer {
		return v
	}
	if v.IsNil() {
		v.Set(reflect.New(v.Type().Elem()))
	}
	return v.Elem()
}

// unsetCandidates returns the values that may equal an absent field, keyed by their spelling in unsetValues.
func unsetCandidates(typ reflect.Type) map[string]reflect.Value {
	out := map[string]reflect.Value{}
	switch typ.Kind() {
	case reflect.Slice:
		out["[]"] = reflect.MakeSlice(typ, 0, 0)
	case reflect.Map:
		out["{}"] = reflect.MakeMap(typ)
	case reflect.Pointer:
		zero := reflect.New(typ.Elem())
		switch typ.Elem().Kind() {
		case reflect.Bool:
			yes := reflect.New(typ.Elem())
			yes.Elem().SetBool(true)
			out["false"], out["true"] = zero, yes
		case reflect.Struct:
			out["{}"] = zero
		default:
			out["0"] = zero
		}
	}
	return out
}

// findUnsetEquivalents returns the candidates that Talos cannot distinguish from an absent field.
func findUnsetEquivalents(typ reflect.Type, s optionalField) []string {
	empty := func() (config.Document, reflect.Value) {
		doc := reflect.New(typ)
		if c := doc.Elem().FieldByName("MachineConfig"); c.IsValid() {
			derefOrAlloc(c)
			derefOrAlloc(doc.Elem().FieldByName("ClusterConfig"))
		}
		if peer := doc.Elem().FieldByName("VethPeer"); peer.IsValid() {
			peer.FieldByName("VethPeerName").SetString("other") // the two ends need different names
		}
		if e := doc.Elem().FieldByName("EncryptionSpec"); e.IsValid() {
			e.FieldByName("EncryptionProvider").Set(reflect.ValueOf(blockresource.EncryptionProviderLUKS2)) // otherwise the other fields are not read
		}
		return doc.Interface().(config.Document), doc
	}
	answer := func(v reflect.Value, whole bool) string {
		doc, at := empty()
		s.set(at.Elem(), v)
		out, err := readAccessors(doc, whole)
		if err != nil {
			return "? " + err.Error()
		}
		return out
	}

	none := []string{"", ""}
	if typ != reflect.TypeFor[v1alpha1.Config]() {
		none[0] = answer(reflect.Zero(s.typ), false)
	}
	var out []string
	for _, name := range slices.Sorted(maps.Keys(unsetCandidates(s.typ))) {
		v := unsetCandidates(s.typ)[name]
		if typ != reflect.TypeFor[v1alpha1.Config]() && answer(v, false) != none[0] { // for v1alpha1, the container covers everything
			continue
		}
		if none[1] == "" {
			none[1] = answer(reflect.Zero(s.typ), true)
		}
		if got := answer(v, true); got == none[1] && !strings.HasPrefix(got, "?") {
			out = append(out, name)
		}
	}

	return out
}

func TestUnsetValuesMatchTheLibrary(t *testing.T) {
	tier.Integration(t, tier.Slow)
	left := maps.Clone(unsetValues)
	count := 0
	for kind, typ := range documentTypes() {
		for _, s := range findOptionalFields(kind, "", typ, func(doc reflect.Value) reflect.Value { return doc }, 0) {
			where := kind + " " + s.path
			delete(left, where)
			count++
			if got := expectedUnsetValue(s.typ, findUnsetEquivalents(typ, s)); got != unsetValues[where] {
				t.Errorf("%s (%s): Talos takes %q for nothing, the table says %q", where, s.typ, got, unsetValues[where])
			}
		}
	}
	if len(left) > 0 {
		t.Errorf("the library has no such fields: %v", slices.Sorted(maps.Keys(left)))
	}
	if count < 400 {
		t.Errorf("only %d fields were asked about", count)
	}
}

// expectedUnsetValue returns the entry for unsetValues: a pointer's only equivalent, or neverUnset for a list that counts when empty.
func expectedUnsetValue(typ reflect.Type, same []string) string {
	switch {
	case typ.Kind() == reflect.Pointer && len(same) == 1:
		return same[0]
	case typ.Kind() != reflect.Pointer && len(same) == 0:
		return neverUnset
	}
	return ""
}
