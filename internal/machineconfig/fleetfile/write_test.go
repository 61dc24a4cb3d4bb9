package fleetfile

import (
	"context"
	"flag"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/talos-manager/talos-manager/client"
)

var updateWritten = flag.Bool("update-written", false, "rewrite testdata/written.yaml")

var sameDocuments = cmp.Options{
	cmpopts.IgnoreTypes(Source{}),
	cmpopts.EquateEmpty(),
}

func readString(text string) (Fleet, error) {
	return Read(context.Background(), []client.File{{Name: "f.yaml", Text: text}})
}

func mustRead(t *testing.T, text string) Fleet {
	t.Helper()
	f, err := readString(text)
	if err != nil {
		t.Fatalf("%v\nin:\n%s", err, text)
	}
	return f
}

func readTestdata(t *testing.T, name string) string {
	t.Helper()
	raw, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

func TestWriteTheExample(t *testing.T) {
	f := mustRead(t, readTestdata(t, "fleet.yaml"))
	written := Write(f)
	if *updateWritten {
		if err := os.WriteFile("testdata/written.yaml", written, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(readTestdata(t, "written.yaml"), string(written)); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(f, mustRead(t, string(written)), sameDocuments); diff != "" {
		t.Error(diff)
	}
}

// awkwardText draws strings from pieces that mean something in YAML.
var awkwardText = rapid.OneOf(
	rapid.String(),
	rapid.Custom(func(t *rapid.T) string {
		return strings.Join(rapid.SliceOfN(rapid.SampledFrom([]string{
			"a", "b: c", "d:\n", "e: f\n", "  g: h\n", "- i\n", "j: |\n  k\n", "l: |+\n", "# m\n", "{n: o}\n", "&p ", "*p", "${q}", "$", "ü",
			"\n", "\n", " ", "  ", "\t", "\r", "\r\n", "\x00", "\x1b", "\xff", "\u0085", "\u2028", "\u00a0", "\ufeff",
			"---", "...", "<<", "<<<<<<<", "null", "~", "yes", "1.30", "0x1f", "12:30", "2026-01-02",
			":", "#", "-", "?", ",", "[", "]", "{", "}", "'", `"`, `\`, "|", ">", "!", "%", "@", "=",
		}), 0, 6).Draw(t, "pieces"), "")
	}),
	rapid.SampledFrom([]string{"", "word", strings.Repeat("long ", 300) + "key"}),
)

// fill sets v, and everything in it, to random values. It finds new fields by itself.
func fill(t *rapid.T, v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(awkwardText.Draw(t, "text"))
	case reflect.Bool:
		v.SetBool(rapid.Bool().Draw(t, "switch"))
	case reflect.Int:
		v.SetInt(int64(rapid.Int().Draw(t, "number")))
	case reflect.Pointer:
		p := reflect.New(v.Type().Elem())
		if fill(t, p.Elem()); !isUnset(p) {
			v.Set(p)
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range rapid.IntRange(0, 2).Draw(t, "entries") {
			element := reflect.New(v.Type().Elem()).Elem()
			fill(t, element)
			v.SetMapIndex(reflect.ValueOf(awkwardText.Draw(t, "key")), element)
		}
	case reflect.Slice:
		for i := range rapid.IntRange(0, 2).Draw(t, "items") {
			element := reflect.New(v.Type().Elem()).Elem()
			fill(t, element)
			if element.Kind() == reflect.Struct {
				name := element.FieldByName("Name")
				name.SetString(name.String() + string(rune('a'+i))) // unique, and not empty
			}
			v.Set(reflect.Append(v, element))
		}
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[Value]() {
			fill(t, v.Field(rapid.IntRange(0, 1).Draw(t, "text or secret")))
			return
		}
		for _, f := range structFields(v.Type()) {
			fill(t, v.FieldByIndex(f.index))
		}
	default:
		t.Fatalf("a field of type %s cannot be read", v.Type())
	}
}

func TestReadReturnsWhatWasWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var f Fleet
		for _, list := range f.documentLists() {
			fill(t, list)
		}
		for _, c := range f.Clusters {
			if c.Cloud != nil && c.Cloud.ControlPlanes.Count == 0 { // it is required
				c.Cloud.ControlPlanes.Count = 1
			}
		}
		f.Secrets = f.Secrets[:min(len(f.Secrets), 1)] // two could define one secret
		f.Servers = append(f.Servers, Server{Header: Header{Name: "at-least-one"}})

		written := Write(f)
		for _, list := range f.documentLists() {
			list.Set(reflect.Append(reflect.Zero(list.Type()), sortedDocuments(list)...))
		}
		got, err := readString(string(written))
		if err != nil {
			t.Fatalf("%v\nin:\n%s", err, written)
		}
		if changes := Diff(f, got); len(changes) > 0 {
			t.Fatalf("changes: %+v", changes)
		}
		if diff := cmp.Diff(f, got, sameDocuments); diff != "" {
			t.Fatalf("%s\nin:\n%s", diff, written)
		}
	})
}
