package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// DiskLoss describes what an install does to one disk of the machine.
type DiskLoss struct {
	Name    string   // see DiskAnswerName
	Effects []string // for display: what is on it, and what happens to that
}

// listLosses returns the disks that an install on chosen affects: chosen itself, then disks that share an array with it, then
// disks with boot conflicts. It skips a disk if allowed reports that its contents may go without asking.
func listLosses(f fleet.Facts, chosen fleet.Disk, conflicts []BootConflict, allowed func(fleet.Disk) bool) []DiskLoss {
	var all []DiskLoss
	add := func(d fleet.Disk, line string) {
		name := DiskAnswerName(d)
		i := slices.IndexFunc(all, func(l DiskLoss) bool { return l.Name == name })
		if i < 0 {
			all = append(all, DiskLoss{Name: name})
			i = len(all) - 1
		}
		all[i].Effects = append(all[i].Effects, line)
	}

	if !chosen.IsBlank() && !allowed(chosen) {
		for _, line := range describeContents(f, chosen) {
			add(chosen, line)
		}
		for _, a := range f.ArraysOn(chosen) {
			for _, other := range f.DisksOf(a) {
				if other.Name != chosen.Name {
					add(other, fmt.Sprintf("%s loses a member: %s", describeArray(a), describeMemberLoss(a)))
				}
			}
		}
	}

	for _, conflict := range conflicts {
		for _, d := range f.Disks {
			if d.Name != chosen.Name && conflict.isOn(d) && !allowed(d) {
				add(d, conflict.Text+", are hidden; nothing of it is lost")
			}
		}
	}
	return all
}

// DiskAnswerName returns the name for a disk in questions and answers: its serial number, else its WWID, else its device name.
func DiskAnswerName(d fleet.Disk) string { return cmp.Or(d.Serial, d.WWID, d.Name) }

// describeContents lists what is lost with a disk. A Talos installation comes first, because it matters most.
func describeContents(f fleet.Facts, d fleet.Disk) []string {
	var out []string
	if d.Talos != nil {
		out = append(out, d.Talos.String())
	}
	for _, a := range f.ArraysOn(d) {
		out = append(out, describeArray(a))
	}
	for _, p := range d.Partitions {
		out = append(out, "partition "+describePartition(p))
	}
	if len(d.Partitions) == 0 {
		out = append(out, strings.Join(d.Contents, ", "))
	}
	return out
}

func describePartition(p fleet.Partition) string {
	words := []string{fmt.Sprint(p.Number)}
	if p.Label != "" {
		words = append(words, p.Label)
	}
	words = append(words, formatSize(p.SizeBytes), cmp.Or(p.FSType, "no known file system"))
	if p.FSLabel != "" && p.FSLabel != p.Label {
		words = append(words, p.FSLabel)
	}
	if p.MountedAt != "" {
		words = append(words, "mounted at "+p.MountedAt)
	}
	return strings.Join(words, " ")
}

func formatSize(n int64) string {
	if n < 1e9 {
		return fmt.Sprintf("%d MB", n/1e6)
	}
	return fmt.Sprintf("%d GB", n/1e9)
}

func describeArray(a fleet.Array) string {
	kind := map[string]string{"md": "RAID array", "lvm": "LVM volume group", "luks": "LUKS volume", "zfs": "ZFS pool", "btrfs": "btrfs", "ceph": "Ceph OSD"}[a.Kind]
	text := strings.Join(strings.Fields(cmp.Or(kind, a.Kind)+" "+cmp.Or(a.Name, a.ID)+" "+a.Level), " ")
	if a.Missing > 0 {
		text += fmt.Sprintf(", %d of its members missing already", a.Missing)
	}
	return text
}

// describeMemberLoss explains what losing one member does to the array.
func describeMemberLoss(a fleet.Array) string {
	if slices.Contains([]string{"raid1", "raid4", "raid5", "raid6", "raid10"}, a.Level) && a.Missing == 0 {
		return "it is degraded"
	}
	if a.Kind == "zfs" || a.Kind == "btrfs" || a.Kind == "ceph" {
		return "what it keeps of its data depends on how it was made"
	}
	return "its data is lost"
}

// DescribeDiskChange describes how a disk's contents differ between two readings, or returns "". Stopping an array is not a
// change, because its signatures stay.
func DescribeDiskChange(before, after fleet.Disk) string {
	if !slices.Equal(before.Signatures, after.Signatures) {
		return fmt.Sprintf("it had %s and has %s", cmp.Or(strings.Join(before.Signatures, ", "), "nothing"), cmp.Or(strings.Join(after.Signatures, ", "), "nothing"))
	}
	if len(before.Partitions) != len(after.Partitions) {
		return fmt.Sprintf("it had %d partitions and has %d", len(before.Partitions), len(after.Partitions))
	}
	for i, p := range before.Partitions {
		q := after.Partitions[i]
		if p.Label != q.Label || p.UUID != q.UUID || p.SizeBytes != q.SizeBytes || p.FSType != q.FSType || p.FSUUID != q.FSUUID {
			return fmt.Sprintf("partition %s is now %s", describePartition(p), describePartition(q))
		}
	}
	return ""
}
