package rescue_test

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
)

// A job that is cancelled before the wipe wipes nothing, even if it starts later. A new attempt does wipe.
func TestACancelledWriteWipesNothing(t *testing.T) {
	r := newRig(t, rescuehost.Options{}, nil)
	s := r.open(t)
	w := rescue.WriteRequest{Token: "op1", Disk: r.disk(t, s, "A"), URL: image}
	k := rescue.Kernel{Token: "op2", Disk: w.Disk, URL: assets + "kernel-amd64", InitramfsURL: assets + "initramfs-amd64.xz", CommandLine: "quiet"}
	for _, token := range []string{w.Token, k.Token} {
		if untouched, err := s.CancelWrite(t.Context(), token); err != nil || !untouched {
			t.Fatalf("untouched is %v, %v", untouched, err)
		}
	}
	for what, err := range map[string]error{"the image": r.write(t, s, w), "the kernel": r.load(t, s, k)} {
		if err == nil || !strings.Contains(err.Error(), "it was cancelled") {
			t.Errorf("%s: %v", what, err)
		}
	}
	if n := r.m.Disks[0].BytesWritten(); n != 0 {
		t.Errorf("%d bytes were written", n)
	}

	w.Token = "op3"
	if err := r.write(t, s, w); err != nil {
		t.Fatal(err)
	}
	if untouched, err := s.CancelWrite(t.Context(), w.Token); err != nil || untouched {
		t.Errorf("what is written is untouched: %v, %v", untouched, err)
	}
}
