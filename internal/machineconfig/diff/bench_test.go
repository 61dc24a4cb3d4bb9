package diff_test

import (
	"bytes"
	"syscall"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

func BenchmarkCompare(b *testing.B) {
	old := controlPlaneConfig(b, "v1.14.1")
	for name, new := range map[string][]byte{
		"equal bytes":     old,
		"equal meaning":   reverseOrder(b, old),
		"one field":       bytes.Replace(old, []byte("port: 7445"), []byte("port: 7446"), 1),
		"another version": controlPlaneConfig(b, "v1.13.9"),
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := diff.Compare(old, new, nil); err != nil {
					b.Fatal(err)
				}
			}
		})
	}

	b.Run("redactor", func(b *testing.B) {
		for b.Loop() {
			if _, err := diff.NewRedactor(old); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func TestComparingTwoFullConfigsTakesMilliseconds(t *testing.T) {
	old := controlPlaneConfig(t, "v1.14.1")
	new := applyPatch(t, old, "apiVersion: v1alpha1\nkind: KubePrismConfig\nport: 7446\n")
	if _, err := diff.Compare(old, new, nil); err != nil { // warm up the shape tables
		t.Fatal(err)
	}
	const rounds = 20
	before := cpuTime(t)
	for range rounds {
		if _, err := diff.Compare(old, new, nil); err != nil {
			t.Fatal(err)
		}
	}
	if each := (cpuTime(t) - before) / rounds; each > 100*time.Millisecond { // typically 2 ms, or 15 times that with the race detector
		t.Errorf("it takes %v", each)
	}
}

// cpuTime returns the CPU time of this process, which is independent of other load.
func cpuTime(t *testing.T) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
