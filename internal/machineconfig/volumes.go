package machineconfig

import (
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/imager/quirks"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Talos accepts a volume that has no disk or no space, and reports the failure only in its VolumeStatus.

// serverDisks holds the known disks of a server.
type serverDisks struct {
	disks     []fleet.Disk
	system    string // name of the Talos system disk; empty if not chosen yet
	observed  bool   // disks and partitions come from the running node
	usesArray bool   // the config creates or names an array, which Talos lists as another disk
}

func (n *Node) knownDisks(installDisk string) serverDisks {
	s := serverDisks{disks: n.Disks}
	isSystem := func(d fleet.Disk) bool { return d.MatchesID(installDisk) }
	if n.Joined && n.Observed != nil && len(n.Observed.Disks) > 0 {
		s = serverDisks{disks: n.Observed.Disks, observed: true}
		isSystem = func(d fleet.Disk) bool {
			return slices.ContainsFunc(d.Partitions, func(p fleet.Partition) bool { return p.Label == constants.MetaPartitionLabel })
		}
	}
	if i := slices.IndexFunc(s.disks, isSystem); i >= 0 {
		s.system = s.disks[i].Name
	}
	return s
}

// checkVolumes reports volumes that cannot be created. It rejects the config if the node needs the volume to boot, and warns otherwise.
func (n *Node) checkVolumes(c config.Config, in *Input) (outcome checkOutcome) {
	s, volumes := n.knownDisks(in.InstallDisk), requestedVolumes(c)
	outcome.warnings = s.arrayWarnings(c)
	if v := volumes[0]; len(volumes) == 1 && v.selector == systemDiskSelector && v.MinSize <= 2*gib && !v.NegativeMaxSize {
		return outcome // only EPHEMERAL, which fits on any system disk
	}
	s.usesArray = len(c.RAIDArrayConfigs())+len(c.LVMLogicalVolumeConfigs()) > 0 ||
		slices.ContainsFunc(volumes, func(v volume) bool { return arrayDevicePath.MatchString(v.selector) })

	for _, f := range s.findFaults(volumes, in.TalosVersion) {
		// A running node already has its system volumes. Only its observed disks show whether it has the partitions of machine.disks.
		fatal := f.blocksBoot && f.certain && (!n.Joined || s.observed && f.partitionNumber > 0)
		switch p := f.toProblem(); {
		case slices.Contains(outcome.all(), p):
		case fatal:
			outcome.refusals = append(outcome.refusals, p)
		default:
			outcome.warnings = append(outcome.warnings, p)
		}
	}
	return outcome
}

var arrayDevicePath = regexp.MustCompile(`/dev/(md|dm-|mapper)|/by-id/(md|dm|lvm)-`)

func (f volumeFault) toProblem() problem {
	outcome := fleet.Message("is never created")
	switch {
	case f.partitionNumber > 0:
		outcome = "cannot be used, so the node does not finish booting"
	case f.blocksBoot:
		outcome = "cannot be created, so a new or reset node does not start"
	}
	return problem{fleet.Messagef("%s %s: %s", f.name, outcome, f.reason), f.hint}
}

// findFaults simulates the placement of volumes on the server. If the system disk is not chosen yet, it reports only faults that
// occur with every candidate.
func (s serverDisks) findFaults(volumes []volume, talos string) []volumeFault {
	if s.observed {
		// A reset recreates the system volumes from the config.
		fresh := slices.DeleteFunc(s.newLayout(talos, s.system, false).placeAll(volumes), func(f volumeFault) bool { return f.wave != block.WaveSystemDisk || !f.blocksBoot })
		return append(fresh, s.newLayout(talos, s.system, true).placeAll(volumes)...)
	}
	if s.system != "" || len(s.disks) == 0 {
		return s.newLayout(talos, s.system, false).placeAll(volumes)
	}

	var common []volumeFault
	first := true
	for _, d := range s.disks {
		if d.SizeBytes < fleet.MinDiskBytes {
			continue
		}
		found := s.newLayout(talos, d.Name, false).placeAll(volumes)
		if first {
			common, first = found, false
		}
		common = slices.DeleteFunc(slices.Clone(common), func(f volumeFault) bool { return !slices.Contains(found, f) })
	}
	return common
}

// newLayout returns the disks in the order in which Talos tries them. If running is set, they keep their current partitions;
// otherwise they are blank except for Talos itself.
func (s serverDisks) newLayout(talos, system string, running bool) *diskLayout {
	l := &diskLayout{talosVersion: talos, running: running}
	unsized := func(view diskView) {
		l.disks = append(l.disks, &layoutDisk{diskView: view, capacity: unknownDiskSize, free: unknownDiskSize})
	}
	if len(s.disks) == 0 {
		unsized(unknownDiskView(true))
		unsized(unknownDiskView(false))
		return l
	}

	sizes := quirks.New(talos).PartitionSizes()
	talosBytes := sizes.UKIEFISize() + sizes.METASize() + sizes.StateSize()
	for _, d := range slices.SortedFunc(slices.Values(s.disks), func(a, b fleet.Disk) int { return strings.Compare(a.Name, b.Name) }) {
		disk := &layoutDisk{diskView: newDiskView(&d, d.Name == system), capacity: uint64(d.SizeBytes)}
		if disk.system {
			disk.capacity -= min(talosBytes, disk.capacity)
		}
		disk.free = disk.capacity
		if running {
			disk.existing, disk.free = &d, freeBytes(d)
		}
		if disk.hasUnpartitionedData() {
			disk.free = 0
		}
		l.disks = append(l.disks, disk)
	}
	if s.usesArray || s.hasArray(system) {
		unsized(arrayDiskView())
	}
	return l
}

// hasArray reports whether an md array survives an install, which takes two members other than the system disk.
func (s serverDisks) hasArray(system string) bool {
	const member = "linux_raid_member"
	members := 0
	for _, d := range s.disks {
		inPartition := slices.ContainsFunc(d.Partitions, func(p fleet.Partition) bool { return p.FSType == member })
		if d.Name != system && (inPartition || slices.Contains(d.Signatures, member)) {
			members++
		}
	}
	return members >= 2
}

func freeBytes(d fleet.Disk) uint64 {
	free := d.SizeBytes
	for _, p := range d.Partitions {
		free -= p.SizeBytes
	}
	return uint64(max(free, 0))
}

// arrayWarnings reports RAID arrays with too few members. Talos never uses the system disk as a member.
func (s serverDisks) arrayWarnings(c config.Config) (warnings []problem) {
	for _, array := range c.RAIDArrayConfigs() {
		selector, members := array.Provisioning().VolumeSelector().String(), 0
		for _, d := range s.disks {
			if m, err := newDiskView(&d, false).matches(selector); d.Name != s.system && (m != matchNo || err != nil) {
				members += max(len(d.Partitions), 1)
			}
		}
		if len(s.disks) > 0 && members < 2 {
			text := fleet.Messagef("RAIDArrayConfig %s is never created: fewer than two non-system disks match %s",
				array.Name(), selector)
			warnings = append(warnings, problem{text, otherDiskHint})
		}
	}
	return warnings
}
