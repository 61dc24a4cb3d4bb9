package talosnode

import (
	"errors"
	"fmt"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// This file locates or creates one volume. Source: locate.go, disk.go and partition.go in talos controllers/block/internal/volumes.

// locateAndPrepareVolume returns the location of an existing volume, after growing and formatting it if needed. It returns a
// zero placement if the volume must be created.
func (n *node) locateAndPrepareVolume(v volumeSpec) (resources.Placement, error) {
	if v.wholeDisk {
		return n.prepareDiskVolume(v)
	}
	if v.device != "" {
		return n.prepareLegacyPartition(v)
	}

	d := n.diskWithPartition(v.Label)
	if d == nil {
		return resources.Placement{}, nil
	}
	if v.Grow {
		if err := world.GrowPartition(d, v.Label, int64(v.MaxSize)); err != nil {
			return resources.Placement{}, err
		}
	}
	return formatPartitionIfBlank(v, d)
}

// prepareDiskVolume locates a whole-disk volume by its selector, and formats the disk if it is blank. Talos evaluates the selector
// without system_disk here.
func (n *node) prepareDiskVolume(v volumeSpec) (resources.Placement, error) {
	disks, err := n.selectDisks(v.selector, false)
	if err != nil || len(disks) == 0 {
		return resources.Placement{}, err
	}
	if len(disks) > 1 {
		var paths []string
		for _, d := range disks {
			paths = append(paths, "/dev/"+d.Name)
		}
		return resources.Placement{}, fmt.Errorf("multiple disks matched locator for disk volume; matched disks: %v", paths)
	}

	d := disks[0]
	switch found := probeDiskType(d); found {
	case "":
		fs := world.Volume{Kind: "xfs", UUID: n.bootID}
		err = fs.Write(d, 0, d.SizeBytes)
	case "xfs":
	default:
		err = fmt.Errorf("filesystem type mismatch: %s != xfs", found)
	}
	return resources.Placement{Phase: block.VolumePhaseReady, Disk: d.Name}, err
}

// prepareLegacyPartition locates a machine.disks partition by number, regardless of what it was created for, and formats it if needed.
func (n *node) prepareLegacyPartition(v volumeSpec) (resources.Placement, error) {
	d := resources.FindDiskByPath(n.machine, v.device)
	if d == nil {
		return resources.Placement{}, fmt.Errorf("error resolving device path: lstat %s: no such file or directory", v.device)
	}
	for _, p := range resources.DiscoverVolumes(n.machine) {
		if p.Disk != d.Name || int(p.PartitionIndex) != v.index {
			continue
		}
		if p.ContentType != "" && p.ContentType != "xfs" {
			return resources.Placement{}, fmt.Errorf("filesystem type mismatch: %s != xfs", p.ContentType)
		}
		v.Label = p.PartitionLabel
		return formatPartitionIfBlank(v, d)
	}
	return resources.Placement{}, nil
}

// createVolume creates a partition on the first candidate disk with enough space.
func (n *node) createVolume(v volumeSpec) (resources.Placement, error) {
	disks, err := n.candidateDisks(v)
	if err != nil {
		return resources.Placement{}, err
	}
	tooSmall, wrongFormat := 0, 0
	for _, d := range disks {
		switch found := probeDiskType(d); {
		case found != "" && found != "gpt":
			wrongFormat++
		case uint64(world.FreeSpace(d)) < v.MinSize:
			tooSmall++
		default:
			return createPartition(v, d)
		}
	}

	switch {
	case minorVersion(n.bootInfo.Version) < 11:
		err = errors.New("no disks matched for volume")
	case len(disks) == 0:
		err = errors.New("no disks matched selector for volume")
	default:
		err = fmt.Errorf("no disks matched for volume (%d matched selector): %d have not enough space, %d have wrong format, 0 have other issues",
			len(disks), tooSmall, wrongFormat)
	}
	return resources.Placement{}, err
}

func (n *node) candidateDisks(v volumeSpec) ([]*world.Disk, error) {
	switch {
	case v.device != "":
		return []*world.Disk{resources.FindDiskByPath(n.machine, v.device)}, nil
	case v.selector.IsZero():
		return []*world.Disk{n.bootDisk}, nil
	}
	return n.selectDisks(v.selector, true)
}

func (n *node) selectDisks(selector cel.Expression, withSystemDisk bool) (disks []*world.Disk, err error) {
	for i, d := range n.machine.Disks {
		values := map[string]any{"disk": resources.DiskCELValue(i, d)}
		if withSystemDisk {
			values["system_disk"] = d == n.bootDisk
		}
		matches, err := selector.EvalBool(celenv.DiskLocator(), values)
		if err != nil {
			return nil, fmt.Errorf("error evaluating disk locator: %w", err)
		}
		if matches {
			disks = append(disks, d)
		}
	}
	return disks, nil
}

func createPartition(v volumeSpec, d *world.Disk) (resources.Placement, error) {
	free := uint64(world.FreeSpace(d))
	size, err := v.ResolveMaxSize(free)
	if err != nil {
		return resources.Placement{}, fmt.Errorf("error creating partition: error resolving max size: %w", err)
	}
	if _, err := world.EnsurePartition(d, v.Label, int64(min(size, free))/world.SectorSize*world.SectorSize); err != nil {
		return resources.Placement{}, fmt.Errorf("error creating partition: error allocating partition: %w", err)
	}
	return formatPartitionIfBlank(v, d)
}

// formatPartitionIfBlank gives a partition a file system if it has none. EPHEMERAL is formatted, and perhaps encrypted, when it is mounted.
func formatPartitionIfBlank(v volumeSpec, d *world.Disk) (resources.Placement, error) {
	placed := resources.Placement{Phase: block.VolumePhaseReady, Disk: d.Name, Label: v.Label}
	if v.raw || v.id == ephemeralLabel {
		return placed, nil
	}
	mark, err := world.ReadFile(d, v.Label, plainFile)
	if err == nil && mark == nil {
		err = world.WriteFile(d, v.Label, plainFile, []byte("xfs"))
	}
	return placed, err
}

// findExistingVolume locates the volume of an ExistingVolumeConfig, which Talos never creates.
func (n *node) findExistingVolume(selector cel.Expression) (resources.Placement, error) {
	for _, v := range resources.DiscoverVolumes(n.machine) {
		i := slices.IndexFunc(n.machine.Disks, func(d *world.Disk) bool { return d.Name == v.Disk || d.Name == v.Name })
		d := n.machine.Disks[i]
		matches, err := selector.EvalBool(celenv.VolumeLocator(), map[string]any{"volume": v.Value(), "disk": resources.DiskCELValue(i, d)})
		switch {
		case err != nil:
			return resources.Placement{}, fmt.Errorf("error evaluating volume locator: %w", err)
		case matches && v.ContentType == "":
			return resources.Placement{}, fmt.Errorf("filesystem not found on /dev/%s", v.Name)
		case matches:
			return resources.Placement{Phase: block.VolumePhaseReady, Disk: d.Name, Label: v.PartitionLabel}, nil
		}
	}
	return resources.Placement{Phase: block.VolumePhaseMissing}, nil
}

// probeDiskType returns the type that blkid finds on a disk: gpt, a file system, or "".
func probeDiskType(d *world.Disk) string {
	if _, err := world.ReadGPT(d, d.SizeBytes); err == nil {
		return "gpt"
	}
	kind, _, _ := world.ReadSignature(d, 0)
	return kind
}
