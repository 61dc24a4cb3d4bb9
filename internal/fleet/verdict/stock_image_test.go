package verdict

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func newCloudServerFacts() fleet.Facts {
	return fleet.Facts{Image: "debian-12", Disks: []fleet.Disk{{Name: "sda", SizeBytes: 40e9, Contents: []string{"sda1 ext4", "sda15 vfat"}, Partitions: []fleet.Partition{
		{Number: 1, Name: "sda1", FSType: "ext4", SizeBytes: 39e9, System: &fleet.InstalledOS{Name: "Debian GNU/Linux 12"}},
		{Number: 14, Name: "sda14", Type: fleet.PartitionTypeBIOS, SizeBytes: 1e6},
		{Number: 15, Name: "sda15", Type: fleet.PartitionTypeEFI, FSType: "vfat", SizeBytes: 256e6},
	}}}}
}

func TestOnlyAnUnusedStockImageIsOverwrittenWithoutAsking(t *testing.T) {
	for _, tc := range []struct {
		why    string
		change func(*fleet.Facts, *fleet.Disk)
		note   string
		asks   bool
	}{
		{"as it was ordered", func(*fleet.Facts, *fleet.Disk) {}, "", false},
		{"somebody worked with it", func(_ *fleet.Facts, d *fleet.Disk) { d.Partitions[0].System.SignOfUse = "someone has logged in to it" }, "someone has logged in", true},
		{"somebody's snapshot, or a provider that does not say", func(f *fleet.Facts, _ *fleet.Disk) { f.Image = "" }, "does not report", true},
		{"a partition more", func(_ *fleet.Facts, d *fleet.Disk) {
			d.Partitions = append(d.Partitions, fleet.Partition{Number: 16, Name: "sda16", FSType: "ext4"})
		}, "", true},
		{"a partition more of which nothing is known", func(_ *fleet.Facts, d *fleet.Disk) {
			d.Partitions = append(d.Partitions, fleet.Partition{Number: 16, Name: "sda16"})
		}, "", true},
		{"something where GRUB has its code", func(_ *fleet.Facts, d *fleet.Disk) { d.Partitions[1].FSType = "swap" }, "", true},
		{"a second system", func(_ *fleet.Facts, d *fleet.Disk) {
			d.Partitions[2] = fleet.Partition{Number: 2, Name: "sda2", FSType: "ext4", System: &fleet.InstalledOS{Name: "Ubuntu"}}
		}, "", true},
		{"a volume group", func(f *fleet.Facts, _ *fleet.Disk) {
			f.Arrays = []fleet.Array{{Kind: "lvm", Name: "vg0", Members: []string{"sda1"}}}
		}, "", true},
		{"nobody looked into it", func(_ *fleet.Facts, d *fleet.Disk) { d.Partitions[0].System = nil }, "", true},
	} {
		f := newCloudServerFacts()
		tc.change(&f, &f.Disks[0])
		v := Decide(Input{Server: fleet.Server{Name: "db-1", Facts: f}, Policy: fleet.CleanOnly})
		if (v.Question.Text != "") != tc.asks || !strings.Contains(strings.Join(v.Notes, "; "), tc.note) || len(v.Losses) != 1 {
			t.Errorf("%s: %s; it asks %q", tc.why, v.Summary, v.Question.Text)
		}
	}
}
