package machineconfig

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// addSeeds calls add for every patch of the guide and the corpus.
func addSeeds(f *testing.F, add func(text string)) {
	f.Helper()
	files, err := filepath.Glob("testdata/guide/*.txtar")
	if err != nil {
		f.Fatal(err)
	}

	corpus, err := filepath.Glob("testdata/corpus/*.txtar")
	if err != nil {
		f.Fatal(err)
	}
	for _, name := range append(files, corpus...) {
		a, err := txtar.ParseFile(name)
		if err != nil {
			f.Fatal(err)
		}
		for _, file := range a.Files {
			add(string(file.Data))
		}
	}

	for _, text := range []string{
		"", "---\n", "# nothing\n", "- op: add\n  path: /machine\n  value: 1\n", "machine: &a [*a]\n", "a: ${hostname}\n", "{a: $${x}}", "\t", "? a\n: b\n", "!!binary x: y",
		"machine: {network: {interfaces: [{interface: eth0, $patch: delete}]}}", "$patch: delete\n", "<<: {machine: {type: ${x}}}\n", "%YAML 1.2\n---\nmachine: {}\n", "machine: null\n", "cluster: ~\n---\nmachine: {}\n",
	} {
		add(text)
	}
}

// Any patch is either applied or rejected, and Talos can parse the result.
func FuzzPatch(f *testing.F) {
	addSeeds(f, func(text string) { f.Add(text) })
	in := newInput(f, "v1.13.9", "v1.36.3", fleet.Worker)
	m := newRenderer()
	variables := in.Variables.withInput(&in)
	f.Fuzz(func(t *testing.T, text string) {
		k, err := m.newRendering(&in, Key{})
		if err != nil {
			t.Fatal(err)
		}
		p, err := parsePatch(text)
		if err != nil {
			return
		}
		for range 2 { // the second pass bypasses the library's loader
			expanded, err := p.expand(variables)
			if err != nil {
				return
			}
			d := k.baseDocuments()
			d.memo = nil
			if err := expanded.apply(d); err != nil {
				return
			}
			out, err := d.encode()
			if err != nil || len(d.list) == 0 {
				return
			}
			if _, err := configloader.NewFromBytes(out); err != nil {
				t.Errorf("Talos cannot read what %q makes: %v\n%s", text, err, out)
			}
		}
	})
}

// No variable value changes the surrounding YAML.
func FuzzExpand(f *testing.F) {
	values, n := []string{"worker-1", "a: b", "- x\n", "'\"", "4000", "null", "\x00", "\xff", "${hostname}", "# a", " \t\n", "|\n a", "\u2028", "{", "<<"}, 0
	addSeeds(f, func(text string) { f.Add(text, values[n%len(values)]); n++ })
	for _, value := range values {
		f.Add("a: ${hostname}\n'${vlan}': \"${private_ip}\"\nb: |\n  x ${vlan}\n", value)
	}

	f.Fuzz(func(t *testing.T, text, value string) {
		out, err := Variables{"hostname": value, "private_ip": value, "vlan": value}.Expand(text)
		if err != nil {
			return
		}
		before, err := parseTemplate(text)
		if err != nil {
			t.Fatalf("%q was expanded, but cannot be read: %v", text, err)
		}
		if len(before.refs) == 0 {
			if out != text {
				t.Errorf("%q has no variables, and became %q", text, out)
			}
			return
		}
		after, err := parseYAML(out)
		if err != nil || len(after) != len(before.docs) {
			t.Fatalf("%q with %q: %d documents became %d: %v\n%s", text, value, len(before.docs), len(after), err, out)
		}
		for i := range after {
			if where := describeMismatch(before.docs[i], after[i]); where != "" {
				t.Errorf("%q with %q: %s\n%s", text, value, where, out)
			}
		}
	})
}

// describeMismatch describes a difference in structure or in a value without variables, or returns "".
func describeMismatch(before, after *yaml.Node) string {
	masked := strings.ContainsFunc(before.Value, func(r rune) bool { return r >= firstMark })
	switch {
	case before.Kind != after.Kind:
		return "another kind of node at " + before.Value
	case len(before.Content) != len(after.Content):
		return "another number of values"
	case before.Kind == yaml.ScalarNode && !masked && (before.Value != after.Value || before.ShortTag() != after.ShortTag()):
		return "another value: " + after.Value + " instead of " + before.Value
	}
	for i := range before.Content {
		if where := describeMismatch(before.Content[i], after.Content[i]); where != "" {
			return where
		}
	}
	return ""
}
