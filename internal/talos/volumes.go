package talos

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Volume is a partition or a disk that a node keeps data on.
type Volume struct {
	Name   string // "STATE", "u-data", or "/dev/sdb-1" for a partition of machine.disks
	Size   string // "107 GB"; "" if the node does not say
	Disk   string // that it is on, "/dev/sdb"; "" if the node does not say
	Locked bool   // it is encrypted, and cannot be opened without STATE

	Told      bool     // the node says how it has opened it
	Encrypted bool     // it is
	Slot      *int     // of the key that has opened it in this boot; nil: unknown, or not encrypted
	Failed    []string // why its keys are not as the machine config says

	partition, filesystem string // UUIDs
	formatted             bool   // its file system was made in this boot
}

// Volumes lists the volumes of a node that a reset can delete, by name. Those without a partition of their own are in EPHEMERAL. Before
// Talos 1.8 nodes do not list them: then they are the two that each node has.
func (n *Node) Volumes(ctx context.Context) ([]Volume, error) {
	found, err := safe.StateListAll[*block.VolumeStatus](ctx, n.c.COSI)
	if code := status.Code(unwrap(err)); err != nil && code != codes.PermissionDenied && code != codes.NotFound {
		return nil, n.fail("list the volumes", err)
	}
	var all []Volume
	if err == nil {
		for v := range found.All() {
			name, s := v.Metadata().ID(), v.TypedSpec()
			if s.Location != "" && name != constants.MetaPartitionLabel && name != constants.ImageCachePartitionLabel {
				all = append(all, newVolume(name, s))
			}
		}
	}
	if len(all) == 0 {
		all = []Volume{{Name: constants.EphemeralPartitionLabel}, {Name: constants.StatePartitionLabel}}
	}
	return all, nil
}

func newVolume(name string, s *block.VolumeStatusSpec) Volume {
	// Talos reads the UUID of a file system when it locates a volume, and not after it has formatted one. XFS and ext4 always have a UUID.
	// Source: talos internal/app/machined/pkg/controllers/block/internal/volumes/locate.go.
	formatted := s.UUID == "" && (s.Filesystem == block.FilesystemTypeXFS || s.Filesystem == block.FilesystemTypeEXT4)
	return Volume{
		Name: name, Size: s.PrettySize, Disk: cmp.Or(s.ParentLocation, s.Location), Locked: s.EncryptionLockedToState,
		Told: true, Encrypted: s.EncryptionProvider != block.EncryptionProviderNone, Slot: s.EncryptionSlot, Failed: s.EncryptionFailedSyncs,
		partition: s.PartitionUUID, filesystem: s.UUID, formatted: formatted,
	}
}

// IsSystemVolume reports whether Talos keeps its own data in the volume of this name. Every other volume has people's data, including kinds
// that a later Talos adds, and is deleted only if somebody names it.
func IsSystemVolume(name string) bool {
	return slices.Contains([]string{
		constants.StatePartitionLabel, constants.EphemeralPartitionLabel,
		constants.EtcdDataVolumeID, constants.CRIContainerdVolumeID, constants.KubeletDataVolumeID, constants.LogVolumeID,
	}, name)
}

// EtcdVolume returns the name of the volume that has a control plane's data of etcd.
func EtcdVolume(all []Volume) string {
	if _, own := FindVolume(all, constants.EtcdDataVolumeID); own {
		return constants.EtcdDataVolumeID
	}
	return constants.EphemeralPartitionLabel
}

// FindVolume returns the volume with a name, and whether there is one.
func FindVolume(all []Volume, name string) (Volume, bool) {
	i := slices.IndexFunc(all, func(v Volume) bool { return v.Name == name })
	if i < 0 {
		return Volume{}, false
	}
	return all[i], true
}

// Mark returns what NewSince needs in a later boot: the UUIDs of the partition and of the file system, as far as the node tells them.
// Operations store it, so its form stays. Two marks of the same data may differ: do not compare them.
func (v Volume) Mark() string { return strings.TrimSpace(v.partition + " " + v.filesystem) }

// NewSince reports whether the volume is proven to be made anew since an earlier boot, in which it had a mark. A reset makes a new partition
// since Talos 1.12, and a new file system in the same partition before that. Source: talos internal/pkg/partition/wipe.go.
func (v Volume) NewSince(mark string) bool {
	partition, filesystem, _ := strings.Cut(mark, " ")
	if v.partition == "" { // a whole disk
		partition, filesystem = "", mark
	}
	switch {
	case partition != "" && partition != v.partition:
		return true
	case filesystem != "" && v.filesystem != "":
		return filesystem != v.filesystem
	}
	return v.formatted || v.Told && filesystem != "" // no file system was found at this boot
}
