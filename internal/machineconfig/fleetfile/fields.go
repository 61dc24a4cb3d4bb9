package fleetfile

import (
	"iter"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// structField is a field of a document or of one of its parts.
type structField struct {
	name, alias string
	index       []int
	required    bool
}

var fieldCache sync.Map // reflect.Type to []structField

// structFields lists the fields that have a JSON name, including those of embedded structs.
func structFields(t reflect.Type) []structField {
	if cached, ok := fieldCache.Load(t); ok {
		return cached.([]structField)
	}
	var fields []structField
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" && name != "-" {
			fields = append(fields, structField{name, f.Tag.Get("alias"), f.Index, !strings.Contains(options, "omit")})
		}
	}
	fieldCache.Store(t, fields)
	return fields
}

// documentLists yields each kind with the slice of its documents, in the order of the fields of Fleet.
func (f *Fleet) documentLists() iter.Seq2[string, reflect.Value] {
	return func(yield func(string, reflect.Value) bool) {
		v := reflect.ValueOf(f).Elem()
		for i := range v.NumField() {
			if !yield(v.Field(i).Type().Elem().Name(), v.Field(i)) {
				return
			}
		}
	}
}

func (h *Header) header() *Header { return h }

func headerOf(doc reflect.Value) *Header {
	return doc.Addr().Interface().(interface{ header() *Header }).header()
}

// sortedDocuments returns the elements of a slice of documents, by name.
func sortedDocuments(list reflect.Value) []reflect.Value {
	docs := make([]reflect.Value, list.Len())
	for i := range docs {
		docs[i] = list.Index(i)
	}
	slices.SortStableFunc(docs, func(a, b reflect.Value) int { return fleet.CompareNames(headerOf(a).Name, headerOf(b).Name) })
	return docs
}

// sortedEntries yields the entries of a map with string keys.
func sortedEntries(m reflect.Value) iter.Seq2[string, reflect.Value] {
	keys := m.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int { return fleet.CompareNames(a.String(), b.String()) })
	return func(yield func(string, reflect.Value) bool) {
		for _, key := range keys {
			if !yield(key.String(), m.MapIndex(key)) {
				return
			}
		}
	}
}

// isUnset reports whether v is zero, or holds nothing but empty maps, slices and structs.
func isUnset(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Map, reflect.Slice:
		return v.Len() == 0
	case reflect.Pointer:
		return v.IsNil() || isUnset(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if !isUnset(v.Field(i)) {
				return false
			}
		}
		return true
	}
	return v.IsZero()
}
