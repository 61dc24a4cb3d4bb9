package machineconfig

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"

	coreconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"
)

// Encoding YAML is most of the work of a rendering, and most of the output is the same for all servers of a cluster. So the text
// of each document, and of each field of machine: and cluster:, is memoized by value. The output equals the library's byte for
// byte.

func encodeDocument(d config.Document) ([]byte, error) {
	return encoder.NewEncoder(d, encoder.WithComments(encoder.CommentsDisabled)).Encode()
}

func encodeConfig(p coreconfig.Provider) ([]byte, error) {
	return p.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
}

// encodeMemo memoizes encoded YAML. Values must not be modified after they are passed to it.
type encodeMemo struct {
	slots sync.Map // slotKey -> *slot
	count atomic.Int64
}

// slotKey identifies a document, or a field of the v1alpha1 document.
type slotKey struct {
	kind, name string
	field      int // -1 for the whole document
}

// memoSlot holds the last few values encoded for one slotKey.
type memoSlot struct{ recent atomic.Pointer[[]memoEntry] }

type memoEntry struct {
	value any
	text  []byte
}

const (
	maxSlotEntries = 4
	maxSlots       = 256 // bounded because documents may have any name
)

func (m *encodeMemo) getOrEncode(key slotKey, value any, encode func() ([]byte, error)) ([]byte, error) {
	s := m.slotFor(key)
	if s == nil {
		return encode()
	}
	var known []memoEntry
	if p := s.recent.Load(); p != nil {
		known = *p
	}
	for _, entry := range known {
		if reflect.DeepEqual(entry.value, value) {
			return entry.text, nil
		}
	}
	text, err := encode()
	if err == nil {
		all := append([]memoEntry{{value, text}}, known[:min(len(known), maxSlotEntries-1)]...)
		s.recent.Store(&all)
	}
	return text, err
}

func (m *encodeMemo) slotFor(key slotKey) *memoSlot {
	if s, ok := m.slots.Load(key); ok {
		return s.(*memoSlot)
	}
	if m.count.Load() >= maxSlots {
		return nil
	}
	s, loaded := m.slots.LoadOrStore(key, &memoSlot{})
	if !loaded {
		m.count.Add(1)
	}
	return s.(*memoSlot)
}

func (m *encodeMemo) encodeDoc(d config.Document) ([]byte, error) {
	if c, ok := d.(*v1alpha1.Config); ok && c.MachineConfig != nil && c.ClusterConfig != nil {
		return m.encodeV1Alpha1(c)
	}
	name, _ := documentName(d)
	return m.getOrEncode(slotKey{d.Kind(), name, -1}, d, func() ([]byte, error) { return encodeDocument(d) })
}

// encodeV1Alpha1 encodes the v1alpha1 document field by field.
func (m *encodeMemo) encodeV1Alpha1(c *v1alpha1.Config) ([]byte, error) {
	var out textBuffer
	rest := *c
	rest.MachineConfig, rest.ClusterConfig = nil, nil
	head, err := m.getOrEncode(slotKey{"v1alpha1", "", -1}, rest, func() ([]byte, error) { return encodeDocument(&rest) })
	if err != nil {
		return nil, err
	}

	before, ok := bytes.CutSuffix(head, []byte("machine: null\ncluster: null\n"))
	if !ok {
		return encodeDocument(c)
	}
	out.add(before)

	for _, part := range []struct {
		name   string
		value  reflect.Value
		fields []sectionField
	}{
		{"machine", reflect.ValueOf(c.MachineConfig).Elem(), machineFields()},
		{"cluster", reflect.ValueOf(c.ClusterConfig).Elem(), clusterFields()},
	} {
		if err := m.encodeSection(&out, part.name, part.value, part.fields); err != nil {
			return nil, err
		}
	}

	return out.join(), nil
}

// textBuffer collects fragments of text, to join them with one allocation.
type textBuffer [][]byte

func (b *textBuffer) add(text []byte) { *b = append(*b, text) }

func (b *textBuffer) join() []byte { return bytes.Join(*b, nil) }

func (m *encodeMemo) encodeSection(out *textBuffer, name string, v reflect.Value, fields []sectionField) error {
	title := []byte(name + ":\n")
	empty := true
	for i, f := range fields {
		value := v.Field(f.index)
		if f.isOmitted(value) {
			continue
		}
		text, err := m.getOrEncode(slotKey{"v1alpha1", name, i}, value.Interface(), func() ([]byte, error) { return f.encode(value) })
		if err != nil {
			return err
		}
		text, ok := bytes.CutPrefix(text, title)
		if !ok {
			continue // encoded as {}: the field is omitted
		}
		if empty {
			out.add(title)
		}
		empty = false
		out.add(text)
	}

	if empty {
		out.add([]byte(name + ": {}\n"))
	}
	return nil
}

// sectionField is a field of machine: or cluster:. Its wrapper type contains only this field under the section's name, so it
// encodes to the same text as in the whole document.
type sectionField struct {
	index     int
	omitEmpty bool
	wrapper   reflect.Type
}

var (
	machineFields = sync.OnceValue(func() []sectionField { return listSectionFields(reflect.TypeFor[v1alpha1.MachineConfig](), "machine") })
	clusterFields = sync.OnceValue(func() []sectionField { return listSectionFields(reflect.TypeFor[v1alpha1.ClusterConfig](), "cluster") })
)

func listSectionFields(section reflect.Type, name string) []sectionField {
	var out []sectionField
	for i := range section.NumField() {
		f := section.Field(i)
		inner := reflect.StructOf([]reflect.StructField{{Name: f.Name, Type: f.Type, Tag: f.Tag}})
		outer := reflect.StructOf([]reflect.StructField{{Name: "Section", Type: inner, Tag: reflect.StructTag(fmt.Sprintf("yaml:%q", name))}})
		out = append(out, sectionField{i, strings.Contains(f.Tag.Get("yaml"), ",omitempty"), outer})
	}
	return out
}

// isOmitted is a fast path for the many fields that are nil.
func (f *sectionField) isOmitted(v reflect.Value) bool {
	return f.omitEmpty && v.Kind() == reflect.Pointer && v.IsNil()
}

func (f *sectionField) encode(v reflect.Value) ([]byte, error) {
	wrapped := reflect.New(f.wrapper).Elem()
	wrapped.Field(0).Field(0).Set(v)
	return yaml.Marshal(wrapped.Interface())
}
