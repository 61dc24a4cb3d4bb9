package resources

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// DiscoverVolumes probes a machine's disks like Talos' block discovery: each disk, then its partitions.
func DiscoverVolumes(m *world.Machine) []DiscoveredVolume {
	var all []DiscoveredVolume
	for _, d := range m.Disks {
		whole := DiscoveredVolume{Name: d.Name, Bytes: uint64(d.SizeBytes)}
		table, err := world.ReadGPT(d, d.SizeBytes)
		if err != nil { // no table; perhaps a file system on the bare disk
			whole.ContentType, whole.Label, whole.UUID = world.ReadSignature(d, 0)
			all = append(all, whole)
			continue
		}
		whole.ContentType, whole.UUID = "gpt", table.DiskGUID
		all = append(all, whole)
		for _, p := range table.SortedPartitions() {
			v := DiscoveredVolume{
				Name: partitionName(d.Name, p.Index), Disk: d.Name, Bytes: uint64(p.Size), Offset: uint64(p.Start),
				PartitionLabel: p.Label, PartitionIndex: uint(p.Index), UUID: p.GUID,
			}
			v.ContentType, v.Label, v.FilesystemUUID = world.ReadSignature(d, p.Start)
			if v.ContentType == "" && p.Label == constants.MetaPartitionLabel {
				v.ContentType = "talosmeta"
			}
			all = append(all, v)
		}
	}

	return all
}

// filesystemUUIDs maps partition UUIDs to the UUIDs of their file systems.
func filesystemUUIDs(m *world.Machine) map[string]string {
	all := map[string]string{}
	for _, d := range DiscoverVolumes(m) {
		all[d.UUID] = d.FilesystemUUID
	}
	return all
}

// discoverVolumes is DiscoverVolumes, except that a configured node's STATE and EPHEMERAL show as formatted even before anything
// is written to them.
func (v View) discoverVolumes() []DiscoveredVolume {
	all := DiscoverVolumes(v.Machine)
	for i, d := range all {
		formattedByTalos := d.PartitionLabel == constants.StatePartitionLabel || d.PartitionLabel == constants.EphemeralPartitionLabel
		if v.isConfigured() && formattedByTalos && d.ContentType == "" {
			all[i].ContentType, all[i].Label = "xfs", d.PartitionLabel
		}
	}
	return all
}

// partitionName returns a name such as sda1 or nvme0n1p1.
func partitionName(disk string, n int) string {
	if last := disk[len(disk)-1]; last >= '0' && last <= '9' {
		disk += "p"
	}
	return disk + strconv.Itoa(n)
}

// allVolumes returns META, STATE and EPHEMERAL as found on the disks, followed by the config's volumes. META and STATE must
// be on the system disk. EPHEMERAL exists only on a configured node and may be on any disk.
func (v View) allVolumes() []Volume {
	all := []Volume{
		v.systemVolume(constants.MetaPartitionLabel, "", v.SystemDisk),
		v.systemVolume(constants.StatePartitionLabel, constants.StateMountPoint, v.SystemDisk),
	}
	if !v.isConfigured() {
		return all
	}
	if p, known := v.Placements[constants.EphemeralPartitionLabel]; !known || p.Phase == block.VolumePhaseReady {
		all = append(all, v.systemVolume(constants.EphemeralPartitionLabel, constants.EphemeralMountPoint, ""))
	}
	for _, id := range slices.Sorted(maps.Keys(v.Placements)) {
		if p := v.Placements[id]; id != constants.EphemeralPartitionLabel || p.Phase != block.VolumePhaseReady {
			all = append(all, v.placedVolume(id, p))
		}
	}
	return all
}

func (v View) placedVolume(id string, p Placement) Volume {
	vol := Volume{ID: id, Type: block.VolumeTypePartition, Phase: p.Phase, Error: p.Error}
	i := slices.IndexFunc(v.Discovered, func(d DiscoveredVolume) bool { return cmp.Or(d.Disk, d.Name) == p.Disk && d.PartitionLabel == p.Label })
	if i < 0 {
		return vol
	}
	d := v.Discovered[i]
	vol.Location, vol.Bytes = "/dev/"+d.Name, d.Bytes
	if d.Disk == "" {
		vol.Type = block.VolumeTypeDisk
	} else {
		vol.Disk = "/dev/" + d.Disk
	}
	if d.ContentType == "xfs" {
		vol.Filesystem = block.FilesystemTypeXFS
	}
	return vol
}

func (v View) systemVolume(label, mount, disk string) Volume {
	vol := Volume{ID: label, Type: block.VolumeTypePartition, Phase: block.VolumePhaseMissing, Encryption: v.Encryption[label]}
	if v.SystemDisk == "" {
		vol.Phase = block.VolumePhaseWaiting // for a disk
	}
	i := slices.IndexFunc(v.Discovered, func(d DiscoveredVolume) bool {
		return d.PartitionLabel == label && d.ContentType != "" && (disk == "" || d.Disk == disk)
	})
	if i < 0 {
		return vol
	}
	d := v.Discovered[i]
	vol.Phase, vol.Location, vol.Disk, vol.Bytes = block.VolumePhaseReady, "/dev/"+d.Name, "/dev/"+d.Disk, d.Bytes
	if strings.EqualFold(d.ContentType, "xfs") {
		vol.Filesystem = block.FilesystemTypeXFS
	}
	if v.isConfigured() {
		vol.Mount = mount
	}
	return vol
}
