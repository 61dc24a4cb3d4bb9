package parse

import (
	"reflect"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
)

// Clone returns a deep copy of d. The library's Clone shares the endpoint and other fields, and a merge writes through them.
func Clone(d config.Document) config.Document {
	deepCopyInPlace(reflect.ValueOf(&d).Elem())
	return d
}

// CheckCopyable returns ErrNotJSON if the library panics when it copies the documents, as most of its methods do.
func CheckCopyable(documents []config.Document) (err error) {
	defer func() {
		if recover() != nil {
			err = ErrNotJSON
		}
	}()
	for _, d := range documents {
		d.Clone()
	}
	return nil
}

// deepCopyInPlace replaces everything that v refers to with a copy.
func deepCopyInPlace(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return
		}
		clone := reflect.New(v.Elem().Type())
		clone.Elem().Set(v.Elem())
		deepCopyInPlace(clone.Elem())
		if v.Kind() == reflect.Interface {
			clone = clone.Elem()
		}
		v.Set(clone)
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Field(i); f.CanSet() {
				deepCopyInPlace(f)
			}
		}
	case reflect.Slice:
		if v.IsNil() {
			return
		}
		clone := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		reflect.Copy(clone, v)
		for i := 0; i < clone.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			deepCopyInPlace(clone.Index(i))
		}
		v.Set(clone)
	case reflect.Map:
		if v.IsNil() {
			return
		}
		clone := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, value := range v.Seq2() {
			item := reflect.New(v.Type().Elem()).Elem()
			item.Set(value)
			deepCopyInPlace(item)
			clone.SetMapIndex(key, item)
		}
		v.Set(clone)
	}
}
