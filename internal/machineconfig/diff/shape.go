package diff

import (
	"encoding"
	"reflect"
	"strings"
	"sync"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/types/meta"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// compareMode selects how the values of a shape are compared.
type compareMode int8

const (
	modeLeaf   compareMode = iota // as one value of its Go type
	modeObject                    // field by field
	modeMap                       // key by key, for a map with user-defined keys
	modeList                      // element by element, following its listRule
	modeFree                      // as plain YAML
)

// shape describes a field, based on the library's types and our tables.
type shape struct {
	mode         compareMode
	typ          reflect.Type // without pointers
	pointer      bool         // the library can distinguish absent from zero
	order        []string     // field names of an object, in the library's order
	fields       map[string]*shape
	elem         *shape // element shape of a map or list
	list         listRule
	secret       bool
	secretByName bool   // a user-defined map entry, whose name decides whether it is secret
	trimLeading  bool   // see trimManifest
	unsetValue   string // the value that equals an absent field; see unset.go
}

// field returns the shape of a field, or nil if it is unknown. s may be nil.
func (s *shape) field(name string) *shape {
	if s == nil {
		return nil
	}
	if s.mode == modeMap || s.mode == modeList {
		return s.elem
	}
	return s.fields[name]
}

// isUntyped reports whether only a value's name can show that it is secret. s may be nil.
func (s *shape) isUntyped() bool { return s == nil || s.mode == modeFree || s.secretByName }

// shapes returns the shape of each of the library's document kinds.
var shapes = sync.OnceValue(func() map[string]*shape {
	out := map[string]*shape{}
	for kind, typ := range documentTypes() {
		out[kind] = newShape(typ, kind, "")
	}
	return out
})

// documentTypes returns the Go type of each kind. The library's registry is internal, so it loads an empty document of each kind.
func documentTypes() map[string]reflect.Type {
	out := map[string]reflect.Type{v1alpha1Kind: reflect.TypeFor[v1alpha1.Config]()}
	for _, kind := range documentKinds {
		for _, rest := range []string{"", "name: x\n"} { // some kinds need a name
			p, err := configloader.NewFromBytes([]byte("apiVersion: v1alpha1\nkind: " + kind + "\n" + rest))
			if err == nil {
				out[kind] = reflect.TypeOf(p.Documents()[0]).Elem()
				break
			}
		}
	}
	return out
}

// newShape builds the shape of a Go type. kind and path select its entries in the tables.
func newShape(typ reflect.Type, kind, path string) *shape {
	s := &shape{typ: typ}
	for s.typ.Kind() == reflect.Pointer {
		s.typ, s.pointer = s.typ.Elem(), true
	}
	s.trimLeading = kind == v1alpha1Kind && path == "cluster.inlineManifests[].contents"
	s.secret, s.unsetValue = isSecretField(kind, path), unsetValues[kind+" "+path]

	switch {
	case s.initCertificate(kind, path), s.typ == reflect.TypeFor[v1alpha1.Base64Bytes]():
	case s.typ == reflect.TypeFor[meta.Unstructured](), s.typ.Kind() == reflect.Interface:
		s.mode = modeFree
	//lint:ignore SA1019 older Talos versions have nothing else
	case s.typ != reflect.TypeFor[v1alpha1.ClusterInlineManifests]() && hasUnmarshaler(s.typ):
	case s.typ.Kind() == reflect.Struct:
		s.mode, s.fields = modeObject, map[string]*shape{}
		s.addStructFields(s.typ, kind, path)
	case s.typ.Kind() == reflect.Slice && s.typ.Elem().Kind() != reflect.Uint8:
		s.mode, s.list = modeList, findListRule(kind, path)
		s.elem = newShape(s.typ.Elem(), kind, path+"[]")
	case s.typ.Kind() == reflect.Map:
		s.mode = modeMap
		s.elem = newShape(s.typ.Elem(), kind, path+".*")
		s.elem.secretByName = true
	}

	return s
}

func (s *shape) addStructFields(typ reflect.Type, kind, path string) {
	for i := range typ.NumField() {
		f := typ.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		if !f.IsExported() || name == "-" {
			continue
		}
		if strings.Contains(options, "inline") && f.Type.Kind() == reflect.Struct {
			s.addStructFields(f.Type, kind, path)
			continue
		}
		if name == "" {
			name = strings.ToLower(f.Name)
		}
		field := newShape(f.Type, kind, fleet.JoinFieldPath(path, name))
		field.secret = field.secret || name == "key" && hasPrivateKeyField(typ)
		s.addField(name, field)
	}
}

func (s *shape) addField(name string, field *shape) {
	s.order = append(s.order, name)
	s.fields[name] = field
}

// initCertificate sets up s and returns true if it is a type of the crypto library. These types decode {crt, key} from base64 themselves.
func (s *shape) initCertificate(kind, path string) bool {
	var parts []string
	switch s.typ {
	case reflect.TypeFor[x509.PEMEncodedCertificateAndKey]():
		parts = []string{"crt", "key"}
	case reflect.TypeFor[x509.PEMEncodedCertificate]():
		parts = []string{"crt"}
	case reflect.TypeFor[x509.PEMEncodedKey]():
		parts = []string{"key"}
	default:
		return false
	}
	s.mode, s.fields = modeObject, map[string]*shape{}
	for _, name := range parts {
		part := newShape(reflect.TypeFor[v1alpha1.Base64Bytes](), kind, fleet.JoinFieldPath(path, name))
		part.secret = part.secret || name == "key"
		s.addField(name, part)
	}
	return true
}

type obsoleteUnmarshaler interface{ UnmarshalYAML(func(any) error) error }

// hasUnmarshaler reports whether a type decodes YAML itself. Only decoding can then show whether two texts are equivalent.
func hasUnmarshaler(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[yaml.Unmarshaler]()) || p.Implements(reflect.TypeFor[obsoleteUnmarshaler]()) ||
		p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}
