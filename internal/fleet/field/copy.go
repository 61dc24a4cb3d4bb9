package field

import (
	"reflect"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// Copy sets each field of the struct *dst to the field of src with the same Go name and Kind. It skips nil pointers in src, so copying a
// change onto a record changes only the fields that were given.
//
// Fields without a counterpart are skipped. TestCopySkipsOnlyListedFields in test/archtest checks them for every call.
func Copy(dst, src any) {
	targets := lists.KeyBy(Of(dst), func(f Field) string { return f.GoName })
	for _, f := range Of(src) {
		value := reflect.Indirect(f.value)
		if target := targets[f.GoName]; target.Kind == f.Kind && value.IsValid() {
			target.Set(value.Interface())
		}
	}
}

// Convert returns a new T with the fields that Copy takes from src.
func Convert[T any](src any) T {
	var dst T
	Copy(&dst, src)
	return dst
}
