package resources

import (
	"slices"

	blockpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/proto"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// DiskCELValue returns the i-th disk of a machine as CEL expressions see it.
func DiskCELValue(i int, d *world.Disk) *blockpb.DiskSpec {
	value := &blockpb.DiskSpec{}
	if err := proto.ResourceSpecToProto(withSpec(block.NewDisk(block.NamespaceName, d.Name), diskSpec(i, d)), value); err != nil {
		panic(err)
	}
	return value
}

// Value returns the volume as CEL expressions see it.
func (d DiscoveredVolume) Value() *blockpb.DiscoveredVolumeSpec {
	value := &blockpb.DiscoveredVolumeSpec{}
	if err := proto.ResourceSpecToProto(withSpec(block.NewDiscoveredVolume(block.NamespaceName, d.Name), d.spec()), value); err != nil {
		panic(err)
	}
	return value
}

// FindDiskByPath returns the disk with the given device path or udev symlink, or nil.
func FindDiskByPath(m *world.Machine, path string) *world.Disk {
	for _, d := range m.Disks {
		if path == "/dev/"+d.Name || slices.Contains(d.Symlinks(), path) {
			return d
		}
	}
	return nil
}
