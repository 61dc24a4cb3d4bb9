package modernise

import (
	"fmt"
	"reflect"
	"strconv"
)

// callGetters calls the parameterless methods of an interface value that want selects, and returns their results as view values
// by name. It calls only the methods of the interface type, not of the dynamic type.
func callGetters(v reflect.Value, want func(name string) bool) map[string]any {
	out := map[string]any{}
	if v.Kind() != reflect.Interface || v.IsNil() {
		return out
	}
	t := v.Type()
	for i := range t.NumMethod() {
		m := t.Method(i)
		if m.Type.NumIn() > 0 || m.Type.NumOut() == 0 || want != nil && !want(m.Name) {
			continue
		}
		if r, ok := safeCall(v.Method(i)); ok {
			setIfNotNil(out, m.Name, toViewValue(r))
		}
	}
	return out
}

// safeCall returns false if the method panics, as it does on a nil pointer inside an interface.
func safeCall(m reflect.Value) (r reflect.Value, ok bool) {
	defer func() {
		if recover() != nil {
			ok = false
		}
	}()
	return m.Call(nil)[0], true
}

// toViewValue converts a value to a tree of maps, lists and strings. Empty, zero and false become nil, because a missing document
// and a document with zero values are equivalent.
func toViewValue(v reflect.Value) any {
	if !v.IsValid() {
		return nil
	}
	if s, ok := specialToView(v); ok {
		return s
	}

	switch v.Kind() {
	case reflect.Interface:
		return interfaceToView(v)
	case reflect.Pointer:
		if v.IsNil() {
			return nil
		}
		return toViewValue(v.Elem())
	case reflect.Map:
		return mapToView(v)
	case reflect.Slice, reflect.Array:
		return sliceToView(v)
	case reflect.Struct:
		return structToView(v)
	case reflect.Bool:
		if v.Bool() {
			return "true"
		}
		return nil
	case reflect.String:
		if v.String() == "" {
			return nil
		}
		return v.String()
	case reflect.Func, reflect.Chan:
		return nil
	}

	if v.IsZero() {
		return nil
	}
	return fmt.Sprint(v.Interface())
}

// specialToView handles optional values, byte slices and Stringers.
func specialToView(v reflect.Value) (any, bool) {
	if v.Kind() == reflect.Interface || !v.CanInterface() {
		return nil, false
	}
	if v.Kind() == reflect.Pointer && v.IsNil() {
		return nil, true
	}

	if get := v.MethodByName("Get"); get.IsValid() && get.Type().NumIn() == 0 && get.Type().NumOut() == 2 && get.Type().Out(1).Kind() == reflect.Bool {
		r := get.Call(nil)
		if !r[1].Bool() {
			return nil, true
		}
		return toViewValue(r[0]), true
	}

	if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 {
		if v.Len() == 0 {
			return nil, true
		}
		return string(v.Bytes()), true
	}

	if s, ok := v.Interface().(fmt.Stringer); ok && v.Kind() != reflect.Map && v.Kind() != reflect.Slice {
		if v.IsZero() {
			return nil, true
		}
		return s.String(), true
	}
	return nil, false
}

func interfaceToView(v reflect.Value) any {
	if v.IsNil() {
		return nil
	}
	if v.Type().NumMethod() == 0 { // type any: a decoded YAML value
		return anyToView(v.Elem())
	}
	if inner := v.Elem(); inner.Kind() == reflect.Pointer && inner.IsNil() {
		return nil
	}
	if m := callGetters(v, nil); len(m) > 0 {
		return m
	}
	return nil
}

// anyToView preserves zero values, because false differs from absent in a free-form map.
func anyToView(v reflect.Value) any {
	switch v.Kind() {
	case reflect.Map, reflect.Slice:
		return toViewValue(v)
	case reflect.Invalid:
		return nil
	}
	return fmt.Sprint(v.Interface())
}

func mapToView(v reflect.Value) any {
	out := map[string]any{}
	for _, k := range v.MapKeys() {
		if e := v.MapIndex(k); e.Kind() == reflect.String {
			out[k.String()] = "=" + e.String() // an empty string is a value here, as in labels
		} else {
			setIfNotNil(out, fmt.Sprint(k.Interface()), toViewValue(e))
		}
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

// sliceToView turns a list of named elements into a map, because their order does not matter.
func sliceToView(v reflect.Value) any {
	var list []any
	named := map[string]any{}
	for i := range v.Len() {
		e := toViewValue(v.Index(i))
		if e == nil {
			e = ""
		}
		list = append(list, e)
		if m, ok := e.(map[string]any); ok {
			if name, ok := m["Name"].(string); ok && named[name] == nil {
				named[name] = m
			}
		}
	}
	if len(list) == 0 {
		return nil
	}
	if len(named) == len(list) {
		return named
	}
	return list
}

func structToView(v reflect.Value) any {
	out := map[string]any{}
	for i := range v.NumField() {
		f := v.Type().Field(i)
		if f.IsExported() {
			setIfNotNil(out, f.Name, toViewValue(v.Field(i)))
		}
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

func numberOrNil[T ~int | ~uint8 | ~uint16 | ~uint32](n T) any {
	if n == 0 {
		return nil
	}
	return strconv.FormatUint(uint64(n), 10)
}
