package verdict

import (
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// mirroredFacts describes a machine with a two-disk mirror and a third disk.
func mirroredFacts() fleet.Facts {
	part := func(name string) []fleet.Partition {
		return []fleet.Partition{{Number: 1, Name: name, Label: "root", SizeBytes: 100e9, FSType: "linux_raid_member", UUID: "u-" + name}}
	}
	return fleet.Facts{
		Firmware: "uefi",
		Disks: []fleet.Disk{
			{Name: "sda", Serial: "A", SizeBytes: 512e9, Partitions: part("sda1"), Contents: []string{"sda1 linux_raid_member"}},
			{Name: "sdb", Serial: "B", SizeBytes: 512e9, Partitions: part("sdb1"), Contents: []string{"sdb1 linux_raid_member"}},
			{Name: "sdc", Serial: "C", SizeBytes: 512e9},
		},
		Arrays: []fleet.Array{{Kind: "md", Name: "md0", Level: "raid1", Members: []string{"sda1", "sdb1"}}},
	}
}

func TestEveryDiskThatLosesSomethingIsNamed(t *testing.T) {
	f := mirroredFacts()
	lost := listLosses(f, f.Disks[0], nil, allowNone)
	if len(lost) != 2 || lost[0].Name != "A" || lost[1].Name != "B" {
		t.Fatalf("lost are %+v", lost)
	}

	if own := strings.Join(lost[0].Effects, "; "); own != "RAID array md0 raid1; partition 1 root 100 GB linux_raid_member" {
		t.Errorf("of the chosen disk: %s", own)
	}
	if lost[1].Effects[0] != "RAID array md0 raid1 loses a member: it is degraded" {
		t.Errorf("of the other: %s", lost[1].Effects[0])
	}

	if got := listLosses(f, f.Disks[2], nil, allowNone); len(got) > 0 {
		t.Errorf("a blank disk loses %+v", got)
	}
	if got := listLosses(f, f.Disks[0], nil, func(fleet.Disk) bool { return true }); len(got) > 0 {
		t.Errorf("what is allowed is asked for: %+v", got)
	}

	for _, tc := range []struct {
		why    string
		change func(*fleet.Array)
		text   string
	}{
		{"a mirror that lost its other half already", func(a *fleet.Array) { a.Missing = 1 }, "1 of its members missing already loses a member: its data is lost"},
		{"no redundancy", func(a *fleet.Array) { a.Level = "raid0" }, "its data is lost"},
		{"a volume group", func(a *fleet.Array) { *a = fleet.Array{Kind: "lvm", Name: "vg0", Members: a.Members} }, "LVM volume group vg0 loses a member: its data is lost"},
		{"a pool", func(a *fleet.Array) { *a = fleet.Array{Kind: "zfs", Name: "tank", Members: a.Members} }, "ZFS pool tank loses a member: what it keeps"},
	} {
		f := mirroredFacts()
		tc.change(&f.Arrays[0])
		if got := listLosses(f, f.Disks[0], nil, allowNone); !strings.Contains(got[1].Effects[0], tc.text) {
			t.Errorf("%s: %s", tc.why, got[1].Effects[0])
		}
	}
}

// A disk without WWID and serial number must still appear in the question.
func TestABootConflictOnADiskWithoutAnIDNeedsConfirmation(t *testing.T) {
	esp := []fleet.Partition{{Number: 1, Name: "vdb1", Type: fleet.PartitionTypeEFI, UUID: "u-esp", FSType: "vfat", Loaders: []string{"EFI/debian"}}}
	f := fleet.Facts{Firmware: "uefi", Disks: []fleet.Disk{
		{Name: "vda", Serial: "A", SizeBytes: 40e9},
		{Name: "vdb", SizeBytes: 40e9, Partitions: esp, Contents: []string{"vdb1 vfat"}},
	}}
	lost := listLosses(f, f.Disks[0], FindBootConflicts(f, f.Disks[0], ""), allowNone)
	if len(lost) != 1 || lost[0].Name != "vdb" || !strings.Contains(lost[0].Effects[0], "EFI/debian") {
		t.Errorf("asked for are %+v", lost)
	}
}

func TestADiskIsOursOnlyIfItHoldsJustOurInstall(t *testing.T) {
	was := fleet.InstallRecord{Disk: "eui.1", Serial: "A", ClusterID: "c-1", Cluster: "prod"}
	for _, tc := range []struct {
		why    string
		change func(*fleet.Facts, *fleet.Disk, *fleet.InstallRecord)
		text   string // "": it is ours
	}{
		{"as we left it", func(*fleet.Facts, *fleet.Disk, *fleet.InstallRecord) {}, ""},
		{"an image that never ran", func(_ *fleet.Facts, d *fleet.Disk, _ *fleet.InstallRecord) {
			d.Talos = &fleet.ExistingTalos{Partitions: []string{"META"}}
		}, ""},
		{"Talos' cache of images", func(_ *fleet.Facts, d *fleet.Disk, _ *fleet.InstallRecord) {
			d.Partitions = append(d.Partitions, fleet.Partition{Number: 7, Label: "IMAGECACHE", SizeBytes: 1e9, FSType: "ext4"})
		}, ""},
		{"STATE is encrypted, as Talos does it", func(f *fleet.Facts, d *fleet.Disk, _ *fleet.InstallRecord) {
			d.Talos = &fleet.ExistingTalos{Encrypted: true}
			f.Arrays = []fleet.Array{{Kind: "luks", Members: []string{"nvme0n1p5"}}}
		}, ""},
		{"never installed by us", func(_ *fleet.Facts, _ *fleet.Disk, was *fleet.InstallRecord) { *was = fleet.InstallRecord{} }, "the manager did not install it"},
		{"another disk was", func(_ *fleet.Facts, _ *fleet.Disk, was *fleet.InstallRecord) { was.Disk = "eui.2" }, "the manager did not install it"},
		{"a disk that only calls itself so", func(_ *fleet.Facts, d *fleet.Disk, _ *fleet.InstallRecord) { d.Serial = "Z" }, "the manager did not install it"},
		{"somebody put something else there", func(_ *fleet.Facts, d *fleet.Disk, _ *fleet.InstallRecord) { d.Talos = nil }, "no longer contains Talos"},
		{"a Talos of somebody else", func(_ *fleet.Facts, d *fleet.Disk, _ *fleet.InstallRecord) { d.Talos.Cluster = "stage" }, "belongs to cluster stage"},
		{"a cluster of the same name", func(_ *fleet.Facts, d *fleet.Disk, _ *fleet.InstallRecord) { d.Talos.ClusterID = "x" }, "another cluster that is also named prod"},
		{"a worker", func(_ *fleet.Facts, d *fleet.Disk, _ *fleet.InstallRecord) { d.Talos.Cluster = "" }, ""},
		{"a worker of another cluster", func(_ *fleet.Facts, d *fleet.Disk, _ *fleet.InstallRecord) {
			d.Talos = &fleet.ExistingTalos{ClusterID: "x"}
		}, "cannot be verified as prod"},
		{"STATE is damaged", func(_ *fleet.Facts, d *fleet.Disk, _ *fleet.InstallRecord) {
			d.Talos = &fleet.ExistingTalos{Unreadable: true}
		}, "is unreadable"},
		{"a config that names no cluster", func(_ *fleet.Facts, d *fleet.Disk, _ *fleet.InstallRecord) {
			d.Talos = &fleet.ExistingTalos{NoClusterName: true}
		}, "names no cluster"},
		{"a user's volume", func(_ *fleet.Facts, d *fleet.Disk, _ *fleet.InstallRecord) {
			d.Partitions = append(d.Partitions, fleet.Partition{Number: 7, Label: "u-data", SizeBytes: 100e9, FSType: "xfs"})
		}, "u-data 100 GB xfs on it does not belong to Talos"},
		{"an array in one of the partitions", func(f *fleet.Facts, _ *fleet.Disk, _ *fleet.InstallRecord) {
			f.Arrays = []fleet.Array{{Kind: "lvm", Name: "vg0", Members: []string{"nvme0n1p5"}}}
		}, "LVM volume group vg0"},
	} {
		was := was
		d := fleet.Disk{
			Name: "nvme0n1", WWID: "eui.1", Serial: "A", Partitions: []fleet.Partition{{Number: 4, Name: "nvme0n1p4", Label: "META"}, {Number: 5, Name: "nvme0n1p5", Label: "STATE"}},
			Talos: &fleet.ExistingTalos{Cluster: "prod", ClusterID: "id"},
		}
		f := fleet.Facts{}
		tc.change(&f, &d, &was)
		f.Disks = []fleet.Disk{d}
		ours, reason := IsOurInstall(f, d, was, "id")
		if ours != (tc.text == "") || !strings.Contains(reason, tc.text) {
			t.Errorf("%s: %v, %s", tc.why, ours, reason)
		}
	}

	worker := fleet.Disk{Name: "sda", Talos: &fleet.ExistingTalos{ClusterID: "id"}}
	if only, reason := HoldsOnlyTalos(fleet.Facts{}, worker, "prod", ""); only || !strings.Contains(reason, "cannot be verified as prod") {
		t.Errorf("a worker of a cluster whose id nobody knows: %v, %s", only, reason)
	}
}

func TestAMissingProgramIsReportedBeforeAnythingIsDone(t *testing.T) {
	f := mirroredFacts()
	f.Arrays[0].Active = true
	f.Disks = append(f.Disks, fleet.Disk{Name: "sdz", SizeBytes: 100e9})
	f.Arrays = append(f.Arrays, fleet.Array{Kind: "lvm", Name: "vg0", Members: []string{"sdz"}, Active: true})
	for _, tc := range []struct {
		why, image, text string
		missing          []string
		disk             int
	}{
		{"nothing is missing", "https://e.org/a.raw.zst", "", nil, 0},
		{"what this install does without", "https://e.org/a.raw.zst", "", []string{"xz", "kexec", "perl"}, 0},
		{"the image cannot be unpacked", "https://e.org/a.raw.zst?x=.xz", "lacks zstd", []string{"zstd"}, 0},
		{"the array cannot be stopped", "https://e.org/a.raw", "lacks mdadm", []string{"mdadm"}, 0},
		{"what a volume is switched off with", "https://e.org/a.raw", "lacks dmsetup", []string{"dmsetup"}, 3},
		{"there is no array on this one", "https://e.org/a.raw", "", []string{"mdadm"}, 2},
		{"there is no earlier Talos to hide", "https://e.org/a.raw", "", []string{"sgdisk"}, 2},
		{"several", "https://e.org/a.raw.xz", "lacks curl, sfdisk, xz", []string{"curl", "sfdisk", "xz"}, 2},
	} {
		f.MissingTools = tc.missing
		c := Input{Server: fleet.Server{Name: "db-1", Facts: f}, Image: Image{File: tc.image}}
		err := c.checkTools(f.Disks[tc.disk])
		if (err == nil) != (tc.text == "") || err != nil && (!strings.Contains(err.Error(), tc.text) || fleet.HintOf(err) == "") {
			t.Errorf("%s: %v", tc.why, err)
		}
	}
}

func TestAChangedDiskIsDistinguishedFromAReleasedDisk(t *testing.T) {
	was := mirroredFacts().Disks[0]
	was.Signatures, was.Partitions[0].MountedAt = []string{"gpt"}, "/mnt"
	for _, tc := range []struct {
		why    string
		change func(*fleet.Disk)
		text   string
	}{
		{"released", func(d *fleet.Disk) { d.Partitions[0].MountedAt, d.Contents = "", nil }, ""},
		{"partitioned", func(d *fleet.Disk) { d.Partitions = append(d.Partitions, fleet.Partition{Number: 2}) }, "had 1 partitions and has 2"},
		{"formatted", func(d *fleet.Disk) { d.Partitions[0].FSType = "ext4" }, "is now 1 root 100 GB ext4"},
		{"formatted alike", func(d *fleet.Disk) { d.Partitions[0].FSUUID = "new" }, "is now"},
		{"wiped", func(d *fleet.Disk) { d.Signatures, d.Partitions = nil, nil }, "it had gpt and has nothing"},
	} {
		is := was
		is.Partitions = slices.Clone(was.Partitions)
		tc.change(&is)
		if got := DescribeDiskChange(was, is); (got == "") != (tc.text == "") || !strings.Contains(got, tc.text) {
			t.Errorf("%s: %q", tc.why, got)
		}
	}
}
