package machineconfig

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
)

// The guide is "Configuration Patches". Files named alt-… each give the result alone; files named seq-… give it together, in order.
func TestEveryRuleAndExampleOfTheGuide(t *testing.T) {
	files, err := filepath.Glob("testdata/guide/*.txtar")
	if err != nil || len(files) < 14 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	for _, name := range files {
		a, err := txtar.ParseFile(name)
		if err != nil {
			t.Fatal(err)
		}
		var base, want string
		var sequence []string
		runs := map[string][]string{}
		for _, f := range a.Files {
			switch kind, _, _ := strings.Cut(f.Name, "-"); {
			case f.Name == "base.yaml":
				base = string(f.Data)
			case f.Name == "want.yaml":
				want = normalizeConfig(t, string(f.Data))
			case kind == "alt":
				runs[f.Name] = []string{string(f.Data)}
			default:
				sequence = append(sequence, string(f.Data))
				runs["all"] = sequence
			}
		}
		for which, patches := range runs {
			t.Run(filepath.Base(name)+"/"+which, func(t *testing.T) {
				got := string(applyPatchTexts(t, base, patches))
				if got != want {
					t.Errorf("%s\ngot\n%s\nwant\n%s", a.Comment, got, want)
				}
				if library := patchWithLibrary(base, patches); library != "" && normalizeConfig(t, library) != got {
					t.Errorf("the library gives something else:\n%s", library)
				}
			})
		}
	}
}

// applyPatchTexts applies patches to a config, which may be incomplete.
func applyPatchTexts(t *testing.T, base string, patches []string) []byte {
	t.Helper()
	d := loadDocuments(t, base)
	for _, text := range patches {
		p, err := parsePatch(text)
		if err != nil {
			t.Fatal(err)
		}
		f, err := p.expand(nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := f.apply(d); err != nil {
			t.Fatal(err)
		}
	}
	out, err := d.encode()
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func loadDocuments(t *testing.T, text string) *documents {
	t.Helper()
	p, err := configloader.NewFromBytes([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	d := &documents{}
	for _, doc := range p.Documents() {
		d.list = append(d.list, document{Document: doc, shared: &sharedDocument{document: doc}})
	}
	return d
}

// normalizeConfig re-encodes a config with the library.
func normalizeConfig(t *testing.T, text string) string {
	t.Helper()
	p, err := configloader.NewFromBytes([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	out, err := encodeConfig(p)
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// patchWithLibrary applies patches with the plain library. It returns "" if the library rejects them.
func patchWithLibrary(base string, patches []string) string {
	out := configpatcher.WithBytes([]byte(base))
	for _, text := range patches {
		p, err := configpatcher.LoadPatch([]byte(text))
		if err != nil {
			return ""
		}
		if out, err = configpatcher.Apply(out, []configpatcher.Patch{p}); err != nil {
			return ""
		}
	}
	text, err := out.Bytes()
	if err != nil {
		return ""
	}
	return string(bytes.TrimSpace(text)) + "\n"
}
