package machineconfig

import (
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// A diskLayout simulates how Talos places volumes on disks (locate.go and partition.go in talos
// internal/app/machined/pkg/controllers/block/internal/volumes). If a volume's disk is ambiguous, it reserves no space, so that
// it reports no false faults.
type diskLayout struct {
	talosVersion string
	running      bool // the disks belong to a running node
	disks        []*layoutDisk
	// guessed is set once a placement depends on device names, which may change at the next boot.
	guessed bool
}

const unknownDiskSize = 1 << 56

type layoutDisk struct {
	diskView
	existing *fleet.Disk // current contents; nil counts as blank
	capacity uint64      // bytes available for volumes
	free     uint64
	filledBy *volume // the volume that took all remaining space
	usedBy   string  // the first volume on the disk
}

// volumeFault explains why a volume cannot be created.
type volumeFault struct {
	volume
	reason, hint fleet.Message
	certain      bool
}

func (d *layoutDisk) String() string {
	if d.system {
		return "the system disk"
	}
	return "its disk"
}

// findPartition returns the existing partition of a volume.
func (d *layoutDisk) findPartition(v volume) (fleet.Partition, bool) {
	if d.existing == nil {
		return fleet.Partition{}, false
	}
	matches := func(p fleet.Partition) bool { return p.Label == v.Label }
	if v.partitionNumber > 0 {
		m, _ := d.matches(v.selector)
		matches = func(p fleet.Partition) bool { return m != matchNo && !d.system && p.Number == v.partitionNumber }
	}
	i := slices.IndexFunc(d.existing.Partitions, matches)
	if i < 0 {
		return fleet.Partition{}, false
	}
	return d.existing.Partitions[i], true
}

// placeAll creates the volumes in order and returns the faults. A failed volume blocks all later volumes that do not exist yet.
func (l *diskLayout) placeAll(volumes []volume) (faults []volumeFault) {
	for _, v := range volumes {
		// A running node already has its essential system volumes, or keeps their data in EPHEMERAL.
		if l.trackExisting(v) || l.running && v.wave == block.WaveSystemDisk && v.Label != constants.ImageCachePartitionLabel {
			continue
		}
		found := l.place(v)
		if len(found) == 0 && len(faults) > 0 && !faults[0].blocksBoot && !l.isFormatted(v) {
			first := faults[0]
			found = []volumeFault{{v, fleet.Messagef("Talos creates it after %s, which fails", first.name), first.hint, first.certain}}
		}
		faults = append(faults, found...)
	}
	return faults
}

// trackExisting reports whether a volume's partition exists, and records whether it fills its disk.
func (l *diskLayout) trackExisting(v volume) bool {
	if v.wholeDisk {
		return false
	}
	for _, d := range l.disks {
		p, ok := d.findPartition(v)
		if !ok {
			continue
		}
		limit, _ := v.ResolveMaxSize(d.capacity)
		if d.filledBy == nil && (limit == 0 || limit >= d.capacity || uint64(p.SizeBytes) > limit+gib) {
			d.filledBy = &v
		}
		return true
	}
	return false
}

// isFormatted reports whether a whole-disk volume already has its file system.
func (l *diskLayout) isFormatted(v volume) bool {
	return v.wholeDisk && slices.ContainsFunc(l.disks, func(d *layoutDisk) bool { return d.hasUnpartitionedData() && d.usedBy == v.name })
}

// hasUnpartitionedData reports whether the disk has a signature other than a partition table.
func (d *layoutDisk) hasUnpartitionedData() bool {
	return d.existing != nil && len(d.existing.Signatures) > 0 && !slices.Contains(d.existing.Signatures, "gpt")
}

func (l *diskLayout) place(v volume) []volumeFault {
	if v.wholeDisk && strings.Contains(v.selector, systemDiskSelector) {
		return []volumeFault{{v, "Talos cannot evaluate system_disk for a volume with volumeType: disk", singleDiskHint, true}}
	}

	var candidates, certain []*layoutDisk
	for _, d := range l.disks {
		m, err := d.matches(v.selector)
		if err != nil {
			return []volumeFault{{v, fleet.Messagef("its disk selector fails: %s", err.Error()), "fix the expression", true}}
		}
		if m != matchNo {
			candidates = append(candidates, d)
		}
		if m == matchYes {
			certain = append(certain, d)
		}
	}
	switch {
	case len(candidates) == 0 && v.partitionNumber > 0:
		return []volumeFault{{v, "the server has no such disk", otherDiskHint, true}}
	case len(candidates) == 0:
		return []volumeFault{{v, fleet.Messagef("no disk on the server matches %s", v.selector), otherDiskHint, true}}
	case strings.Contains(v.selector, "dev_path") && len(l.disks) > 1 && !l.running:
		l.guessed = true
	}

	if v.wholeDisk {
		return l.allocateWholeDisk(v, candidates, certain)
	}
	if v.partitionNumber > 0 && len(candidates) == 1 && candidates[0].system {
		return []volumeFault{{v, "it is the system disk, or does not exist on the server", otherDiskHint, !l.guessed && len(certain) == 1}}
	}
	fitting := slices.DeleteFunc(slices.Clone(candidates), func(d *layoutDisk) bool { return d.free < v.MinSize })
	switch {
	case len(fitting) == 0:
		return l.noSpaceFaults(v, candidates)
	case len(fitting) > 1 && !slices.Contains(certain, fitting[0]):
		return nil
	case len(fitting) > 1:
		l.guessed = true
	}
	return l.allocate(v, fitting[0])
}

func (l *diskLayout) singleFault(v volume, reason, hint fleet.Message) []volumeFault {
	return []volumeFault{{v, reason, hint, !l.guessed}}
}

func (l *diskLayout) allocate(v volume, d *layoutDisk) []volumeFault {
	size, err := v.ResolveMaxSize(d.free)
	if err != nil {
		return l.singleFault(v, fleet.Messagef("its maxSize keeps %s free, and %s has less", formatSize(v.MaxSize), d), "use a maxSize that reserves less")
	}
	if size == 0 || size >= d.free {
		size, d.filledBy = d.free, &v
	}
	d.free -= size
	if d.usedBy == "" {
		d.usedBy = v.name
	}
	return nil
}

func (l *diskLayout) allocateWholeDisk(v volume, candidates, certain []*layoutDisk) []volumeFault {
	if len(certain) > 1 {
		return l.singleFault(v, fleet.Messagef("it needs a whole disk, and several disks match %s", v.selector), singleDiskHint)
	}
	if len(candidates) > 1 && len(certain) == 0 {
		return nil
	}
	d := append(certain, candidates...)[0]
	switch {
	case d.system:
		return l.singleFault(v, "it needs a whole disk, and its selector matches the system disk", singleDiskHint)
	case d.usedBy != "":
		return l.singleFault(v, fleet.Messagef("it needs a whole disk, and %s selects the same one", d.usedBy), singleDiskHint)
	case d.existing != nil && slices.Contains(d.existing.Signatures, "gpt"):
		return l.singleFault(v, "it needs a blank disk, and its disk has a partition table", "select another disk, or wipe this one if its data is not needed")
	}
	if len(certain) == 1 {
		d.usedBy, d.free = v.name, 0
	}
	return nil
}

// noSpaceFaults explains why a volume fits on none of its disks. A disk can be both too small and full, and then both need fixing.
func (l *diskLayout) noSpaceFaults(v volume, candidates []*layoutDisk) (faults []volumeFault) {
	d := slices.MaxFunc(candidates, func(a, b *layoutDisk) int { return int(int64(a.capacity) - int64(b.capacity)) })
	if d.capacity < v.MinSize {
		reason := fleet.Messagef("it needs %s (minSize), and no matching disk has more than %s", formatSize(v.MinSize), formatSize(d.capacity))
		faults = l.singleFault(v, reason, "lower minSize, or "+otherDiskHint)
	}

	fullDiskFaults := func(needsSize bool, format string) []volumeFault {
		reason := fleet.Messagef(format, d.filledBy.name, d)
		if v.partitionNumber == 0 { // the selector lets the error find its line
			reason += fleet.Messagef(", and this volume selects %s", v.selector)
		}
		return append(faults, l.singleFault(v, reason, l.shrinkHint(*d.filledBy, needsSize))...)
	}
	switch first := d.filledBy; {
	case first != nil && first.MaxSize == 0 && first.RelativeMaxSize == 0:
		return fullDiskFaults(true, "%s is created first and fills %s because it has no maxSize")
	case first != nil && !first.NegativeMaxSize && first.MaxSize >= d.capacity:
		return fullDiskFaults(true, "%s is created first and fills %s, which is smaller than its maxSize")
	case first != nil && d.hasPartition(*first):
		return fullDiskFaults(false, "%s was created without its maxSize and still fills %s")
	case len(faults) > 0:
		return faults
	case d.hasUnpartitionedData():
		return l.singleFault(v, "its disk has a file system instead of partitions", "select another disk, or wipe this one if its data is not needed")
	}
	reason := fleet.Messagef("it needs %s (minSize), and the other volumes on %s leave less", formatSize(v.MinSize), d)
	return l.singleFault(v, reason, "lower minSize, lower the other volumes' maxSize, or select another disk")
}

func (d *layoutDisk) hasPartition(v volume) bool {
	_, ok := d.findPartition(v)
	return ok
}

const (
	otherDiskHint  = "select a disk that the server has, or limit the patch to servers with such a disk"
	singleDiskHint = `select one disk that nothing else uses, as in disk.wwid == "eui.…"; or omit volumeType to get a partition`
)

// shrinkHint explains how to make a volume release space. Since Talos 1.12 a reset deletes its partition (talos
// internal/pkg/partition/wipe.go).
func (l *diskLayout) shrinkHint(v volume, needsSize bool) fleet.Message {
	var steps []fleet.Message
	switch {
	case needsSize && v.Label == ephemeralLabel && v.selector == systemDiskSelector:
		steps = append(steps, "limit EPHEMERAL's size: talos-manager recipe apply ephemeral-disk --layer LAYER --set max_size=40GiB")
	case needsSize && v.partitionNumber > 0:
		return "set a size on each partition but the last"
	case needsSize:
		steps = append(steps, fleet.Messagef("set a maxSize on %s that leaves space", v.name))
	}
	switch {
	case v.wave == block.WaveSystemDisk && v.Label != ephemeralLabel:
	case fleet.IsNewerMinor("v1.12", l.talosVersion):
		steps = append(steps, "before Talos 1.12 a partition keeps its size, so a node that has it must be reinstalled")
	default:
		steps = append(steps, "a node that has it must recreate it, which deletes its data: talos-manager server apply NAME, "+
			fleet.Messagef("then talos-manager server reset NAME --volumes %s", v.Label))
	}
	return fleet.JoinMessages(steps, "; ")
}

// formatSize is more precise than fleet.FormatBinaryBytes, because a volume may exceed its disk by very little.
func formatSize(bytes uint64) string {
	if bytes < gib {
		return fmt.Sprintf("%d MiB", bytes/mib)
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", float64(bytes)/gib), ".0") + " GiB"
}
