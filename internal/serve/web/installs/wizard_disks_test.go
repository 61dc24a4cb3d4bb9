package installs

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
)

func TestADiskWithDataIsNeverProposed(t *testing.T) {
	disk := func(serial string, size int64, outcome install.DiskOutcome, contents ...string) install.DiskChoice {
		outcome.Policy = fleet.CleanOnly
		return install.DiskChoice{Disk: fleet.Disk{Name: serial, Serial: serial, SizeBytes: size, Contents: contents}, Outcomes: []install.DiskOutcome{outcome}}
	}
	var (
		stick     = disk("stick", 8e9, install.DiskOutcome{})
		small     = disk("small", 500e9, install.DiskOutcome{})
		large     = disk("large", 4e12, install.DiskOutcome{})
		full      = disk("full", 100e9, install.DiskOutcome{}, "ext4")
		stock     = disk("stock", 40e9, install.DiskOutcome{StockSystem: "Ubuntu"}, "ext4")
		installed = disk("talos", 40e9, install.DiskOutcome{Installed: true}, "META")
	)
	for _, c := range []struct {
		why, assigned string
		disks         []install.DiskChoice
		want          int
	}{
		{"the smallest blank disk that fits", "", []install.DiskChoice{stick, full, large, small}, 3},
		{"the only disk holds data", "", []install.DiskChoice{full}, -1},
		{"an unused stock system is no data", "", []install.DiskChoice{stock}, 0},
		{"an installed Talos is not overwritten", "", []install.DiskChoice{installed}, 0},
		{"the assignment wins", "rule:largest", []install.DiskChoice{small, large}, 1},
		{"the assigned disk holds data", "serial:full", []install.DiskChoice{small, full}, -1},
		{"the assigned disk is gone", "serial:gone", []install.DiskChoice{full, small}, 1},
	} {
		d := serverDisks{Server: fleet.Server{Assignment: fleet.Assignment{InstallDisk: c.assigned}}}
		for _, choice := range c.disks {
			d.Server.Facts.Disks = append(d.Server.Facts.Disks, choice.Disk)
			d.Disks = append(d.Disks, newDiskOption(choice, nil))
		}
		if got := d.proposedDisk(); got != c.want {
			t.Errorf("%s: disk %d is proposed, want %d", c.why, got, c.want)
		}
	}
}

func TestABlankDiskHasNoWarnings(t *testing.T) {
	blank, old := fleet.Disk{Name: "sda", SizeBytes: 500e9}, fleet.Disk{Name: "sdb"}
	outcome := install.DiskOutcome{Policy: fleet.CleanOnly}
	outcome.Losses = append(outcome.Losses, install.DiskLoss{Disk: "sdb", Lines: []string{"META is hidden", "STATE is hidden"}})
	o := newDiskOption(install.DiskChoice{Disk: blank, Outcomes: []install.DiskOutcome{outcome}}, []fleet.Disk{blank, old})
	if len(o.SideEffects) > 0 || len(o.Contents) != 2 {
		t.Errorf("want one note about the other disk, got %q and the warnings %q", o.Contents, o.SideEffects)
	}
}
