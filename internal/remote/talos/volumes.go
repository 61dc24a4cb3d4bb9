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
	Name          string // "STATE", "u-data", or "/dev/sdb-1" for a partition of machine.disks
	Size          string // "107 GB"; "" if not reported
	Disk          string // "/dev/sdb"; "" if not reported
	LockedToState bool   // encrypted, and cannot be opened without STATE

	HasStatus     bool // the node reports how it opened the volume
	Encrypted     bool
	KeySlot       *int     // the slot that opened it in this boot; nil if unknown or not encrypted
	KeySyncErrors []string // why its keys do not match the machine config

	partitionUUID, filesystemUUID string
	formatted                     bool // its file system was made in this boot
}

// Volumes lists the volumes that a reset can delete, sorted by name. Volumes without their own partition are part of EPHEMERAL.
// Talos before 1.8 does not list volumes; the result is then EPHEMERAL and STATE.
func (n *Node) Volumes(ctx context.Context) ([]Volume, error) {
	found, err := safe.StateListAll[*block.VolumeStatus](ctx, n.c.COSI)
	if code := status.Code(findStatusError(err)); err != nil && code != codes.PermissionDenied && code != codes.NotFound {
		return nil, n.wrapError("list the volumes", err)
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
		Name: name, Size: s.PrettySize, Disk: cmp.Or(s.ParentLocation, s.Location), LockedToState: s.EncryptionLockedToState,
		HasStatus: true, Encrypted: s.EncryptionProvider != block.EncryptionProviderNone, KeySlot: s.EncryptionSlot, KeySyncErrors: s.EncryptionFailedSyncs,
		partitionUUID: s.PartitionUUID, filesystemUUID: s.UUID, formatted: formatted,
	}
}

// IsSystemVolume reports whether the named volume holds Talos' own data. Every other volume, including kinds that a later Talos
// adds, holds user data and is deleted only if it is named explicitly.
func IsSystemVolume(name string) bool {
	return slices.Contains([]string{
		constants.StatePartitionLabel, constants.EphemeralPartitionLabel,
		constants.EtcdDataVolumeID, constants.CRIContainerdVolumeID, constants.KubeletDataVolumeID, constants.LogVolumeID,
	}, name)
}

// EtcdVolumeName returns the name of the volume that holds a control plane's etcd data.
func EtcdVolumeName(all []Volume) string {
	if _, found := FindVolume(all, constants.EtcdDataVolumeID); found {
		return constants.EtcdDataVolumeID
	}
	return constants.EphemeralPartitionLabel
}

func FindVolume(all []Volume, name string) (Volume, bool) {
	i := slices.IndexFunc(all, func(v Volume) bool { return v.Name == name })
	if i < 0 {
		return Volume{}, false
	}
	return all[i], true
}

// Fingerprint returns the value that RecreatedSince needs in a later boot: the UUIDs of the partition and the file system, as
// far as the node reports them. Operations store it, so its format must not change. Two fingerprints of the same data may
// differ: do not compare them.
func (v Volume) Fingerprint() string {
	return strings.TrimSpace(v.partitionUUID + " " + v.filesystemUUID)
}

// RecreatedSince reports whether the volume was provably recreated since the earlier boot in which it had this fingerprint. A
// reset creates a new partition since Talos 1.12, and before that a new file system in the same partition. Source: talos
// internal/pkg/partition/wipe.go.
func (v Volume) RecreatedSince(fingerprint string) bool {
	partition, filesystem, _ := strings.Cut(fingerprint, " ")
	if v.partitionUUID == "" { // a whole disk
		partition, filesystem = "", fingerprint
	}
	switch {
	case partition != "" && partition != v.partitionUUID:
		return true
	case filesystem != "" && v.filesystemUUID != "":
		return filesystem != v.filesystemUUID
	}
	return v.formatted || v.HasStatus && filesystem != "" // no file system was found at this boot
}
