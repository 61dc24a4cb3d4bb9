package talos

import (
	"context"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Volume is a partition or a disk that a node keeps data on.
type Volume struct {
	Name    string // of its partition: "STATE", "u-data"
	Size    string // "107 GB"; "" if the node does not say
	Mark    string // another one after it was deleted and made again; "" if the node does not say
	Peoples bool   // somebody has made it with a patch, for data that is not Talos' own
	Locked  bool   // it is encrypted, and cannot be opened without STATE

	Told      bool     // the node says how it has opened it
	Encrypted bool     // it is
	Slot      *int     // of the key that has opened it in this boot; nil: unknown, or not encrypted
	Failed    []string // why its keys are not as the machine config says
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
			if s.Location == "" || name == constants.MetaPartitionLabel || name == constants.ImageCachePartitionLabel {
				continue
			}
			// Talos makes a new partition since 1.12, and before that a new file system (internal/pkg/partition/wipe.go).
			mark := strings.TrimSpace(s.PartitionUUID + " " + s.UUID)
			all = append(all, Volume{
				Name: name, Size: s.PrettySize, Mark: mark, Peoples: ofPeople(name), Locked: s.EncryptionLockedToState,
				Told: true, Encrypted: s.EncryptionProvider != block.EncryptionProviderNone, Slot: s.EncryptionSlot, Failed: s.EncryptionFailedSyncs,
			})
		}
	}
	if len(all) == 0 {
		all = []Volume{{Name: constants.EphemeralPartitionLabel}, {Name: constants.StatePartitionLabel}}
	}
	return all, nil
}

func ofPeople(volume string) bool {
	return slices.ContainsFunc([]string{constants.UserVolumePrefix, constants.RawVolumePrefix, constants.ExistingVolumePrefix, constants.ExternalVolumePrefix}, func(prefix string) bool {
		return strings.HasPrefix(volume, prefix)
	})
}

// OtherDisks lists the disks of a node but for the one that it is on.
func (n *Node) OtherDisks(ctx context.Context) ([]fleet.Disk, error) {
	system, err := safe.StateGetByID[*block.SystemDisk](ctx, n.c.COSI, block.SystemDiskID)
	if err != nil {
		return nil, n.fail("find the system disk", err)
	}
	facts, err := n.Facts(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(facts.Disks, func(d fleet.Disk) bool { return d.Name == system.TypedSpec().DiskID }), nil
}

// Wipe is what a reset deletes.
type Wipe struct {
	Volumes []string // by name
	Whole   bool     // the whole system disk instead: Talos switches the server off, which does not boot from it any more
	Disks   []string // other disks, by their names in this boot: /dev/sdb
	// Leaves has a control plane leave etcd first. If it cannot, Talos reboots without having deleted anything.
	Leaves bool
}

// Reset deletes data of a node, and reboots it. It answers before anything is done.
func (n *Node) Reset(ctx context.Context, w Wipe) error {
	in := &machine.ResetRequest{Graceful: w.Leaves, Reboot: !w.Whole, UserDisksToWipe: w.Disks, Mode: machine.ResetRequest_ALL}
	if !w.Whole && len(w.Volumes) == 0 {
		in.Mode = machine.ResetRequest_USER_DISKS // no volume would be all of them
	}
	for _, name := range w.Volumes {
		in.SystemPartitionsToWipe = append(in.SystemPartitionsToWipe, &machine.ResetPartitionSpec{Label: name, Wipe: true})
	}
	return n.reset(ctx, "reset", in)
}

func (n *Node) reset(ctx context.Context, what string, in *machine.ResetRequest) error {
	if err := n.isItself(ctx); err != nil {
		return err
	}
	err := n.c.ResetGeneric(ctx, in)
	if Answered(err) { // it has looked at its volumes, and will say the same next time
		return fleet.Errorf(fleet.Refused, "%w", &failed{what, n.Address, err})
	}
	return n.fail(what, err)
}
