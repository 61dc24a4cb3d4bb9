package diff_test

import (
	"bytes"
	"testing"

	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// FuzzCompare looks for panics and hangs. It also checks that a config equals itself, that differences are symmetric, and that
// every result can be formatted.
func FuzzCompare(f *testing.F) {
	for _, text := range []string{
		versionLine + "machine: {type: worker, certSANs: [a], sysctls: {a: '1'}}", configWithSecrets, "a: &a {b: 1}\nc: {<<: *a}", "{}", "- a", "a: !!binary x", "? {a: b}\n: c",
		"machine: {network: {interfaces: [{interface: a, addresses: [x]}]}, files: [null], ca: {crt: x}}", "version: v1alpha1\nmachine: []\ncluster: 1",
		"apiVersion: v1alpha1\nkind: VolumeConfig\nname: x\nprovisioning: {minSize: x, maxSize: 10%}", "machine: {install: {diskSelector: {size: '>= 1'}}}",
		"kind: [a]\napiVersion: {a: b}\nname: 1", "a: 2001-01-01\nb: .nan\nc: .inf\nd: 0x10\ne: 1e400\n1: 2", "\xff", "a: \"\\u0000\"", "--- |\n x",
	} {
		f.Add([]byte(text), []byte(versionLine+"machine: {type: controlplane}"))
	}

	f.Fuzz(func(t *testing.T, a, b []byte) {
		_, _ = diff.NewRedactor(a, b)
		if bytes.Equal(a, b) {
			return // never parsed
		}
		d, err := diff.Compare(a, b, nil)
		if err != nil {
			return
		}
		back, err := diff.Compare(b, a, nil)
		if err != nil || back.Empty() != d.Empty() {
			t.Fatalf("%v: there %v, back %v", err, d.Empty(), back.Empty())
		}
		if same, err := diff.Compare(a, append([]byte("# again\n"), a...), nil); err == nil && !same.Empty() {
			t.Fatalf("differs from itself:\n%s", diff.Format(same, nil))
		}
		v, err := diff.Predict(d, "v1.13.9")
		if err != nil {
			t.Fatal(err)
		}
		first := diff.Format(d, v)
		if text := allOutputs(t, a, b, nil); text == "" || diff.Format(d, v) != first {
			t.Fatal("nothing is said, or not the same twice")
		}
	})
}
