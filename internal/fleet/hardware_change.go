package fleet

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Values of HardwareChange.Component.
const (
	ChangedBoard    = "board"
	ChangedFirmware = "firmware"
	ChangedMemory   = "memory"
	ChangedNIC      = "nic"
	ChangedDisk     = "disk"
)

// HardwareChange is one difference between two readings of a machine's hardware.
type HardwareChange struct {
	Component string // board, firmware, memory, nic or disk
	Text      string // for display: "its UUID was … and is …"
}

// CompareFacts lists the hardware changes between two readings. A value that was unknown in the old reading does not count as a change.
func CompareFacts(old, new Facts) []HardwareChange {
	if old.At.IsZero() {
		return nil
	}
	var all []HardwareChange
	report := func(component, format string, args ...any) {
		all = append(all, HardwareChange{component, fmt.Sprintf(format, args...)})
	}
	compareBoard(old, new, report)
	if old.Firmware != "" && old.Firmware != new.Firmware {
		report(ChangedFirmware, "its firmware boot mode changed from %s to %s", old.Firmware, new.Firmware)
	}
	if !old.SecureBoot && new.SecureBoot {
		report(ChangedFirmware, "Secure Boot was enabled")
	}
	// The memory that the kernel reserves varies by some megabytes between kernels. A missing module is at least a gigabyte.
	if old.MemoryBytes-new.MemoryBytes > max(512<<20, old.MemoryBytes/32) {
		report(ChangedMemory, "its memory changed from %d GB to %d GB", RoundToGiB(old.MemoryBytes), RoundToGiB(new.MemoryBytes))
	}
	compareDisks(old.Disks, new.Disks, report)
	return all
}

// RoundToGiB converts a memory size in bytes to the nearest GiB. Rounding hides the small part that the firmware reserves.
func RoundToGiB(n int64) int64 { return (n + 1<<29) >> 30 }

// compareBoard reports the values that change when the mainboard is replaced.
func compareBoard(old, new Facts, report func(string, string, ...any)) {
	boardChanged := false
	for _, v := range []struct{ name, was, is string }{
		{"UUID", old.UUID, new.UUID},
		{"serial number", old.Serial, new.Serial},
		{"board", old.Board.Product, new.Board.Product},
		{"board serial number", old.Board.Serial, new.Board.Serial},
	} {
		if v.was != "" && v.was != v.is {
			report(ChangedBoard, "its %s changed from %s to %s: the mainboard was replaced", v.name, v.was, cmp.Or(v.is, "missing"))
			boardChanged = true
		}
	}

	was, is := sortedMACs(old.NICs), sortedMACs(new.NICs)
	gone := slices.DeleteFunc(slices.Clone(was), func(mac string) bool { return slices.Contains(is, mac) })
	added := slices.DeleteFunc(slices.Clone(is), func(mac string) bool { return slices.Contains(was, mac) })
	switch {
	case len(gone) == 0 && len(added) == 0 || len(was) == 0:
	case boardChanged || len(gone) > 0 && len(added) > 0:
		report(ChangedNIC, "its network interfaces changed from %s to %s", strings.Join(was, ", "), cmp.Or(strings.Join(is, ", "), "none"))
	case len(gone) > 0:
		report(ChangedNIC, "its network interface %s is missing", strings.Join(gone, ", "))
	default:
		report(ChangedNIC, "it has a new network interface %s", strings.Join(added, ", "))
	}
}

func sortedMACs(nics []NIC) []string {
	var all []string
	for _, n := range nics {
		if n.MAC != "" {
			all = append(all, n.MAC)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// compareDisks reports removed and added disks. A removed and an added disk of the same size count as a replacement.
func compareDisks(old, new []Disk, report func(string, string, ...any)) {
	gone, added := subtractDisks(old, new), subtractDisks(new, old)
	for _, g := range gone {
		i := slices.IndexFunc(added, func(c Disk) bool { return c.SizeBytes == g.SizeBytes && c.Rotational == g.Rotational })
		if i < 0 {
			report(ChangedDisk, "disk %s is missing", g.describe())
			continue
		}
		report(ChangedDisk, "disk %s was replaced by %s", g.describe(), added[i].describe())
		added = slices.Delete(added, i, i+1)
	}
	for _, c := range added {
		report(ChangedDisk, "disk %s is new", c.describe())
	}
}

// subtractDisks returns the disks that are not in others. Disks without an ID are matched by size and model.
func subtractDisks(disks, others []Disk) []Disk {
	rest := slices.Clone(others)
	var left []Disk
	for _, d := range disks {
		i := slices.IndexFunc(rest, d.isSameDisk)
		if i < 0 {
			left = append(left, d)
			continue
		}
		rest = slices.Delete(rest, i, i+1)
	}
	return left
}

// isSameDisk reports whether two readings describe one disk. The readings may come from different releases of the manager.
func (d Disk) isSameDisk(e Disk) bool {
	switch {
	case d.Serial != "" && e.Serial != "":
		return d.Serial == e.Serial && d.SizeBytes == e.SizeBytes
	case d.WWID != "" && e.WWID != "":
		return d.WWID == e.WWID
	}
	return d.ID() == "" && e.ID() == "" && d.SizeBytes == e.SizeBytes && d.Model == e.Model
}

func (d Disk) describe() string {
	return fmt.Sprintf("%s (%s, %d GB, serial number %s)", cmp.Or(d.ID(), d.Name), cmp.Or(d.Model, "unknown model"), d.SizeBytes/1e9, cmp.Or(d.Serial, "unknown"))
}
