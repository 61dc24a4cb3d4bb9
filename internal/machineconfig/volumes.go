package machineconfig

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/imager/quirks"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Talos accepts a volume that has no disk or no room, and says so in its VolumeStatus only.

// storage is what is known of the disks of a server.
type storage struct {
	disks  []fleet.Disk
	system string // name of the disk with Talos; "": it may be any
	seen   bool   // disks and their partitions are what the running node has
	arrays bool   // the config makes or names an array, which Talos lists as one more disk
}

func (n *Node) storage(installDisk string) storage {
	s := storage{disks: n.Disks}
	isSystem := func(d fleet.Disk) bool { return d.MatchesID(installDisk) }
	if n.Runs && n.Observed != nil && len(n.Observed.Disks) > 0 {
		s = storage{disks: n.Observed.Disks, seen: true}
		isSystem = func(d fleet.Disk) bool {
			return slices.ContainsFunc(d.Partitions, func(p fleet.Partition) bool { return p.Label == constants.MetaPartitionLabel })
		}
	}
	if i := slices.IndexFunc(s.disks, isSystem); i >= 0 {
		s.system = s.disks[i].Name
	}
	return s
}

// judgeVolumes finds volumes that cannot be created. It refuses the config if the node needs the volume to boot, and warns otherwise.
func (n *Node) judgeVolumes(c config.Config, in *Input) (j judgement) {
	s, volumes := n.storage(in.InstallDisk), wantedVolumes(c)
	j.warnings = s.arrayWarnings(c)
	if v := volumes[0]; len(volumes) == 1 && v.selector == onSystemDisk && v.MinSize <= 2*gib && !v.NegativeMaxSize {
		return j // only EPHEMERAL, which fits on every disk that Talos is installed on
	}
	s.arrays = len(c.RAIDArrayConfigs())+len(c.LVMLogicalVolumeConfigs()) > 0 ||
		slices.ContainsFunc(volumes, func(v volume) bool { return namesArray.MatchString(v.selector) })

	for _, f := range s.faults(volumes, in.TalosVersion) {
		// A node that runs has its system volumes. Whether it has the partitions of machine.disks, only a look at it tells.
		stops := f.vital && f.sure && (!n.Runs || s.seen && f.number > 0)
		switch p := f.problem(); {
		case slices.Contains(j.all(), p):
		case stops:
			j.refusals = append(j.refusals, p)
		default:
			j.warnings = append(j.warnings, p)
		}
	}
	return j
}

var namesArray = regexp.MustCompile(`/dev/(md|dm-|mapper)|/by-id/(md|dm|lvm)-`)

func (f fault) problem() problem {
	outcome := "is never made"
	switch {
	case f.number > 0:
		outcome = "cannot be used, so the node does not finish its boot"
	case f.vital:
		outcome = "cannot be made, so a new or reset node does not start"
	}
	return problem{fmt.Sprintf("%s %s: %s", f.name, outcome, f.why), f.instead}
}

// faults lays the volumes out on a server. If its system disk is not chosen yet, a fault must show with each of its disks.
func (s storage) faults(volumes []volume, talos string) []fault {
	if s.seen {
		// A reset makes the system volumes anew, and then the config counts.
		fresh := slices.DeleteFunc(s.layout(talos, s.system, false).place(volumes), func(f fault) bool { return f.wave != block.WaveSystemDisk || !f.vital })
		return append(fresh, s.layout(talos, s.system, true).place(volumes)...)
	}
	if s.system != "" || len(s.disks) == 0 {
		return s.layout(talos, s.system, false).place(volumes)
	}

	var common []fault
	first := true
	for _, d := range s.disks {
		if d.SizeBytes < fleet.MinDiskBytes {
			continue
		}
		found := s.layout(talos, d.Name, false).place(volumes)
		if first {
			common, first = found, false
		}
		common = slices.DeleteFunc(slices.Clone(common), func(f fault) bool { return !slices.Contains(found, f) })
	}
	return common
}

// layout returns the disks in the order in which Talos tries them: as the node has them if it runs, else blank but for Talos itself.
func (s storage) layout(talos, system string, runs bool) *layout {
	l := &layout{talos: talos, runs: runs}
	unsized := func(view diskView) {
		l.disks = append(l.disks, &layoutDisk{diskView: view, capacity: anySize, free: anySize})
	}
	if len(s.disks) == 0 {
		unsized(viewOfAnyDisk(true))
		unsized(viewOfAnyDisk(false))
		return l
	}

	sizes := quirks.New(talos).PartitionSizes()
	ofTalos := sizes.UKIEFISize() + sizes.METASize() + sizes.StateSize()
	for _, d := range slices.SortedFunc(slices.Values(s.disks), func(a, b fleet.Disk) int { return strings.Compare(a.Name, b.Name) }) {
		disk := &layoutDisk{diskView: viewOf(&d, d.Name == system), capacity: uint64(d.SizeBytes)}
		if disk.system {
			disk.capacity -= min(ofTalos, disk.capacity)
		}
		disk.free = disk.capacity
		if runs {
			disk.has, disk.free = &d, freeBytes(d)
		}
		if disk.unpartitioned() {
			disk.free = 0
		}
		l.disks = append(l.disks, disk)
	}
	if s.arrays || s.hasArray(system) {
		unsized(viewOfArray())
	}
	return l
}

// hasArray reports whether an md array outlasts an install: two disks beside the system disk are members of one.
func (s storage) hasArray(system string) bool {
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

// arrayWarnings lists the RAID arrays that lack members. Talos never takes the system disk for one.
func (s storage) arrayWarnings(c config.Config) (warnings []problem) {
	for _, array := range c.RAIDArrayConfigs() {
		selector, members := array.Provisioning().VolumeSelector().String(), 0
		for _, d := range s.disks {
			if m, err := viewOf(&d, false).matches(selector); d.Name != s.system && (m != matchNo || err != nil) {
				members += max(len(d.Partitions), 1)
			}
		}
		if len(s.disks) > 0 && members < 2 {
			text := fmt.Sprintf("RAIDArrayConfig %s is never made: beside the system disk, fewer than two disks of the server match %s", array.Name(), selector)
			warnings = append(warnings, problem{text, chooseAnotherDisk})
		}
	}
	return warnings
}
