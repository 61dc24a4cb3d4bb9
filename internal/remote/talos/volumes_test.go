package talos

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

// The fingerprints are spelled out because earlier releases have stored them in this format.
func TestAVolumeIsNewOnlyIfThatIsProven(t *testing.T) {
	t.Parallel()
	const xfs, raw = block.FilesystemTypeXFS, block.FilesystemTypeNone
	for _, tc := range []struct {
		why, mark             string
		partition, filesystem string
		kind                  block.FilesystemType
		want                  bool
	}{
		{"nothing has changed", "p1 f1", "p1", "f1", xfs, false},
		{"the file system tells its UUID from its second boot on", "p1", "p1", "f1", xfs, false},
		{"another partition", "p1 f1", "p2", "", xfs, true},
		{"another partition, twice in a row", "p1", "p2", "", xfs, true},
		{"before 1.12: formatted in this boot", "p1 f1", "p1", "", xfs, true},
		{"before 1.12: formatted in this boot, twice in a row", "p1", "p1", "", xfs, true},
		{"before 1.12: formatted, and booted once more", "p1 f1", "p1", "f2", xfs, true},
		{"a raw partition that is still there", "p1", "p1", "", raw, false},
		{"a whole disk with its file system", "f1", "", "f1", xfs, false},
		{"a whole disk in its second boot", "", "", "f1", xfs, false},
		{"a whole disk with another file system", "f1", "", "f2", xfs, true},
		{"nothing was known before", "", "p1", "f1", xfs, false},
	} {
		v := newVolume("EPHEMERAL", &block.VolumeStatusSpec{PartitionUUID: tc.partition, UUID: tc.filesystem, Filesystem: tc.kind})
		if got := v.RecreatedSince(tc.mark); got != tc.want {
			t.Errorf("%s: new is %v", tc.why, got)
		}
	}
	if (Volume{Name: "EPHEMERAL"}).RecreatedSince("p1 f1") {
		t.Error("a volume of which the node tells nothing counts as new")
	}
}
