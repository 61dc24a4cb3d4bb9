package diff

import (
	"errors"
	"reflect"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/types/meta"
	"go.yaml.in/yaml/v4"
)

// isUnset reports whether Talos treats a value as absent. For non-pointer fields, the library cannot distinguish a zero value
// from an absent field; for pointers, unsetValues holds Talos' default. Empty lists and maps count as absent.
func (s *shape) isUnset(v *value) bool {
	if v.isNull() {
		return true
	}
	if s == nil {
		return false
	}

	if s.unsetValue != "" {
		switch {
		case s.unsetValue == neverUnset:
			return false
		case v.kind == kindScalar && s.unsetValue == "0":
			return s.isZero(v)
		case v.kind == kindScalar:
			return v.node.Value == s.unsetValue || s.equalsText(v, s.unsetValue)
		case s.unsetValue != "{}":
			return false
		}
	}

	switch s.mode {
	case modeList:
		return v.kind == kindList && len(v.items) == 0
	case modeMap, modeFree:
		return v.kind == kindDict && len(v.dict) == 0
	case modeObject:
		return s.isEmptyObject(v)
	}
	return !s.pointer && v.kind == kindScalar && s.isZero(v)
}

// isEmptyObject reports whether all fields of a map are unset. A pointer to an empty struct (nodeID: {}) counts as set, unless
// unsetValues says otherwise.
func (s *shape) isEmptyObject(v *value) bool {
	if v.kind != kindDict || s.pointer && s.unsetValue != "{}" {
		return false
	}
	for key, item := range v.dict {
		if field := s.fields[key]; field == nil || !field.isUnset(item) {
			return false
		}
	}
	return true
}

func (s *shape) isZero(v *value) bool {
	out := reflect.New(s.typ)
	return v.node.Decode(out.Interface()) == nil && out.Elem().IsZero()
}

func (s *shape) equalsText(v *value, text string) bool {
	other := yaml.Node{Kind: yaml.ScalarNode, Value: text}
	return sameLeaf(s, v, &value{kind: kindScalar, node: &other})
}

// sameLeaf reports whether two values of one field are equal after decoding into the library's Go type.
func sameLeaf(s *shape, a, b *value) bool {
	if a.isNull() != b.isNull() {
		return false
	}
	if bothOfKind(kindScalar, a, b) && a.node.Value == b.node.Value && a.node.ShortTag() == b.node.ShortTag() {
		return true
	}
	typ := reflect.TypeFor[any]()
	if s != nil && s.mode == modeLeaf {
		typ = s.typ
	}
	x, y := reflect.New(typ), reflect.New(typ)
	if safeDecode(a, x) != nil || safeDecode(b, y) != nil {
		return false
	}
	if s != nil && s.trimLeading {
		return trimManifest(x.Elem().String()) == trimManifest(y.Elem().String())
	}
	return reflect.DeepEqual(canonicalValue(x), canonicalValue(y))
}

var errUnreadable = errors.New("unreadable")

func safeDecode(v *value, into reflect.Value) (err error) {
	defer func() { // some of the library's decoders panic on invalid text
		if p := recover(); p != nil {
			err = errUnreadable
		}
	}()
	if v.node == nil {
		return errUnreadable
	}
	return v.node.Decode(into.Interface())
}

// trimManifest strips the leading whitespace that the library strips from a v1alpha1 inline manifest.
func trimManifest(s string) string { return strings.TrimLeft(s, "\t\n\v\f\r") }

// canonicalValue drops the original spelling from types that retain it, so that 1GiB equals 1024MiB and an argument equals a list of one.
func canonicalValue(v reflect.Value) any {
	switch x := v.Interface().(type) {
	case interface {
		Value() uint64
		IsNegative() bool
		RelativeValue() (uint64, bool)
	}:
		share, relative := x.RelativeValue()
		return [4]any{x.Value(), x.IsNegative(), share, relative}
	case interface {
		Value() uint64
		IsNegative() bool
	}:
		return [2]any{x.Value(), x.IsNegative()}
	case *string:
		if strings.HasPrefix(*x, "-----BEGIN ") {
			return strings.TrimSpace(*x)
		}
	case *meta.ArgValue:
		return meta.Args{"": *x}.ToMap()
	}
	return v.Interface()
}
